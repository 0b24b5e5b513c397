package admin_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
)

func TestSweep_KeepsHostedRepositories(t *testing.T) {
	f := newRetentionFixture(t)
	site := nostrtest.Tag("d", "site")
	f.MustAccept(f.ValidatedEvent("owner", nostrtest.Kind(nostr.KindGitRepository), site,
		nostrtest.Tag("buzz-channel", "a")))
	f.MustAccept(f.ValidatedEvent("owner", nostrtest.Kind(nostr.KindGitState), site, nostrtest.Channel("a")))
	f.upload("unused")
	f.exec(`INSERT INTO media.packs VALUES ($1, 'site', 'pack', 7, '', 1)`, f.Community)
	f.set("", 30, false)
	f.sweep()
	require.Equal(t, []string{"unused"}, f.deletedFiles())
	require.Equal(t, 7, f.Count(`SELECT bytes FROM media.communities`))
	require.Equal(t, 1, f.Count(`SELECT count(*) FROM media.repository_members`))
	require.Equal(t, 2, f.Count(`SELECT count(*) FROM ingest.events WHERE kind IN (30617, 30618)`))
}
