package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/apiary-relay/apiary/pkg/api"
)

const (
	// gitVariablePrefix starts the variable with a host's token, such as GIT_TOKEN_GITHUB_COM. The host is part
	// of it, so that a mistyped URL cannot send the token elsewhere.
	gitVariablePrefix = "GIT_TOKEN_"
	// defaultGitUser is the name that GitHub expects with an app's token. GitLab and Gitea accept any.
	defaultGitUser = "x-access-token"

	uploadPack  = "git-upload-pack"
	receivePack = "git-receive-pack"
	// maxFetchRequestBytes has room for about 300,000 refs.
	maxFetchRequestBytes = 16 << 20

	// nameCharacter can be an escaped space or a byte outside ASCII, but no escape that changes a path's meaning.
	nameCharacter = `(?:[\w~-]|%20|%[89A-F][0-9A-F])`
	requestPath   = `(?:/:\d+)?(/(?:[./]|` + nameCharacter + `)+?)(?:\.git)?/`
)

var (
	// repositoryFlag matches a scheme, an optional user, a host with an optional port, a path and a channel's fingerprint.
	repositoryFlag = regexp.MustCompile(`^(https?)://(?:([\w.-]+)@)?(\w[\w.-]*(?::\d{1,5})?)` +
		`((?:/\.?` + nameCharacter + `(?:\.|` + nameCharacter + `)*?)+)(?:\.git)?/?=([0-9a-f]{32})$`)
	// branchPrefix matches the start of a valid branch name.
	branchPrefix = regexp.MustCompile(`^\w([\w-]|[./]\w){0,100}/?$`)
	// withoutSuffix matches the paths of Azure DevOps and CodeCommit, where ".git" would be part of the name.
	withoutSuffix = regexp.MustCompile(`/_git/[^/]+$|^/v1/repos/[^/]+$`)
	// gitRequest matches the requests of gitprotocol-http(5), and captures the repository's path and the service. The
	// path can start with the port of an ssh:// URL.
	gitRequest = regexp.MustCompile(`^(?:GET ` + requestPath + `info/refs\?service=|POST ` + requestPath +
		`)(git-upload-pack|git-receive-pack)$`)
)

// remote is a repository on the team's own Git host, and one channel whose turns may use it (ADR 158).
type remote struct {
	// host can have a port. path is escaped, starts with a slash, and has no ".git".
	host, path string
	// isPlain is true for a host on this machine that has no TLS.
	isPlain bool
	// channel is a fingerprint, as in api.Turn.
	channel     string
	user, token string
}

// parseRemotes reads entries of the form URL=FINGERPRINT, and the tokens of their hosts.
func parseRemotes(entries []string, env map[string]string) (remotes []remote, err error) {
	for i, entry := range entries {
		match := repositoryFlag.FindStringSubmatch(entry)
		if match == nil { // the error does not quote the entry, which can have a password
			return nil, fmt.Errorf("--repository number %d must be like https://github.com/acme/shop=FINGERPRINT, with "+
				`no credential and no SSH URL; "apiary agent channels" prints the fingerprints`, i+1)
		}
		r := remote{
			isPlain: match[1] == "http", user: cmp.Or(match[2], defaultGitUser), host: strings.ToLower(match[3]),
			path: match[4], channel: match[5],
		}
		if !r.isPlain {
			r.host = strings.TrimSuffix(r.host, ":443")
		} else if name := r.hostname(); name != "localhost" && !net.ParseIP(name).IsLoopback() {
			return nil, fmt.Errorf("%s must use HTTPS, or its token would cross the network unencrypted; only localhost "+
				"can do without", r.url())
		}
		r.token = strings.TrimSpace(env[r.tokenVariable()])
		if user, token, ok := strings.Cut(r.token, ":"); ok {
			r.user = user
			r.token = token
		}
		if r.token == "" {
			return nil, fmt.Errorf("%s needs a token; set %s", r.url(), r.tokenVariable())
		}
		if !slices.Contains(remotes, r) {
			remotes = append(remotes, r)
		}
	}
	return remotes, nil
}

// url returns the address of the repository's web page, which Git also accepts.
func (r remote) url() string { return r.scheme() + "://" + r.host + r.path }

func (r remote) scheme() string {
	if r.isPlain {
		return "http"
	}
	return "https"
}

func (r remote) hostname() string {
	name, _, _ := strings.Cut(r.host, ":")
	return name
}

func (r remote) tokenVariable() string {
	return gitVariablePrefix + strings.ToUpper(strings.NewReplacer(".", "_", "-", "_").Replace(r.hostname()))
}

// remotesOf returns the repositories of the channel that a turn answers in. Those of the other channels that it reads
// do not count, because the owner has not said that this thread's readers may see them (P16). The relay withholds the
// fingerprint from a turn that may not clone.
func (h *host) remotesOf(turn *api.Turn) []remote {
	return slices.DeleteFunc(slices.Clone(h.remotes), func(r remote) bool { return r.channel != turn.Fingerprint })
}

// remoteHost describes the host of r to Git. A .gitmodules file can use any of the URLs.
func (p *proxy) remoteHost(r remote) gitHost {
	path := "/hosts/" + r.host
	name := r.hostname()
	return gitHost{path: path + "/", handler: http.StripPrefix(path, p.serveRemote(r.host)), urls: map[string]string{
		r.scheme() + "://" + r.host + "/": "",
		"git@" + name + ":":               "", "ssh://git@" + name + "/": "", "ssh://git@" + name + ":": ":",
	}}
}

// refusal is the reason why the harness has not sent a request to a Git host. The thread sees it.
type refusal string

func (r refusal) Error() string { return string(r) }

// serveRemote serves Git's requests for a host. It forwards none of them as it is, but makes its own from what it
// has understood. So the host never gets a path, a header or a command that it could read differently.
func (p *proxy) serveRemote(server string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		operation := "other"
		target, service, err := p.findRemote(r, server)
		switch service {
		case uploadPack:
			operation = "fetch"
		case receivePack:
			operation = "push"
		}
		isPush := service == receivePack && r.Method == http.MethodPost
		if err == nil && isPush {
			err = p.push(w, r, target)
		} else if err == nil {
			err = p.fetch(w, r, target, service)
		}
		outcome := "ok"
		if err != nil {
			outcome = p.reportGitError(r.Context(), err)
			writeGitError(w, r, isPush, err)
		}
		p.host.metrics.git.Add(r.Context(), 1,
			metric.WithAttributes(attribute.String("operation", operation), attribute.String("outcome", outcome)))
	}
}

// findRemote returns the repository and the service that a request is for. The result has no token if the
// repository is only on an allowed host, where the program could fetch it anyway.
func (p *proxy) findRemote(r *http.Request, server string) (target remote, service string, err error) {
	match := gitRequest.FindStringSubmatch(r.Method + " " + r.URL.RequestURI())
	if match == nil && strings.Contains(r.URL.Path, "/info/lfs/") {
		return target, "", refusal(lfsNotice)
	}
	if match == nil {
		return target, "", refusal("Blocked a request to " + server + " that is not a Git fetch or push.")
	}
	target = remote{host: server, path: match[1] + match[2]}
	service = match[3]
	for _, granted := range p.host.remotesOf(p.turn) {
		if granted.host == server && strings.EqualFold(granted.path, target.path) {
			return granted, service, nil
		}
	}
	_, port, _ := strings.Cut(server, ":")
	if service == uploadPack && slices.Contains(p.host.allowed, net.JoinHostPort(target.hostname(), cmp.Or(port, "443"))) {
		return target, service, nil
	}
	return target, service, p.notGranted(target)
}

func (p *proxy) notGranted(r remote) refusal {
	return refusal(fmt.Sprintf("Blocked the repository %.100s. The agent's owner can add it to this channel with "+
		"--repository.", p.host.secrets.apply(r.host+r.path)))
}

// reportGitError tells the thread and the log, and returns the outcome for the metric.
func (p *proxy) reportGitError(ctx context.Context, err error) string {
	isRefusal := errors.As(err, new(refusal)) // it counts even if the program has hung up
	if (isRefusal || ctx.Err() == nil) && p.work.report(aboutGit, p.host.secrets.apply(err.Error())) {
		p.host.Log.WarnContext(ctx, "Git request failed", slog.Any("error", err))
	}
	if isRefusal {
		return "refused"
	}
	return "failed"
}

// writeGitError responds so that Git prints err. Status 401 would make it ask for a password.
func writeGitError(w http.ResponseWriter, r *http.Request, isPush bool, err error) {
	if !isPush {
		http.Error(w, err.Error(), http.StatusForbidden)
		return
	}
	_, _ = io.Copy(io.Discard, r.Body) // Git reads the response after it has sent its pack
	w.Header().Set("Content-Type", resultType(receivePack))
	fmt.Fprint(w, packet(bandError+err.Error()+"\n"), flushPacket)
}

func resultType(service string) string { return "application/x-" + service + "-result" }

// fetch serves the requests that change nothing: a list of refs, or a request for objects.
func (p *proxy) fetch(w http.ResponseWriter, r *http.Request, target remote, service string) error {
	request := target.request(r.Context(), r.Method, service)
	if service == uploadPack && r.Header.Get("Git-Protocol") == "version=2" {
		request.Header.Set("Git-Protocol", "version=2")
	}
	if r.Method == http.MethodPost {
		request.Body = http.MaxBytesReader(w, r.Body, maxFetchRequestBytes)
		request.ContentLength = r.ContentLength
		if r.Header.Get("Content-Encoding") == "gzip" {
			request.Header.Set("Content-Encoding", "gzip")
		}
	}
	response, err := p.sendToRemote(request, target)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	w.Header().Set("Content-Type", request.Header.Get("Accept"))
	_, _ = io.Copy(w, response.Body) // Git notices a response that is cut short
	return nil
}

// request returns a GET request for the refs that a service offers, or a POST request that still needs its body.
func (r remote) request(ctx context.Context, method, service string) *http.Request {
	path, _ := url.PathUnescape(r.path) // it has matched nameCharacter
	if !withoutSuffix.MatchString(path) {
		path += ".git"
	}
	request := &http.Request{
		Method: method, URL: &url.URL{Scheme: r.scheme(), Host: r.host, Path: path + "/"},
		Header: http.Header{"User-Agent": {"git/apiary"}}, // some hosts serve Git only to such an agent
	}
	if method == http.MethodGet {
		request.URL.Path += "info/refs"
		request.URL.RawQuery = "service=" + service
		request.Header.Set("Accept", "application/x-"+service+"-advertisement")
	} else {
		request.URL.Path += service
		request.Header.Set("Content-Type", "application/x-"+service+"-request")
		request.Header.Set("Accept", resultType(service))
	}
	if r.token != "" {
		request.SetBasicAuth(r.user, r.token)
	}
	return request.WithContext(ctx)
}

// sendToRemote returns only a response in Git's protocol. Any other, such as an error page, could quote the token.
// It follows no redirect, which could lead to another repository.
func (p *proxy) sendToRemote(request *http.Request, target remote) (*http.Response, error) {
	response, err := p.host.toInternet.RoundTrip(request)
	if err != nil {
		if ctx := request.Context(); ctx.Err() == nil {
			p.host.Log.WarnContext(ctx, "connecting to a Git host failed", slog.Any("error", err))
		}
		return nil, fmt.Errorf("the request to %s failed; the harness's log says why", target.host)
	}
	contentType, _, _ := strings.Cut(response.Header.Get("Content-Type"), ";")
	if response.StatusCode == http.StatusOK && contentType == request.Header.Get("Accept") {
		return response, nil
	}
	response.Body.Close()
	if target.token == "" {
		return nil, p.notGranted(target)
	}
	return nil, fmt.Errorf("%s did not serve Git (status %d); the agent's owner must check the URL and %s",
		target.host+target.path, response.StatusCode, target.tokenVariable())
}
