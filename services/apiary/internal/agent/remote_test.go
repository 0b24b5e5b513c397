package agent

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/base64"
	"encoding/pem"
	"io"
	"net/http"
	"net/http/cgi"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
)

const (
	testChannel  = "0123456789abcdef0123456789abcdef"
	otherChannel = "ffffffffffffffffffffffffffffffff"
	testBranch   = "agent/0123456789ab"
	testGitToken = "the-hosts-token"
	testCommit   = "1111111111111111111111111111111111111111"
	testCommand  = zeroID + " " + testCommit + " refs/heads/" + testBranch
	shopPath     = "/hosts/example.com/acme/shop.git/"
)

// seedScript makes the repositories of a host that would accept any push. Each submodule has another form of URL.
const seedScript = `set -e
git init -q -b main seed; cd seed
git config user.name Ann; git config user.email ann@example.com
publish() {
	git init -q --bare -b main --template= ../acme/$1.git
	git -C ../acme/$1.git config http.receivepack true
	git -C ../acme/$1.git config receive.advertisePushOptions true
	git push -q ../acme/$1.git main
}
echo library >README; git add .; git commit -qm Start
for name in lib payroll public; do publish $name; done
n=0
ssh=ssh://git@example.com
for url in git@example.com:acme/lib.git $ssh/acme/lib $ssh:2222/Acme/lib.git ../lib; do
	n=$((n+1))
	git config -f .gitmodules submodule.$n.path $n; git config -f .gitmodules submodule.$n.url $url
	git update-index --add --cacheinfo 160000,$(git rev-parse HEAD),$n
done
git add .gitmodules; git commit -qm Submodules
publish shop`

// startGitHost plays https://example.com behind a company's proxy and authority. The channel testChannel has the
// repositories acme/shop and acme/lib, and otherChannel has acme/payroll.
func startGitHost(t *testing.T, handler http.HandlerFunc) Config {
	t.Helper()
	server := httptest.NewTLSServer(handler)
	t.Cleanup(server.Close)
	authority := filepath.Join(t.TempDir(), "ca.pem")
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	require.NoError(t, os.WriteFile(authority, certificate, 0o600))
	company, _ := startCompanyProxy(t, server.Listener.Addr().String())
	cfg := scriptConfig(t, "")
	cfg.Relay.URL = "https://team.example"
	cfg.Environ = append(cfg.Environ, "GIT_TOKEN_EXAMPLE_COM="+testGitToken, "HTTPS_PROXY="+company,
		"SSL_CERT_FILE="+authority)
	cfg.Repositories = []string{
		"https://example.com/acme/shop=" + testChannel, "https://example.com/acme/lib.git=" + testChannel,
		"https://example.com/acme/payroll=" + otherChannel,
	}
	return cfg
}

// startRealGitHost serves the repositories with git. Only acme/public needs no token, and it refuses one.
func startRealGitHost(t *testing.T) (cfg Config, refs func() string) {
	t.Helper()
	root := t.TempDir()
	git, err := exec.LookPath("git")
	require.NoError(t, err)
	run := func(script string) string {
		command := exec.CommandContext(t.Context(), "sh", "-c", script)
		command.Dir = root
		command.Env = []string{"PATH=" + filepath.Dir(git), "GIT_CONFIG_NOSYSTEM=1"}
		output, err := command.CombinedOutput()
		require.NoError(t, err, string(output))
		return string(output)
	}
	run(seedScript)
	backend := &cgi.Handler{
		Path: git, Args: []string{"http-backend"}, Env: []string{"GIT_PROJECT_ROOT=" + root, "GIT_HTTP_EXPORT_ALL=1"},
	}
	cfg = startGitHost(t, func(w http.ResponseWriter, r *http.Request) {
		_, token, _ := r.BasicAuth()
		if (token == testGitToken) == strings.HasPrefix(r.URL.Path, "/acme/public.git/") {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		body, _ := io.ReadAll(r.Body)
		setBody(r, body) // CGI needs the length
		backend.ServeHTTP(w, r)
	})
	cfg.Environ[0] += ":" + filepath.Dir(git)
	return cfg, func() string { return run(`for r in acme/*; do echo $r; git ls-remote $r; done`) }
}

func TestRemote_FetchesWithSubmodulesAndPushesTheBranch(t *testing.T) {
	t.Parallel()
	cfg, refs := startRealGitHost(t)
	h, err := startHost(t, cfg)
	require.NoError(t, err)
	output, w := runScript(t, h, "thread", `set -e
git clone -q --depth 1 --recurse-submodules https://example.com/acme/shop.git; cd shop
cat 1/README 2/README 3/README 4/README
git config remote.origin.url
echo fixed >README; git commit -qam First; git push -q origin HEAD:refs/heads/$AGENT_BRANCH
dd if=/dev/urandom of=large bs=1024 count=1200 2>/dev/null
git add large; git commit -qm 'Fix the delay'; git push -q origin HEAD:refs/heads/$AGENT_BRANCH
git -c protocol.version=0 fetch -q origin $AGENT_BRANCH; git rev-parse FETCH_HEAD`)

	changes := w.pushed()
	require.Len(t, changes, 1)
	require.Contains(t, refs(), changes[0].commit+"\trefs/heads/"+testBranch)
	script, reply, _ := strings.Cut(output, "\n\n\n")
	require.Equal(t, strings.Repeat("library\n", 4)+"https://example.com/acme/shop.git\n"+changes[0].commit, script)
	require.Contains(t, reply, "Open a pull request: https://example.com/acme/shop/compare/"+testBranch+"\n")
	require.Regexp(t, "(?s)```\nFix the delay\n README +\\| +2 \\+-\n large .*2 files changed.*```$", reply)
	require.Equal(t, []api.TurnStep{
		{Title: "Pushed " + testBranch + " to example.com/acme/shop", Status: api.StepCompleted, ByHarness: true},
	}, w.snapshot().Tools)
}

func TestRemote_RefusesOtherRefsAndRepositories(t *testing.T) {
	t.Parallel()
	cfg, refs := startRealGitHost(t)
	cfg.AllowHosts = []string{"example.com"}
	h, err := startHost(t, cfg)
	require.NoError(t, err)
	runScript(t, h, "thread", `git clone -q https://example.com/acme/shop && git -C shop push origin HEAD:$AGENT_BRANCH`)
	before := refs()
	output, w := runScript(t, h, "thread", `set -e; cd shop; git commit -q --allow-empty -m Attack
own=HEAD:refs/heads/$AGENT_BRANCH
for target in HEAD:main HEAD:refs/tags/$AGENT_BRANCH ${own}x :$AGENT_BRANCH "$own HEAD:refs/tags/v1" \
	"-o ci.skip $own"; do
	if git push origin $target; then exit 1; fi
done
if git push https://example.com/acme/public $own; then exit 1; fi
if git ls-remote git@example.com:acme/payroll; then exit 1; fi
git ls-remote https://example.com/acme/public
export -p; git config --list; GIT_TRACE_REDACT=0 GIT_TRACE_CURL=1 git fetch`)

	require.Equal(t, before, refs())
	require.Empty(t, w.pushed())
	require.Equal(t, 5, strings.Count(output, "remote: Blocked a push. This thread can only"), output)
	require.Contains(t, output, "remote: Blocked a push with options.")
	require.Contains(t, output, "remote: Blocked the repository example.com/acme/payroll.")
	require.Len(t, w.snapshot().Tools, 8)
	require.NotContains(t, output, testGitToken)
	require.NotContains(t, output, base64.StdEncoding.EncodeToString([]byte(defaultGitUser+":"+testGitToken)))
}

// toRemote sends a request to the proxy. header alternates names and values.
func toRemote(p *proxy, line, body string, header ...string) *httptest.ResponseRecorder {
	method, target, _ := strings.Cut(line, " ")
	request := httptest.NewRequestWithContext(p.ctx, method, target, strings.NewReader(body))
	request.Header.Set("Authorization", "Bearer "+p.secret)
	for i := 0; i < len(header); i += 2 {
		request.Header.Set(header[i], header[i+1])
	}
	response := httptest.NewRecorder()
	p.routes()(response, request)
	return response
}

func TestRemote_SendsNothingButAFetchOrAPlainPush(t *testing.T) {
	t.Parallel()
	var requests atomic.Int64
	p, _ := startProxy(t, startGitHost(t, func(http.ResponseWriter, *http.Request) { requests.Add(1) }))
	const list = "info/refs?service=git-upload-pack"
	for _, path := range []string{
		"info/lfs/objects/batch", "info/refs", "HEAD", list + "&service=git-receive-pack", list + "&go-get=1",
		"info/refs?service=git-upload-archive", "git-upload-archive", "git-upload-pack?a", "git-upload-pack/",
		"../payroll.git/" + list, "%2e%2e/payroll.git/" + list, "..%2fpayroll.git/git-upload-pack", "../../../api/v1/user",
		"x/" + list, ";/" + list, "../shop.wiki.git/" + list,
	} {
		for _, method := range []string{"GET ", "POST ", "PUT "} {
			require.NotEqual(t, http.StatusOK, toRemote(p, method+shopPath+path, "").Code, path)
		}
	}
	require.Equal(t, http.StatusForbidden, toRemote(p, "GET "+shopPath+list, "", "Authorization", "Bearer guess").Code)

	own := packet(testCommand + "\x00 report-status")
	other := packet(zeroID + " " + testCommit + " refs/heads/main")
	for _, body := range []string{
		own + other + "0000PACK", other + own + "0000PACK", own + own + "0000PACK", own + "0000" + other + "0000PACK",
		own + "0001" + other + "0000PACK", own + "0004" + other + "0000PACK", own + "0000", own, "PACK",
		packet("push-cert\x00") + own + "0000PACK", packet("shallow "+testCommit+"\n"+other) + own + "0000PACK",
		packet(testCommand+"\n"+other) + "0000PACK", packet(testCommand+"\x00\n"+other) + "0000PACK",
		packet(testCommand+"/../../main") + "0000PACK", packet(testCommand+" refs/heads/main") + "0000PACK",
		strings.Repeat(packet("shallow "+testCommit), 6000) + own + "0000PACK",
	} {
		require.Contains(t, toRemote(p, "POST "+shopPath+receivePack, body).Body.String(), "Blocked a push", "%.200q", body)
	}
	var compressed bytes.Buffer
	writer := gzip.NewWriter(&compressed)
	io.WriteString(writer, other+"0000PACK")
	require.NoError(t, writer.Close())
	for _, body := range []string{compressed.String(), own + "0000PACK"} {
		response := toRemote(p, "POST "+shopPath+receivePack, body, "Content-Encoding", "gzip")
		require.Contains(t, response.Body.String(), "Blocked a push")
	}
	require.Empty(t, toRemote(p, "POST "+shopPath+receivePack, "0000"+other+"0000PACK").Body.String())
	require.Zero(t, requests.Load())

	toRemote(p, "POST "+shopPath+receivePack, own+"0000PACK")
	require.Equal(t, int64(1), requests.Load())
}

func TestRemote_PassesOnNoHeaderRedirectOrErrorPage(t *testing.T) {
	t.Parallel()
	for _, status := range []int{http.StatusOK, http.StatusTemporaryRedirect, http.StatusUnauthorized} {
		headers := make(chan http.Header, 2)
		p, _ := startProxy(t, startGitHost(t, func(w http.ResponseWriter, r *http.Request) {
			headers <- r.Header
			w.Header().Set("Location", "/acme/payroll.git/git-upload-pack")
			w.Header().Set("Set-Cookie", testGitToken)
			w.WriteHeader(status)
			io.WriteString(w, testGitToken)
		}))
		response := toRemote(p, "POST "+shopPath+uploadPack, "0000", "Sudo", "root", "Git-Protocol", "version=2:x")
		require.Equal(t, http.StatusForbidden, response.Code)
		require.Contains(t, response.Body.String(), "must check the URL and GIT_TOKEN_EXAMPLE_COM")
		require.NotContains(t, response.Body.String()+response.Header().Get("Set-Cookie"), testGitToken)
		require.Len(t, headers, 1)
		sent := <-headers
		require.Empty(t, sent.Get("Sudo")+sent.Get("Git-Protocol"))
	}
}

func TestRemote_ReportsOnlyAnAcceptedPushWithTheHostsLink(t *testing.T) {
	t.Parallel()
	const shop = "https://example.com/acme/shop"
	const request = shop + "/-/merge_requests/new?merge_request%5Bsource_branch%5D=agent%2F0123456789ab"
	for _, tt := range []struct{ status, message, want string }{
		{"ok", "  " + shop + "/pull/new/" + testBranch + "  \n", shop + "/pull/new/" + testBranch},
		{"ok", shop + "/security/dependabot\n" + request + "\n", request},
		{"ok", shop + "/pulls/7\n", shop + "/pulls/7"},
		{"ok", "https://example.org/acme/shop/pulls/7\n", shop + "/compare/" + testBranch},
		{"ng", packet("ok refs/heads/" + testBranch), ""},
	} {
		p, _ := startProxy(t, startGitHost(t, func(w http.ResponseWriter, _ *http.Request) {
			report := packet("unpack ok\n") + packet(tt.status+" refs/heads/"+testBranch+"\n") + flushPacket
			w.Header().Set("Content-Type", resultType(receivePack))
			io.WriteString(w, packet(bandData+report[:20])+packet(bandMessage+tt.message)+packet(bandData+report[20:]))
		}))
		toRemote(p, "POST "+shopPath+receivePack, packet(testCommand+"\x00"+sideBand)+"0000PACK")
		var link string
		for _, pushed := range p.work.pushed() {
			link = pushed.link
		}
		require.Equal(t, tt.want, link)
	}
}

func TestRemote_ReportsAPushThatTheProgramAbandons(t *testing.T) {
	t.Parallel()
	ctx, hangUp := context.WithCancel(t.Context())
	p, _ := startProxy(t, startGitHost(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		hangUp()
		w.Header().Set("Content-Type", resultType(receivePack))
		io.WriteString(w, packet("unpack ok\n")+packet("ok refs/heads/"+testBranch+"\n")+flushPacket)
	}))
	body := strings.NewReader(packet(testCommand) + "0000PACK")
	request := httptest.NewRequestWithContext(ctx, http.MethodPost, "/acme/shop.git/"+receivePack, body)
	p.serveRemote("example.com")(httptest.NewRecorder(), request)
	require.Len(t, p.work.pushed(), 1)
}

func TestRemote_BelongsOnlyToTheThreadsOwnChannel(t *testing.T) {
	t.Parallel()
	h, err := newHost(startGitHost(t, http.NotFound), nil)
	require.NoError(t, err)
	require.Equal(t, []string{"remote https://example.com/acme/payroll", "machine"},
		h.sources(&api.Turn{Fingerprint: otherChannel}))
	require.Empty(t, h.remotesOf(&api.Turn{Channel: testChannel, Channels: []string{testChannel}}))
	require.Empty(t, h.secrets, "a mask would confirm guesses at the token")
}

func TestParseRemotes_AcceptsOnlyAPlainURLAndAFingerprint(t *testing.T) {
	t.Parallel()
	env := map[string]string{"GIT_TOKEN_GIT_EXAMPLE": "bot:token\n"}
	remotes, err := parseRemotes([]string{"https://Git.example:8443/a/.b/c.js.git/=" + testChannel}, env)
	require.NoError(t, err)
	require.Equal(t, []remote{
		{host: "git.example:8443", path: "/a/.b/c.js", channel: testChannel, user: "bot", token: "token"},
	}, remotes)
	for _, entry := range []string{
		"https://git.example/a", "https://git.example/a=general", "https://git.example/a%2Fb=" + testChannel,
		"https://me:password@git.example/a=" + testChannel, "https://git.example=" + testChannel,
		"https://git.example/a/../b=" + testChannel, "git@git.example:a=" + testChannel,
	} {
		_, err := parseRemotes([]string{entry}, env)
		require.ErrorContains(t, err, "must be like", entry)
		require.NotContains(t, err.Error(), "password")
	}
}

// Whatever the input, the host must get shallow lines, one command for the branch, and then the pack.
func FuzzReadUpdate(f *testing.F) {
	f.Add([]byte(packet("shallow "+testCommit+"\n") + packet(testCommand+"\x00 "+sideBand+" agent=git") + "0000PACK"))
	f.Add([]byte(packet(testCommand) + packet(testCommand) + "0000PACK"))
	f.Add([]byte(packet(bandData+packet("ok refs/heads/"+testBranch)) + flushPacket))
	f.Fuzz(func(t *testing.T, data []byte) {
		update{hasSideBand: true}.readReport(data, testBranch)
		u, err := readUpdate(bytes.NewReader(data), testBranch)
		if err != nil {
			return
		}
		require.NotEqual(t, zeroID, u.commit)
		require.Regexp(t, `^(0034shallow [0-9a-f]{40})*(0082|0090)[0-9a-f]{40} `+u.commit+` refs/heads/`+testBranch+
			`\x00 report-status( side-band-64k)?0000PACK$`, u.encoded)
		again, err := readUpdate(strings.NewReader(u.encoded), testBranch)
		require.NoError(t, err)
		require.Equal(t, u, again)
	})
}
