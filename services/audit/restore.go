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
// returns ErrCorrupt if they differ. signed reports whether secret, a decoded Config.SigningKey,
// signed that checkpoint.
func VerifyLog(ctx context.Context, tx pgx.Tx, secret []byte, community tenant.ID) (signed bool, err error) {
	return store.VerifyIn(ctx, tx, secret, community)
}
