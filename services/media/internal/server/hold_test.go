package server_test

import (
	"net/http"
	"testing"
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
