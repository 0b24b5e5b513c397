package account

import (
	"context"
	"fmt"
	"time"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/credential"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

var sqlSendsAuthTime = stmt.Query2[tenant.ID, string, bool](`
SELECT $2 = ANY (auth_time_issuers) FROM ingest.communities WHERE id = $1`)

var sqlRecordAuthTime = stmt.Exec2[tenant.ID, string](`
UPDATE ingest.communities SET auth_time_issuers = auth_time_issuers || $2::text WHERE id = $1`)

// issueSession starts the session of tx.Actor's sign-in, and returns its secret. The session counts from auth_time
// (ADR 252). Without that claim it counts from now, unless the issuer has sent the claim before: a thief can remove
// the request for it from the provider's URL.
func issueSession(ctx context.Context, tx *txn.Tx, l Login) (string, error) {
	session := credential.Session{Issuer: tx.Actor, Name: l.Device, SID: l.Claims.SessionID, SignInAge: l.AuthAge}
	sends, err := sqlSendsAuthTime(tx.Community, l.Provider.Issuer).One(ctx, tx.Conn)
	switch {
	case err != nil:
		return "", fmt.Errorf("read issuers that send auth_time: %w", err)
	case !sends && l.HasAuthTime:
		if err := tx.Run(ctx, "record auth_time", sqlRecordAuthTime(tx.Community, l.Provider.Issuer)); err != nil {
			return "", err
		}
	case !sends:
		session.SignInAge = new(time.Duration(0))
	}
	token, err := credential.StartSession(ctx, tx, session)
	return token.Secret, err
}
