//go:build integration

package main

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/postgres/local"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	"github.com/apiary-relay/apiary/pkg/testkit/repo"
	"github.com/apiary-relay/apiary/pkg/testkit/syncbuf"
)

// startTimeout allows for initdb on a busy machine.
const startTimeout = 3 * time.Minute

// home returns a home directory that contains the program and that the postgres user can traverse.
func home(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "apiary-serve-") //nolint:usetesting // t.TempDir has mode 0700
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, os.RemoveAll(dir)) })
	require.NoError(t, os.Chmod(dir, 0o711))
	self, err := os.Executable()
	require.NoError(t, err)
	require.NoError(t, os.Symlink(self, filepath.Join(dir, "apiary")))
	return dir
}

// command prepares an apiary command that inherits no settings from the environment.
func command(ctx context.Context, dir string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, filepath.Join(dir, "apiary"), args...)
	cmd.Dir = dir
	for _, variable := range os.Environ() {
		name, _, _ := strings.Cut(variable, "=")
		if name != "DATABASE_URL" && !strings.HasPrefix(name, "APIARY_") && !strings.HasPrefix(name, "XDG_") {
			cmd.Env = append(cmd.Env, variable)
		}
	}
	cmd.Env = append(cmd.Env, "HOME="+dir)
	return cmd
}

// apiary runs a command and returns its output and exit code.
func apiary(t *testing.T, dir string, args ...string) (stdout, stderr string, code int) {
	t.Helper()
	var out, err bytes.Buffer
	cmd := command(t.Context(), dir, args...)
	cmd.Stdout, cmd.Stderr = &out, &err
	if failed := cmd.Run(); failed != nil {
		var exit *exec.ExitError
		require.ErrorAs(t, failed, &exit)
	}
	return out.String(), err.String(), cmd.ProcessState.ExitCode()
}

// server is a running apiary serve.
type server struct {
	t      *testing.T
	cmd    *exec.Cmd
	banner string // output up to the ready line
	url    string
	stderr syncbuf.Buffer
	output sync.WaitGroup
}

var readyLine = regexp.MustCompile(`(?:^ready +|"url":")(ws://localhost:\d+)(?:$|")`)

// serve starts "apiary serve" with additional flags and waits until it is ready.
func serve(t *testing.T, dir string, settings ...string) *server {
	t.Helper()
	args := append([]string{"serve", "--listen", "127.0.0.1:0", "--admin.listen", "127.0.0.1:0", "--data", "data"},
		settings...)
	s := &server{t: t, cmd: command(context.WithoutCancel(t.Context()), dir, args...)}
	stdout, err := s.cmd.StdoutPipe()
	require.NoError(t, err)
	s.cmd.Stderr = &s.stderr
	require.NoError(t, s.cmd.Start())
	t.Cleanup(func() {
		if s.cmd.ProcessState == nil {
			s.kill()
		}
	})

	ready := make(chan struct{})
	s.output.Go(func() {
		lines := bufio.NewScanner(stdout)
		for s.url == "" && lines.Scan() {
			s.banner += lines.Text() + "\n"
			if match := readyLine.FindStringSubmatch(lines.Text()); match != nil {
				s.url = match[1]
			}
		}
		close(ready)
		_, _ = io.Copy(io.Discard, stdout) // ends with the process
	})
	select {
	case <-ready:
	case <-time.After(startTimeout):
		require.FailNow(t, "serve is not ready", s.banner)
	}
	if s.url == "" {
		s.output.Wait()
		err := s.cmd.Wait()
		require.FailNow(t, "serve exited", "%v\n%s%s", err, s.banner, s.stderr.String())
	}
	return s
}

// stop sends SIGINT and requires a clean exit.
func (s *server) stop() {
	s.t.Helper()
	require.NoError(s.t, s.cmd.Process.Signal(syscall.SIGINT))
	s.output.Wait()
	require.NoError(s.t, s.cmd.Wait(), s.stderr.String())
	for line := range strings.Lines(s.stderr.String()) {
		// On a slow machine, the event of "apiary client ping" expires during the test.
		require.Contains(s.t, line, `"what":"expired events"`, "unexpected warning")
	}
}

// kill sends SIGKILL.
func (s *server) kill() {
	s.t.Helper()
	require.NoError(s.t, s.cmd.Process.Kill())
	s.output.Wait()
	require.Error(s.t, s.cmd.Wait())
}

func TestServe_EndToEnd(t *testing.T) {
	dir := home(t)
	first := serve(t, dir)
	require.Contains(t, first.banner, "Generated relay key")
	require.Contains(t, first.banner, "Generated operator key")
	require.Contains(t, first.banner, "community set localhost access=closed")
	require.Regexp(t, `admin   http://127\.0\.0\.1:[1-9]\d*\n`, first.banner)
	for _, name := range []string{"relay.key", "operator.key", "audit.key", "escrow.key"} {
		info, err := os.Stat(filepath.Join(dir, "data", name))
		require.NoError(t, err)
		require.Equal(t, os.FileMode(0o600), info.Mode().Perm())
	}

	_, _, code := apiary(t, dir, "healthcheck", "--data", "data")
	require.Zero(t, code)
	_, stderr, code := apiary(t, dir, "serve", "--data", "data", "--listen", "127.0.0.1:0")
	require.Equal(t, 1, code)
	require.Contains(t, stderr, "in use by process "+strconv.Itoa(first.cmd.Process.Pid))

	_, stderr, code = apiary(t, dir, "serve", "--data", "other", "--listen", strings.TrimPrefix(first.url, "ws://"))
	require.Equal(t, 1, code)
	require.Regexp(t, `address localhost:\d+ is already in use`, stderr)
	require.NoDirExists(t, filepath.Join(dir, "other"), "a failed start must clean up")

	id, stderr, code := apiary(t, dir, "client", "publish", "--relay", first.url, "hello, hive")
	require.Zero(t, code, stderr)
	require.Regexp(t, "^[0-9a-f]{64}\n$", id)
	requireStored(t, dir, first.url)
	pong, stderr, code := apiary(t, dir, "client", "ping", "--relay", first.url)
	require.Zero(t, code, stderr)
	require.Regexp(t, `^sent and received: OK after \S+, delivered after \S+\n$`, pong)
	_, stderr, code = apiary(t, dir, "client", "ping", "--relay", "ws://unknown.example", "--connect",
		strings.TrimPrefix(first.url, "ws://"), "--timeout", "5s")
	require.Equal(t, 5, code, "a host without a community")
	require.Contains(t, stderr, "no community at")
	changeQuotas(t, dir)
	closeCommunity(t, dir, first.url)
	// A scrape fails if two services export the same series.
	admin := regexp.MustCompile(`http://\S+`).FindString(first.banner)
	require.Contains(t, get(t, admin+"/metrics"), "apiary_ingest_")
	first.stop()
	_, stderr, code = apiary(t, dir, "healthcheck", "--data", "data")
	require.Equal(t, 1, code)
	require.Contains(t, stderr, "no server is running")

	second := serve(t, dir, "--ingest.join-terms", "Be kind.", "--ingest.join-age-attestation",
		"--gateway.operator-hosts", "operator.example", "--gateway.operator-keys", publicKey(t, dir))
	require.NotRegexp(t, "Generated|Created", second.banner, "the keys and community must be reused")
	require.Contains(t, get(t, "http"+strings.TrimPrefix(second.url, "ws")+"/api/join-policy"), "Be kind.")
	createViaOperatorAPI(t, dir, second.url)
	joinByPolicy(t, dir, second.url)
	manageTokens(t, dir, second.url)
	requireStored(t, dir, second.url)
	second.stop()

	third := serve(t, dir)
	requireStored(t, dir, third.url)
	third.kill()

	fourth := serve(t, dir)
	requireStored(t, dir, fourth.url)
	fourth.stop()
}

// A proxy can forward a forged "Host: localhost", which would expose the open community.
func TestServe_CreatesNoCommunityUnderSystemd(t *testing.T) {
	unit := repo.ReadFile(t, "deploy/systemd/apiary.service")
	require.Contains(t, string(unit), "\nEnvironment=APIARY_DISABLE_DEFAULT_COMMUNITY=true\n")
	dir := home(t)
	s := serve(t, dir, "--disable-default-community", "--postgres.url="+pgtest.URL(t), "--log.level=error")
	stdout, stderr, code := apiary(t, dir, "community", "list", "--data", "data")
	require.Zero(t, code, stderr)
	require.NotContains(t, stdout, "localhost")
	s.stop()
}

func TestServe_TellsSystemdWhetherItStarted(t *testing.T) {
	require.Contains(t, string(repo.ReadFile(t, "deploy/systemd/apiary.service")), "\nType=notify\n")
	dir := home(t)
	systemd, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: filepath.Join(dir, "notify")})
	require.NoError(t, err)
	defer systemd.Close()
	t.Setenv("NOTIFY_SOCKET", systemd.LocalAddr().String())
	s := serve(t, dir, "--postgres.url="+pgtest.URL(t), "--log.level=error")
	require.NoError(t, systemd.SetDeadline(time.Now().Add(startTimeout)))
	state := make([]byte, 64)
	n, err := systemd.Read(state)
	require.NoError(t, err)
	require.Equal(t, "READY=1", string(state[:n]))

	taken := strings.Replace(s.url, "ws://localhost", "127.0.0.1", 1)
	_, stderr, code := apiary(t, dir, "serve", "--data", "other", "--listen", taken)
	require.NotZero(t, code)
	require.Contains(t, stderr, "set APIARY_GATEWAY_LISTEN in /etc/apiary.env")
	s.stop()
}

func TestServe_AppliesItsDeclaration(t *testing.T) {
	dir := home(t)
	file := filepath.Join(dir, "communities.yaml")
	require.NoError(t, os.WriteFile(file, []byte(`communities:
  - host: team.example
    name: Team
    signIn: {issuer: "https://127.0.0.1:1", clientId: c, clientSecretFile: secret, ownerGroups: [it], admitAll: true}
`), 0o600))
	_, stderr, code := apiary(t, dir, "serve", "--data", "data", "--communities", file)
	require.Equal(t, 2, code)
	require.Contains(t, stderr, "read the client secret of team.example")

	require.NoError(t, os.WriteFile(filepath.Join(dir, "secret"), []byte("secret\n"), 0o600))
	s := serve(t, dir, "--communities", file, "--postgres.url="+pgtest.URL(t), "--log.level=error")
	stdout, _, _ := apiary(t, dir, "community", "list", "--data", "data")
	require.NotContains(t, stdout, "localhost")
	stdout, _, _ = apiary(t, dir, "community", "apply", file, "--data", "data")
	require.Regexp(t, "team.example +unchanged", stdout)
	_, stderr, _ = apiary(t, dir, "community", "set", "team.example", "name=Other", "--data", "data")
	require.Contains(t, stderr, "name is declared; the relay's operator can change it in "+file)
	stdout, _, _ = apiary(t, dir, "doctor", "--data", "data")
	require.Contains(t, stdout, "cannot use the declared sign-in provider of team.example")
	s.stop()
}

func TestServe_RejectsSecondInstanceOnDatabase(t *testing.T) {
	dir, database := home(t), "--postgres.url="+pgtest.URL(t)
	first := serve(t, dir, database)
	_, stderr, code := apiary(t, dir, "serve", "--data", "other", "--listen", "127.0.0.1:0", database)
	require.Equal(t, 1, code)
	require.Contains(t, stderr, "another apiary serve (process "+strconv.Itoa(first.cmd.Process.Pid)+" on ")
	require.Contains(t, stderr, "is using this database")
	require.NoDirExists(t, filepath.Join(dir, "other"))
	first.kill()
	serve(t, dir, database, "--log.level=error").stop() // hide the warning about fsync=off on the test server
}

func TestServe_RejectsPreReleaseDataDirectory(t *testing.T) {
	dir := home(t)
	serve(t, dir).stop()
	// execAndDump runs sql on the data directory's database and returns its migration history and
	// communities.
	execAndDump := func(sql string) (dump string) {
		cluster, err := local.Start(t.Context(), local.Config{
			DataDir: filepath.Join(dir, "data", "postgres"), Log: slog.New(slog.DiscardHandler),
		})
		require.NoError(t, err)
		defer func() { require.NoError(t, cluster.Stop(t.Context())) }()
		conn, err := pgx.Connect(t.Context(), cluster.URL())
		require.NoError(t, err)
		defer conn.Close(t.Context())
		_, err = conn.Exec(t.Context(), sql)
		require.NoError(t, err)
		require.NoError(t, conn.QueryRow(t.Context(), `
SELECT schema_to_xml('public', true, false, '')::text || (SELECT json_agg(c) FROM ingest.communities c)::text`,
		).Scan(&dump))
		return dump
	}
	before := execAndDump(`UPDATE apiary_migrations SET version_id = version_id % 100`)

	_, stderr, code := apiary(t, dir, "serve", "--data=data", "--listen=127.0.0.1:0", "--admin.listen=127.0.0.1:0")
	require.Equal(t, 1, code)
	require.Contains(t, stderr, "commit a286d09b")
	require.Equal(t, before, execAndDump(`SELECT`))
}

// requireStored checks that the first published event can be queried.
func requireStored(t *testing.T, dir, url string) {
	t.Helper()
	stdout, stderr, code := apiary(t, dir, "client", "query", "--relay", url)
	require.Zero(t, code, stderr)
	require.Contains(t, stdout, "hello, hive")
}

// get returns the body of a successful GET request.
func get(t *testing.T, url string) string {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, http.NoBody)
	require.NoError(t, err)
	response, err := (&http.Client{Timeout: time.Minute}).Do(request)
	require.NoError(t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	require.NoError(t, err)
	require.Equal(t, http.StatusOK, response.StatusCode, string(body))
	return string(body)
}

// createViaOperatorAPI creates team.example with a header from "apiary client authorize".
func createViaOperatorAPI(t *testing.T, dir, url string) {
	t.Helper()
	body := `{"host":"team.example","initial_owner_pubkey":"` + publicKey(t, dir) + `"}`
	header, stderr, code := apiary(t, dir, "client", "authorize", "http://operator.example/operator/communities",
		"--data", body)
	require.Zero(t, code, stderr)
	name, value, found := strings.Cut(strings.TrimSpace(header), ": ")
	require.True(t, found, header)
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost,
		"http"+strings.TrimPrefix(url, "ws")+"/operator/communities", strings.NewReader(body))
	require.NoError(t, err)
	request.Host = "operator.example"
	request.Header.Set(name, value)
	response, err := (&http.Client{Timeout: time.Minute}).Do(request)
	require.NoError(t, err)
	defer response.Body.Close()
	result, err := io.ReadAll(response.Body)
	require.NoError(t, err)
	require.Equal(t, http.StatusOK, response.StatusCode, string(result))
	require.Contains(t, string(result), `"host":"team.example","status":"created"`)
}

var acceptLine = regexp.MustCompile(
	`(?m)^To accept, run the command again with (--accept-policy [0-9a-f]+ --confirm-age)$`)

// joinByPolicy checks that joining team.example requires accepting the current policy version.
func joinByPolicy(t *testing.T, dir, url string) {
	t.Helper()
	for _, scheme := range []string{"ws", "http"} {
		where := []string{"--relay", scheme + "://team.example", "--connect", strings.TrimPrefix(url, "ws://")}
		invite, stderr, code := apiary(t, dir,
			append([]string{"client", "invite", "--uses", "1", "--for", "1h"}, where...)...)
		require.Zero(t, code, stderr)
		join := func(name string, flags ...string) (stdout, stderr string, code int) {
			key := scheme + "-" + name + ".key"
			apiary(t, dir, "client", "keygen", "--key", key)
			args := append([]string{"client", "join", strings.TrimSpace(invite), "--key", key}, where...)
			return apiary(t, dir, append(args, flags...)...)
		}
		_, stderr, code = join("bob")
		require.Equal(t, 4, code)
		require.Contains(t, stderr, "apiary: you must accept the relay's join policy\n    terms   "+
			" http://team.example/terms\n    age ")
		hint := acceptLine.FindStringSubmatch(stderr)
		require.NotNil(t, hint, stderr)
		_, stderr, code = join("bob", "--accept-policy", "0000", "--confirm-age")
		require.Equal(t, 4, code)
		require.Contains(t, stderr, "not the current join policy")
		stdout, stderr, code := join("bob", strings.Fields(hint[1])...)
		require.Zero(t, code, stderr)
		require.Equal(t, "joined "+scheme+"://team.example\n", stdout)
		_, stderr, code = join("carol", strings.Fields(hint[1])...)
		require.Equal(t, 4, code)
		require.Contains(t, stderr, "restricted: ", "the invite is single-use")
	}
}

func changeQuotas(t *testing.T, dir string) {
	t.Helper()
	quotas := func(changes ...string) string {
		stdout, stderr, code := apiary(t, dir,
			append([]string{"community", "quota", "--data=data", "localhost"}, changes...)...)
		require.Zero(t, code, stderr)
		return stdout
	}
	require.Regexp(t, `(?s)connections +500.*event-rate +default.*req-rate +unlimited.*media-size +50 GiB`,
		quotas("connections=500", "req-rate=unlimited", "media-size=50GiB"))
	quotas("media-size=default")
	require.JSONEq(t, `{"host":"localhost","quotas":{"connections":500,"req-rate":0}}`, quotas("--json"))
}

// closeCommunity adds the default client key as a member, closes localhost and checks the effect.
func closeCommunity(t *testing.T, dir, url string) {
	t.Helper()
	_, notes, _ := apiary(t, dir, "client", "keygen", "--key", "other.key")
	require.Contains(t, notes, "generated key other.key")
	member := publicKey(t, dir)
	for _, args := range [][]string{
		{"community", "member-add", "--data", "data", "localhost", member},
		{"community", "set", "--data", "data", "localhost", "access=closed"},
	} {
		_, stderr, code := apiary(t, dir, args...)
		require.Zero(t, code, stderr)
	}
	stdout, stderr, code := apiary(t, dir, "community", "list", "--data", "data")
	require.Zero(t, code, stderr)
	require.Regexp(t, `(?m)^localhost +closed +active +2 +20\d\d-\d\d-\d\d \d\d:\d\d +localhost$`, stdout)
	stdout, stderr, code = apiary(t, dir, "community", "members", "--data", "data", "--json", "localhost")
	require.Zero(t, code, stderr)
	require.Contains(t, stdout, `{"pubkey":"`+member+`","role":"member","since":"20`)
	require.Contains(t, stdout, `"role":"owner"`)
	_, stderr, code = apiary(t, dir, "client", "publish", "--relay", url, "--key", "other.key", "let me in")
	require.Equal(t, 4, code)
	require.Contains(t, stderr, "restricted")
	_, stderr, code = apiary(t, dir, "client", "publish", "--relay", url, "from a member")
	require.Zero(t, code, stderr)
}

// publicKey returns the default client key in hex.
func publicKey(t *testing.T, dir string) string {
	t.Helper()
	stdout, stderr, code := apiary(t, dir, "client", "whoami")
	require.Zero(t, code, stderr)
	key, _, _ := strings.Cut(stdout, "\n")
	return key
}

func TestServe_OwnerLinkLeavesOperatorOutOfCommunity(t *testing.T) {
	t.Parallel()
	dir := home(t)
	server := serve(t, dir, "--json", "--owner-link", "--postgres.url", pgtest.URL(t))
	require.Regexp(t, `"owner_invite":"[^"]+"`, server.banner)
	stdout, stderr, code := apiary(t, dir, "community", "members", "--data", "data", "--json", "localhost")
	require.Zero(t, code, stderr)
	require.NotContains(t, stdout, "owner")
}
