package agent

import (
	"cmp"
	_ "embed"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/services/apiary/internal/agent/helper"
)

const (
	// gitConfigFile is read in addition to ~/.gitconfig, which is left to the program.
	gitConfigFile = helper.HomeDir + "/.config/git/config"
	lfsFile       = helper.RunDir + "/lfs.sh"
	// previousRelayURL is in the clones that the previous release made.
	previousRelayURL = "http://relay.apiary.internal"
)

// gitHost is a server whose repositories a turn reaches through the proxy, which adds the credential. Git is
// told to replace the start of their real URLs, so a checkout and its submodules need no change.
type gitHost struct {
	// path is where the proxy serves the host. It ends with a slash.
	path string
	// urls has the starts of the clone URLs. Each is replaced with path and its value.
	urls    map[string]string
	handler http.Handler
}

func (p *proxy) gitHosts() []gitHost {
	urls := map[string]string{p.host.cloneURL("/git/"): "", previousRelayURL + "/git/": ""}
	servers := []gitHost{{urls: urls, path: "/git/", handler: http.HandlerFunc(p.serveRelaysGit)}}
	for _, r := range p.host.remotes {
		server := p.remoteHost(r)
		if !slices.ContainsFunc(servers, func(known gitHost) bool { return known.path == server.path }) {
			servers = append(servers, server)
		}
	}
	return servers
}

// cloneURL returns the URL of a path on the relay.
func (h *host) cloneURL(path string) string { return strings.TrimSuffix(h.Relay.URL, "/") + path }

// gitDefaults precede the image's system configuration, which can override them. They cannot be in a
// system file themselves, because Gemini CLI runs Git without one.
const gitDefaults = `[user]
name = %s
email = %s
[filter "lfs"]
clean = %s
smudge = cat
required = true
[include]
path = %s
`

//go:embed lfs.sh
var lfsScript string

func quoteForGit(value string) string {
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`).Replace(value) + `"`
}

func (h *host) configureGit(l *launch, c *container, claim api.TurnClaim) {
	branch := claim.Turn.Branch
	if c.repository != nil {
		branch = c.repository.branch
	}
	l.set("AGENT_BRANCH", branch)
	l.setDefault("GIT_TERMINAL_PROMPT", "0")
	l.setDefault("GIT_LFS_SKIP_SMUDGE", "1")
	// Their own Git libraries do not send the proxy's header.
	l.setDefault("CARGO_NET_GIT_FETCH_WITH_CLI", "true")
	l.setDefault("POETRY_SYSTEM_GIT_CLIENT", "true")

	system := cmp.Or(l.env["GIT_CONFIG_SYSTEM"], "/etc/gitconfig")
	isOff, _ := strconv.ParseBool(l.env["GIT_CONFIG_NOSYSTEM"]) // usually it is not set
	if isOff || !h.status.Sandboxed && l.env["GIT_CONFIG_SYSTEM"] == "" {
		system = os.DevNull // the owner's machine can have a credential helper there
	}
	l.env["GIT_CONFIG_NOSYSTEM"] = "1" // gitDefaults includes that file
	l.files[lfsFile] = lfsScript

	var config strings.Builder
	fmt.Fprintf(&config, gitDefaults, quoteForGit(claim.Name), quoteForGit(claim.Agent.String()+"@"+h.relayURL.Hostname()),
		quoteForGit("sh "+shellQuote(l.path(lfsFile))+" %f"), quoteForGit(system))
	global := l.env["GIT_CONFIG_GLOBAL"]
	if dir := l.env["XDG_CONFIG_HOME"]; global == "" && dir != "" && dir != l.path(helper.HomeDir)+"/.config" {
		global = dir + "/git/config"
	}
	if global != "" { // Git would read the image's file in place of the harness's
		fmt.Fprintf(&config, "path = %s\n", quoteForGit(global))
		l.env["GIT_CONFIG_GLOBAL"] = l.path(gitConfigFile)
	}
	fmt.Fprintf(&config, "[http %q]\nextraHeader = Authorization: Bearer %s\n", c.proxyURL()+"/", c.proxy.secret)
	for _, server := range c.proxy.gitHosts() {
		for url, suffix := range server.urls {
			fmt.Fprintf(&config, "[url %q]\ninsteadOf = %q\n", c.proxyURL()+server.path+suffix, url)
		}
	}
	l.files[gitConfigFile] = config.String()
}
