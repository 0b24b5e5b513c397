package txn

import (
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

// EndCredentials is the statement that ends the credentials of keys $2 in community $1. A session only
// expires, because its row records which agents a later logout must revoke.
var EndCredentials = stmt.Exec2[tenant.ID, [][]byte](`
WITH sessions AS (
    UPDATE ingest.credentials SET expires_at = least(expires_at, public.confirmed_now()), signed_in = false, name = ''
    WHERE community_id = $1 AND issuer = ANY ($2::bytea[]) AND kind = 'session')
DELETE FROM ingest.credentials
WHERE community_id = $1 AND issuer = ANY ($2::bytea[]) AND kind <> 'session'`, stmt.Uses("credentials_issuer"))
