package server_test

import (
	"math"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
)

func TestDelete_KeepsAttachedFilesUnderALegalHold(t *testing.T) {
	f := newFixture(t)
	alice := f.user(openHost, "alice")
	alice.put("evidence")
	alice.put("draft")
	f.exec(`INSERT INTO ingest.channel_files (community_id, sha256) VALUES ($1, sha256('evidence'))`,
		alice.id().Community)
	f.exec(`UPDATE ingest.communities SET legal_hold = true`)
	alice.delete("draft").is(http.StatusNoContent)
	alice.delete("evidence").is(http.StatusForbidden)
	alice.get("evidence").is(http.StatusOK)

	f.exec(`UPDATE ingest.communities SET legal_hold = false`)
	alice.delete("evidence").is(http.StatusNoContent)
}

func TestPurge_WaitsForALegalHold(t *testing.T) {
	f := newFixture(t)
	alice := f.user(openHost, "alice")
	alice.put("evidence").is(http.StatusOK)
	user := alice.id()
	purge := commitlog.Purge{Community: user.Community, PubKey: &user.PubKey, Until: math.MaxInt64}

	f.exec(`UPDATE ingest.communities SET legal_hold = true`)
	_, err := f.catalog.Purge(f.Context(), purge)
	require.ErrorContains(t, err, "legal hold")
	alice.get("evidence").is(http.StatusOK)

	f.exec(`UPDATE ingest.communities SET legal_hold = false`)
	f.purge(purge)
	alice.get("evidence").is(http.StatusNotFound)
}
