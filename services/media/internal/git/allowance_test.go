package git_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/platform/objstore"
	"github.com/apiary-relay/apiary/pkg/testkit/gittest"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/media/internal/catalog"
)

// urlOf adds a member to the repository's channel, and returns the clone URL with their credentials.
func (f *fixture) urlOf(r replica, name string) string {
	f.addMember(r, name)
	_, address, _ := strings.Cut(r.url, "@")
	return gittest.SignedURL(f, "http://"+address, name)
}

func (f *fixture) checkUpload(name string, size int64) error {
	user := catalog.User{Community: 1, PubKey: nostrtest.PubKey(name)}
	return f.catalog.CheckBlob(f.Context(), user, blossom.Hash{}, size)
}

func TestPush_CountsTowardThePushersAllowance(t *testing.T) {
	f := newFixture(t, objstore.Config{})
	f.catalog.KeyQuota = 60 << 10
	r := f.start()
	bob := f.urlOf(r, "bob")
	f.local.Commit("first", "", 15)
	f.local.Commit("second", "", 15)
	f.local.Git("push", bob, "first")
	f.local.Fails("your Git allowance", "push", bob, "second")
	require.NoError(t, f.checkUpload("bob", 60<<10), "uploads have their own quota")

	agent, owner := nostrtest.PubKey("agent"), nostrtest.PubKey("bob")
	f.exec(`INSERT INTO ingest.agents (community_id, pubkey, owner) VALUES (1, $1, $2)`, agent[:], owner[:])
	f.local.Fails("your Git allowance", "push", f.urlOf(r, "agent"), "second")

	// The repository's owner has paid nothing for Bob's branch, and a repack forgives nothing that it keeps.
	f.local.Commit("main", "", 1)
	f.local.Git("push", r.url, "main", ":first")
	f.rewrite(r)
	f.local.Fails("your Git allowance", "push", bob, "second")
	f.local.Git("push", bob, "main:refs/heads/free")

	f.repack(r)
	f.local.Git("push", bob, "second")
}

func TestPush_NeverBlocksAnUpload(t *testing.T) {
	f := newFixture(t, objstore.Config{})
	f.local.Commit("main", "", 15)
	f.local.Git("push", f.start().url, "main")
	usage, err := f.catalog.Usage(t.Context(), 1)
	require.NoError(t, err)
	f.catalog.CommunityQuota = usage.Bytes

	require.NoError(t, f.checkUpload("bob", usage.Bytes))
	require.ErrorContains(t, f.checkUpload("bob", usage.Bytes+1), "community's storage quota")
	f.exec(`DELETE FROM media.repositories`)
	require.NoError(t, f.checkUpload("bob", usage.Bytes), "the packs wait for their deletion")
}
