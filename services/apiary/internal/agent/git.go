package agent

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/services/apiary/internal/agent/helper"
)

const (
	// gitConfigFile is read in addition to ~/.gitconfig, which is left to the program.
	gitConfigFile = helper.HomeDir + "/.config/git/config"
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
	servers := []gitHost{{urls: urls, path: "/git/", handler: p.toRelay()}}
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

func (h *host) configureGit(l *launch, c *container, claim api.TurnClaim) {
	email := claim.Agent.String() + "@" + h.relayURL.Hostname()
	for _, role := range []string{"AUTHOR", "COMMITTER"} {
		l.env["GIT_"+role+"_NAME"] = claim.Name
		l.env["GIT_"+role+"_EMAIL"] = email
	}
	l.env["GIT_TERMINAL_PROMPT"] = "0"
	l.env["GIT_CONFIG_NOSYSTEM"] = "1"
	l.env["AGENT_BRANCH"] = claim.Turn.Branch

	var config strings.Builder
	fmt.Fprintf(&config, "[http %q]\nextraHeader = Authorization: Bearer %s\n", c.proxyURL()+"/", c.proxy.secret)
	for _, server := range c.proxy.gitHosts() {
		for url, suffix := range server.urls {
			fmt.Fprintf(&config, "[url %q]\ninsteadOf = %q\n", c.proxyURL()+server.path+suffix, url)
		}
	}
	l.files[gitConfigFile] = config.String()
}
