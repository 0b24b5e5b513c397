package audit

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/services/audit/internal/store"
)

// ErrCorrupt means that a log was modified outside the service.
var ErrCorrupt = store.ErrCorrupt

// VerifyLog checks a community's entries against its latest checkpoint, as tx sees them, and
// returns ErrCorrupt if they differ or its signature is forged. signed is false if that checkpoint
// names a key other than secret, a decoded Config.SigningKey.
func VerifyLog(ctx context.Context, tx pgx.Tx, secret []byte, community tenant.ID) (signed bool, err error) {
	return store.VerifyIn(ctx, tx, secret, community)
}
