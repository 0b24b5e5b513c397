package e2e_test

import (
	"crypto/rand"
	"encoding/hex"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/prereq"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// sqlHoldSends keeps every send waiting until the test lets it come due.
const sqlHoldSends = `
CREATE FUNCTION public.hold_send() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    NEW.release_at = NEW.release_at + 86400;
    RETURN NEW;
END $$;
CREATE TRIGGER hold BEFORE INSERT ON ingest.scheduled_sends FOR EACH ROW EXECUTE FUNCTION public.hold_send()`

// scheduler is a person with company sign-in, in a private channel of the owner's.
type scheduler struct {
	*company
	ann, boss *sdk.Client
	channel   string
	// delay is how far ahead messages are scheduled, in seconds.
	delay int64
}

func newScheduler(t *testing.T, c *e2e.Cluster) *scheduler {
	t.Helper()
	s := &scheduler{company: newCompany(t, c)}
	s.boss = s.as(s.owner)
	s.ann = s.session("ann", "").Client
	s.channel = mustPost(t, s.boss, sdk.CreateChannel(sdk.ChannelOptions{Name: "plans", Private: true})).Channel
	s.command(nostr.KindPutUser, nostr.Tag{"h", s.channel})
	return s
}

// command has the owner send a command about Ann.
func (s *scheduler) command(kind nostr.Kind, tags ...nostr.Tag) {
	mustPost(s.T, s.boss, &nostr.Event{Kind: kind, Tags: append(tags, nostr.Tag{"p", s.ann.PubKey().String()})})
}

func newSendID() string { return hex.EncodeToString([]byte(rand.Text()[:16])) }

// instruct publishes an instruction, or a cancellation if text is empty.
func (s *scheduler) instruct(author *sdk.Client, id string, generation int, text string) error {
	now := time.Now().Unix()
	ev := &nostr.Event{
		Kind: nostr.KindSendLater, CreatedAt: now + int64(generation),
		Tags: nostr.Tags{{"d", id}, {"generation", strconv.Itoa(generation)}},
	}
	if text != "" {
		message := sdk.NewMessage(s.channel, text)
		message.CreatedAt = now + s.delay
		require.NoError(s, author.Sign(message))
		ev.Content = string(message.AppendJSON(nil))
		ev.Tags = append(ev.Tags, nostr.Tag{"not_before", strconv.FormatInt(message.CreatedAt, 10)})
	}
	_, err := author.Publish(s.Context(), ev)
	return err
}

func (s *scheduler) schedule(author *sdk.Client, text string) string {
	id := newSendID()
	require.NoError(s, s.instruct(author, id, 1, text))
	return id
}

func (s *scheduler) comeDue(id string) {
	_, err := s.c.DB().Exec(s.Context(),
		`UPDATE ingest.scheduled_sends SET release_at = 1 WHERE d = $1 AND release_at > 0`, []byte(id))
	require.NoError(s, err)
}

func (s *scheduler) query(reader *sdk.Client, filter nostr.Filter) []sdk.Event {
	events, err := reader.Query(s.Context(), filter)
	require.NoError(s, err)
	return events
}

func (s *scheduler) messages() (texts []string) {
	for _, ev := range s.query(s.boss, sdk.Tagged('h', []string{s.channel}, nostr.KindChat)) {
		texts = append(texts, ev.Content)
	}
	return texts
}

func (s *scheduler) instructions(author *sdk.Client) []sdk.Event {
	authors := []nostr.PubKey{author.PubKey()}
	return s.query(author, nostr.Filter{Kinds: []nostr.Kind{nostr.KindSendLater}, Authors: authors})
}

// outcome waits for the status of a send, and returns it with its reason.
func (s *scheduler) outcome(author *sdk.Client, id string) (outcome string) {
	filter := sdk.Tagged('p', []string{author.PubKey().String()}, nostr.KindSendLaterStatus)
	s.await(func() bool {
		statuses, _ := author.Query(s.Context(), filter)
		for _, ev := range statuses {
			if ev.DTag() == author.PubKey().String()+":"+id {
				status, _ := ev.Tags.First("status")
				reason, _ := ev.Tags.First("reason")
				outcome = strings.TrimSpace(status + " " + reason)
			}
		}
		return outcome != ""
	})
	return outcome
}

func TestSendLater(t *testing.T) {
	prereq.Slow(t)
	t.Parallel()
	c := e2e.New(t, e2e.Ingests(2), e2e.Configure(allowLoopbackProviders))
	_, err := c.DB().Exec(t.Context(), sqlHoldSends)
	require.NoError(t, err)
	t.Run("the author", func(t *testing.T) {
		for name, run := range map[string]func(*scheduler){
			"edits and cancels":           editsAndCancels,
			"is removed from the channel": losesChannelBeforeSend,
			"is banned for a while":       isBannedBeforeSend,
			"signs out":                   signsOutBeforeSend,
			"revokes the session":         revokesSessionBeforeSend,
			"is exported and erased":      isErasedBeforeSend,
		} {
			t.Run(name, func(t *testing.T) { run(newScheduler(t, c)) })
		}
	})
	t.Run("the replica is killed when the message is due", func(t *testing.T) { survivesKill(newScheduler(t, c)) })
}

func editsAndCancels(s *scheduler) {
	_, info := e2e.HTTP(s.T, http.MethodGet, s.c.Gateway(0), s.host, "/info", nil, "")
	require.Contains(s, info, `"nip-sl"`)
	require.Contains(s, info, `"release_window":900`)

	for _, author := range []*sdk.Client{s.ann, s.boss} { // the relay holds only Ann's key
		edited := s.schedule(author, "draft")
		require.ErrorContains(s, s.instruct(author, edited, 3, "skips one"), "stale generation")
		require.NoError(s, s.instruct(author, edited, 2, "final"))
		_, err := author.Publish(s.Context(), &nostr.Event{
			Kind: nostr.KindDeletion, Tags: nostr.Tags{{"e", s.instructions(author)[0].ID.String()}},
		})
		require.Error(s, err, "only a cancellation stops a send")

		canceled := s.schedule(author, "never")
		require.NoError(s, s.instruct(author, canceled, 2, ""))
		require.ErrorContains(s, s.instruct(author, canceled, 3, "again"), "send ended")
		require.ErrorContains(s, s.instruct(author, newSendID(), 1, ""), "no such send")
		for _, reader := range []*sdk.Client{s.ann, s.boss} {
			for _, ev := range s.query(reader, nostr.Filter{Authors: []nostr.PubKey{author.PubKey()}}) {
				require.True(s, reader == author || ev.Kind != nostr.KindSendLater)
			}
		}

		s.comeDue(canceled)
		s.comeDue(edited)
		require.Equal(s, "sent", s.outcome(author, edited))
		require.ErrorContains(s, s.instruct(author, edited, 3, ""), "send ended")
		require.Len(s, s.instructions(author), 1, "only the cancellation remains")
	}
	require.Equal(s, []string{"final", "final"}, s.messages())
}

func losesChannelBeforeSend(s *scheduler) {
	id := s.schedule(s.ann, "too late")
	s.command(nostr.KindRemoveUser, nostr.Tag{"h", s.channel})
	s.comeDue(id)
	require.Equal(s, "failed not_permitted", s.outcome(s.ann, id))
	require.Empty(s, s.messages())
	require.Contains(s, s.instructions(s.ann)[0].Content, "too late")
	require.ErrorContains(s, s.instruct(s.ann, newSendID(), 1, "again"), "message: not a channel member")
}

func isBannedBeforeSend(s *scheduler) {
	id := s.schedule(s.ann, "never")
	s.command(nostr.KindBan, nostr.Tag{"expiration", strconv.FormatInt(time.Now().Unix()+3600, 10)})
	s.command(nostr.KindUnban)
	s.comeDue(id)
	require.Regexp(s, "banned|not_permitted", s.outcome(s.session("ann", "").Client, id))
	require.Empty(s, s.messages())
}

func signsOutBeforeSend(s *scheduler) {
	id := s.schedule(s.ann, "good night")
	require.NoError(s, errOf(api.EndSession.Call(s.Context(), s.ann, api.Empty{})))
	next := s.session("ann", "").Client // this deletes the ended sessions that nothing needs
	s.comeDue(id)
	require.Equal(s, "sent", s.outcome(next, id))
	require.Equal(s, []string{"good night"}, s.messages())
}

func revokesSessionBeforeSend(s *scheduler) {
	stolen := s.schedule(s.ann, "from a thief")
	own := s.session("ann", "").Client
	kept := s.schedule(own, "from Ann")
	require.NoError(s, errOf(api.RevokeTokens.Call(s.Context(), own, api.TokenQuery{})))
	require.Equal(s, "failed revoked", s.outcome(own, stolen), "it ends before it is due")
	s.comeDue(kept)
	require.Equal(s, "sent", s.outcome(own, kept))
	require.Equal(s, []string{"from Ann"}, s.messages())
}

func isErasedBeforeSend(s *scheduler) {
	posted := s.schedule(s.ann, "posted")
	s.comeDue(posted)
	s.outcome(s.ann, posted)
	s.schedule(s.ann, "waiting")
	person := api.PersonQuery{HostQuery: api.HostQuery{Host: s.host}, PubKey: s.ann.PubKey()}
	page, err := api.ExportEvents.Call(s.Context(), s.c.Operator(s.T), api.EventExportQuery{PersonQuery: person})
	require.NoError(s, err)
	var exported []byte
	for _, ev := range page.Events {
		exported = append(exported, ev...)
	}
	require.Contains(s, string(exported), "waiting")

	erasure := api.PersonRef{CommunityRef: api.CommunityRef{Host: s.host}, PubKey: s.ann.PubKey()}
	require.NoError(s, errOf(api.ErasePerson.Call(s.Context(), s.c.Operator(s.T), erasure)))
	var left int
	require.NoError(s, s.c.DB().QueryRow(s.Context(), `
SELECT (SELECT count(*) FROM ingest.scheduled_sends WHERE community_id = h.community_id)
    + (SELECT count(*) FROM workflow.live_events WHERE community_id = h.community_id AND kind IN (30360, 30361))
FROM ingest.community_hosts h WHERE host = $1`, s.host).Scan(&left))
	require.Zero(s, left)
}

func survivesKill(s *scheduler) {
	id := s.schedule(s.ann, "once")
	// The release has stored nothing yet when it waits for this row, but it holds the community's lock.
	tx, err := s.c.DB().Begin(s.Context())
	require.NoError(s, err)
	defer tx.Rollback(s.Context())
	_, err = tx.Exec(s.Context(), `SELECT FROM ingest.scheduled_sends WHERE d = $1 FOR KEY SHARE`, []byte(id))
	require.NoError(s, err)
	s.comeDue(id)
	s.await(func() bool {
		var blocked bool
		err := s.c.DB().QueryRow(s.Context(), `SELECT EXISTS (SELECT FROM pg_stat_activity
WHERE $1 = ANY (pg_blocking_pids(pid)))`, tx.Conn().PgConn().PID()).Scan(&blocked)
		return err == nil && blocked
	})

	var replicas []string
	for _, name := range s.c.Nodes() {
		if strings.HasPrefix(name, "ingest") {
			replicas = append(replicas, name)
			s.c.Kill(s.T, name)
		}
	}
	require.NoError(s, tx.Rollback(s.Context()))
	for _, name := range replicas {
		s.c.Restart(s.T, name)
	}
	require.Equal(s, "sent", s.outcome(s.ann, id))
	require.Equal(s, []string{"once"}, s.messages())
}
