//go:build integration

package main

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	"github.com/apiary-relay/apiary/pkg/testkit/repo"
)

// localhost runs commands against the community of that name.
type localhost struct {
	*testing.T
	dir    string
	server *server
}

func serveLocalhost(t *testing.T, flags ...string) localhost {
	t.Helper()
	dir := home(t)
	return localhost{T: t, dir: dir, server: serve(t, dir, append(flags, "--postgres.url", pgtest.URL(t))...)}
}

func (l localhost) run(args ...string) string {
	l.Helper()
	stdout, stderr, code := apiary(l.T, l.dir, args...)
	require.Zero(l, code, stderr)
	return stdout
}

func (l localhost) joinAsOwner(code string) {
	l.Helper()
	l.run("client", "keygen", "--key", "owner.key")
	l.run("client", "join", "http"+l.server.url[len("ws"):]+"/invite/"+code, "--key", "owner.key")
	l.run("client", "channel", "create", "general", "--key", "owner.key", "--relay", l.server.url)
}

func (l localhost) requireClosed() {
	l.Helper()
	l.run("client", "keygen", "--key", "stranger.key")
	_, stderr, _ := apiary(l.T, l.dir, "client", "publish", "hi", "--key", "stranger.key", "--relay", l.server.url)
	require.Contains(l, stderr, "not a relay member")
}

func TestServe_AdmitsOnlyTheLocalClientOnceTheOwnerLinkIsClaimed(t *testing.T) {
	t.Parallel()
	l := serveLocalhost(t, "--json", "--owner-link")
	l.run("client", "keygen", "--key", "stranger.key")
	l.run("client", "publish", "hi", "--key", "stranger.key", "--relay", l.server.url)
	l.joinAsOwner(regexp.MustCompile(`"owner_invite":"([^"]+)"`).FindStringSubmatch(l.server.banner)[1])
	l.requireClosed()
	l.run("client", "send", "general", "hello, hive", "--relay", l.server.url)
}

func TestServe_ClosesTheCommunityThatComposeDeclares(t *testing.T) {
	t.Parallel()
	l := serveLocalhost(t, "--communities", repo.Root(t)+"/deploy/compose/communities.yaml")
	l.requireClosed()
	l.joinAsOwner(regexp.MustCompile(`\S+`).FindString(l.run("community", "invite-owner", "localhost", "--data", "data")))
	l.requireClosed()
}
