package e2e_test

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"mime/quotedprintable"
	"net/http"
	"net/mail"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/jobtest"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/prereq"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	statusv1 "github.com/apiary-relay/apiary/proto/gen/apiary/status/v1"
	"github.com/apiary-relay/apiary/services/apiary"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// smtpServer prints its port, and delivers to the maildir in its argument until its input ends. Like
// Postfix, it answers RCPT with all of its objections. It refuses relay@ twice.
const smtpServer = `
import asyncio, sys
from aiosmtpd.handlers import Mailbox
from aiosmtpd.smtp import SMTP

class Strict(Mailbox):
    denials = 2

    async def handle_RCPT(self, server, session, envelope, address, options):
        if session.host_name != "relay.example":
            return "504 5.5.2 Helo command rejected: need fully-qualified hostname"
        if address.startswith("nobody@"):
            return f"550 5.1.1 <{address}>: User unknown"
        if address.startswith("relay@") and self.denials > 0:
            self.denials -= 1
            return f"554 5.7.1 <{address}>: Relay access denied"
        envelope.rcpt_tos.append(address)
        return "250 OK"

async def main():
    loop = asyncio.get_running_loop()
    handler = Strict(sys.argv[1])
    server = await loop.create_server(lambda: SMTP(handler, hostname="localhost"), "127.0.0.1", 0)
    print(server.sockets[0].getsockname()[1], flush=True)
    await loop.run_in_executor(None, sys.stdin.read)

asyncio.run(main())
`

// startSMTP runs aiosmtpd, and returns its URL and the directory of new messages.
func startSMTP(t *testing.T) (url, inbox string) {
	t.Helper()
	var python string
	for _, name := range []string{"/usr/bin/python3", "python3"} {
		if exec.CommandContext(t.Context(), name, "-c", "import aiosmtpd").Run() == nil {
			python = name
		}
	}
	if python == "" {
		prereq.Missing(t, "the Python module aiosmtpd")
	}
	dir := filepath.Join(t.TempDir(), "mail")
	cmd := exec.CommandContext(t.Context(), python, "-c", smtpServer, dir)
	_, err := cmd.StdinPipe()
	require.NoError(t, err)
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { cmd.Wait() })
	port, err := bufio.NewReader(out).ReadString('\n')
	require.NoError(t, err)
	return "smtp+plain://127.0.0.1:" + strings.TrimSpace(port), filepath.Join(dir, "new")
}

type email struct {
	mail.Header
	body string
}

type emailFixture struct {
	*notifyFixture
	inbox string
}

// deliver runs the jobs of a kind, and returns and deletes what the SMTP server has received.
func (f *emailFixture) deliver(kind string) (emails []email) {
	f.Helper()
	f.c.Settle(f, f.host)
	f.skipAhead(kind)
	files, err := filepath.Glob(filepath.Join(f.inbox, "*"))
	require.NoError(f, err)
	for _, name := range files {
		data, err := os.ReadFile(name)
		require.NoError(f, err)
		require.NoError(f, os.Remove(name))
		message, err := mail.ReadMessage(bytes.NewReader(data))
		require.NoError(f, err)
		body, err := io.ReadAll(quotedprintable.NewReader(message.Body))
		require.NoError(f, err)
		emails = append(emails, email{message.Header, string(body)})
	}
	return emails
}

func (f *emailFixture) one(kind string) email {
	f.Helper()
	emails := f.deliver(kind)
	require.Len(f, emails, 1)
	return emails[0]
}

func (f *emailFixture) requestCode(address string) string {
	f.Helper()
	f.must(f.setEmail(f.sam, address))
	return regexp.MustCompile(`\d{8}`).FindString(f.one("email_code").body)
}

func (f *notifyFixture) markRead(message *nostr.Event) {
	f.Helper()
	mark := api.Mark{Timeline: api.Timeline{Channel: hall}, Message: message.ID}
	_, err := api.MarkRead.Call(f.Context(), f.sam, api.ReadUpdate{Marks: []api.Mark{mark}})
	require.NoError(f, err)
}

func TestNotifications_Email(t *testing.T) {
	prereq.Slow(t)
	t.Parallel()
	url, inbox := startSMTP(t)
	start := func(t *testing.T, url string) *e2e.Cluster {
		t.Helper()
		return e2e.New(t, e2e.Configure(func(c *apiary.Config) {
			c.Workflow.PushAllow = []string{"127.0.0.1"}
			c.Workflow.SMTPURL = config.NewSecret(url)
			c.Workflow.SMTPFrom = "Apiary <apiary@relay.example>"
		}))
	}
	c := start(t, url)
	awaitDiagnosis(t, c, "^$")
	t.Run("server_without_tls", func(t *testing.T) { // each test has its own database
		awaitDiagnosis(t, start(t, strings.Replace(url, "+plain", "", 1)), "cannot log in to the SMTP server.*STARTTLS")
	})
	for name, test := range map[string]func(*emailFixture){
		"digest":       testEmailDigest,
		"reminders":    testEmailReminders,
		"injection":    testEmailInjection,
		"verification": testEmailVerification,
		"claim":        testEmailClaimsImports,
		"provider":     testEmailFromProvider,
		"refusals":     testEmailRefusals,
		"doctor":       testEmailFromDoctor,
		"spam":         testEmailLimits,
		"system":       testEmailSkipsSystemChannels,
	} {
		t.Run(name, func(t *testing.T) { test(&emailFixture{newNotifyFixture(t, c), inbox}) })
	}
}

// awaitDiagnosis waits until workflow reports to "apiary doctor", with SMTP problems that match want.
func awaitDiagnosis(t *testing.T, c *e2e.Cluster, want string) {
	t.Helper()
	jobtest.EventuallyWithT(t, func(ct *assert.CollectT) {
		body, err := api.GetStatus.Call(t.Context(), c.Operator(t), api.StatusQuery{Diagnose: true})
		require.NoError(ct, err)
		var resp statusv1.GetStatusResponse
		require.NoError(ct, protojson.Unmarshal(body, &resp))
		require.True(ct, slices.ContainsFunc(resp.GetReplicas(), func(r *statusv1.Replica) bool {
			return r.GetService() == "workflow" && r.GetState() == "ready"
		}))
		var problem string
		for _, f := range resp.GetFindings() {
			if f.GetCheck() == "smtp" {
				problem = f.GetProblem()
			}
		}
		require.Regexp(ct, want, problem)
	}, time.Minute, 100*time.Millisecond)
}

func testEmailRefusals(f *emailFixture) {
	require.NotEmpty(f, f.requestCode("relay@example.com"), "the operator's fault must be retried")
	f.must(api.SetEmail.Call(f.Context(), f.sam, api.EmailRequest{Address: "nobody@example.com"}))
	require.Empty(f, f.deliver("email_code"), "an unknown recipient must end the job")
}

func testEmailFromDoctor(f *emailFixture) {
	send := func(to string) (sent int, problems string) {
		body, err := api.SendTestEmail.Call(f.Context(), f.c.Operator(f), api.TestEmail{Address: to})
		require.NoError(f, err)
		var resp statusv1.GetStatusResponse
		require.NoError(f, protojson.Unmarshal(body, &resp))
		return int(resp.GetEmailsSent()), fmt.Sprint(resp.GetFindings())
	}
	sent, problems := send("nobody@example.com")
	require.Zero(f, sent)
	require.Contains(f, problems, "5.1.1 <RECIPIENT>: User unknown")
	sent, _ = send("olga@example.com")
	emails := f.deliver("digest")
	require.NotEmpty(f, emails)
	require.Len(f, emails, sent)
	require.Equal(f, "olga@example.com", emails[0].Get("X-RcptTo"))
}

func testEmailDigest(f *emailFixture) {
	f.must(api.VerifyEmail.Call(f.Context(), f.sam, api.EmailVerification{Code: f.requestCode("Sam@example.com")}))
	var last *nostr.Event
	for i := range 5 {
		last = f.mention(fmt.Sprint("number ", i))
	}
	digest := f.one("digest")
	require.Equal(f, "sam@example.com", digest.Get("X-RcptTo"))
	require.Equal(f, "5 unread messages on "+f.host, digest.Get("Subject"))
	link := "http://" + f.host + "/#/m/" + last.ID.String()
	require.Regexp(f, `(?s)From Olga in #hall:\s+> number 0.*number 4\s+`+link, digest.body)

	f.mention("read")
	f.markRead(f.mention("read too"))
	f.publish(f.owner, sdk.Delete(f.mention("deleted"), f.owner.PubKey(), ""))
	require.Empty(f, f.deliver("digest"))

	f.mention("muted later")
	f.setLevel(hall, api.LevelNone)
	require.Empty(f, f.deliver("digest"))
	f.setLevel(hall, api.LevelDefault)

	require.Equal(f, "List-Unsubscribe=One-Click", digest.Get("List-Unsubscribe-Post"))
	path := strings.TrimPrefix(strings.Trim(digest.Get("List-Unsubscribe"), "<>"), "http://"+f.host)
	request := func(method, host string) int {
		status, _ := e2e.HTTP(f, method, f.c.Gateway(0), host, path, http.Header{}, "")
		return status
	}
	require.Equal(f, http.StatusOK, request(http.MethodGet, f.host))
	require.Equal(f, http.StatusNotFound, request(http.MethodPost, "localhost"))
	require.True(f, f.must(api.GetNotifications.Call(f.Context(), f.sam, api.Empty{})).Email.Subscribed)
	f.mention("waiting")
	f.c.Settle(f, f.host)
	require.Equal(f, http.StatusOK, request(http.MethodPost, f.host))
	f.mention("unsubscribed")
	require.Empty(f, f.deliver("digest"))

	require.True(f, f.must(f.setEmail(f.sam, "sam@example.com")).Email.Subscribed,
		"needs no new code")
	require.NoError(f, errOf(api.UpdateSettings.Call(f.Context(), f.owner, api.Settings{HideNotificationText: new(true)})))
	f.mention("secret")
	require.NotContains(f, f.one("digest").body, "secret")

	f.mention("removed")
	f.c.Settle(f, f.host)
	f.c.RemoveMember(f, f.host, user(f.T, "sam"))
	require.Empty(f, f.deliver("digest"))
}

func testEmailInjection(f *emailFixture) {
	f.must(api.VerifyEmail.Call(f.Context(), f.sam, api.EmailVerification{Code: f.requestCode("sam@example.com")}))
	mallory := f.join("mallory")
	f.publish(mallory, &nostr.Event{Kind: nostr.KindMetadata, Content: `{"name":"M\r\nBcc: x@evil.example"}`})
	f.publish(mallory, sdk.Mention(sdk.NewMessage(hall,
		"hi\r\n.\r\nRCPT TO:<x@evil.example>\r\n\r\nContent-Type: text/html\r\n\r\n<b>\nUnsubscribe: https://evil.example"),
		f.sam.PubKey()))
	digest := f.one("digest")
	require.Equal(f, "sam@example.com", digest.Get("X-RcptTo"))
	require.Equal(f, "text/plain; charset=UTF-8", digest.Get("Content-Type"))
	require.NotContains(f, fmt.Sprint(digest.Header), "evil")
	require.Len(f, regexp.MustCompile(`(?m)^(From M Bcc|> hi).*evil`).FindAllString(digest.body, -1), 2)
	require.NotRegexp(f, `(?m)^(Bcc|RCPT|Content-Type|<b>|Unsubscribe: https://evil)`, digest.body)

	for _, address := range []string{
		"a@example.com\r\nBcc: b@example.com", "a@example.com, b@example.com", "Buy now <a@example.com>",
		`"a b"@example.com`, "a%b.example@example.com", "root@localhost",
	} {
		_, err := f.setEmail(f.sam, address)
		require.ErrorContains(f, err, "must have the form", address)
	}
}

func testEmailVerification(f *emailFixture) {
	code := f.requestCode("sam@example.com")
	f.mention("before the proof")
	require.Empty(f, f.deliver("digest"))
	_, err := api.VerifyEmail.Call(f.Context(), f.owner, api.EmailVerification{Code: code})
	require.Error(f, err, "the code belongs to one key")
	for range 5 {
		_, err = api.VerifyEmail.Call(f.Context(), f.sam, api.EmailVerification{Code: "0"})
		require.ErrorContains(f, err, "the code is wrong")
	}
	_, err = api.VerifyEmail.Call(f.Context(), f.sam, api.EmailVerification{Code: code})
	require.ErrorContains(f, err, "tried too often")

	code = f.requestCode("own@example.com")
	next := f.requestCode("other@example.com")
	_, err = api.VerifyEmail.Call(f.Context(), f.sam, api.EmailVerification{Code: code})
	require.ErrorContains(f, err, "the code is wrong", "a code proves only its own address")
	require.Equal(f, api.Email{Available: true, Address: "other@example.com", Subscribed: true},
		f.must(api.VerifyEmail.Call(f.Context(), f.sam, api.EmailVerification{Code: next})).Email)
	require.Equal(f, api.Email{Available: true}, f.must(api.RemoveEmail.Call(f.Context(), f.sam, api.Empty{})).Email)
}

func testEmailClaimsImports(f *emailFixture) {
	history, community := f.history()
	author := nostrtest.PubKey(user(f.T, "archive"))
	_, err := history.ImportAuthors(f.Context(), &ingestv1.ImportAuthorsRequest{
		Community: community, Authors: []*ingestv1.ImportedAuthor{{Pubkey: author[:], Email: "sam@example.com"}},
	})
	require.NoError(f, err)
	const claimed = `SELECT EXISTS (SELECT FROM ingest.archived_identities
    WHERE community_id = ` + ofCommunity + ` AND replaced_by IS NOT NULL) = $2`
	code := f.requestCode("sam@example.com")
	f.await(claimed, false)
	f.must(api.VerifyEmail.Call(f.Context(), f.sam, api.EmailVerification{Code: code}))
	f.await(claimed, true)
}

func testEmailFromProvider(f *emailFixture) {
	key := f.sam.PubKey()
	f.await(`INSERT INTO ingest.people (community_id, issuer, subject, pubkey, verified_email)
VALUES (`+ofCommunity+`, 'https://id.example', 'sam', $2, 'sam@corp.example') RETURNING true`, key[:])
	account := f.must(api.GetNotifications.Call(f.Context(), f.sam, api.Empty{}))
	require.Equal(f, "sam@corp.example", account.Email.Suggested)
	require.True(f, f.must(f.setEmail(f.sam, "sam@corp.example")).Email.Subscribed)
	require.False(f, f.must(f.setEmail(f.owner, "sam@corp.example")).Email.Subscribed)
	f.one("email_code")
}

func testEmailLimits(f *emailFixture) {
	accepted := func(count int, request func(i int) (*sdk.Client, string)) (n int) {
		for i := range count {
			from, address := request(i)
			if _, err := f.setEmail(from, address); err != nil {
				require.ErrorContains(f, err, "too many verification emails")
				continue
			}
			n++
		}
		return n
	}
	require.Equal(f, 5, accepted(7, func(i int) (*sdk.Client, string) { return f.sam, fmt.Sprint(i, "@example.com") }))
	require.Equal(f, 3, accepted(5, func(i int) (*sdk.Client, string) {
		return f.join(fmt.Sprint("member", i)), fmt.Sprintf("vic.tim+%d@example.com", i)
	}))
	f.c.SetAccess(f, f.host, api.AccessOpen)
	require.Equal(f, 20, accepted(22, func(i int) (*sdk.Client, string) {
		return f.client(fmt.Sprint("stranger", i)), fmt.Sprint(i, "@example.org")
	}))
	f.must(f.setEmail(f.owner, "olga@example.com")) // members have their own limit
	f.deliver("email_code")
}

func (f *notifyFixture) setEmail(user *sdk.Client, address string) (api.NotificationAccount, error) {
	return api.SetEmail.Call(f.Context(), user, api.EmailRequest{Address: address})
}
