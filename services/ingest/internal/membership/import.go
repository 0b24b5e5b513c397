package membership

import (
	"context"

	"github.com/apiary-relay/apiary/services/ingest/internal/audit"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

// ImportIcon sets the community's icon. It returns a *txn.RejectedError for an invalid URL.
func ImportIcon(ctx context.Context, tx *txn.Tx, icon string) error {
	if !isIcon(icon) {
		return &txn.RejectedError{Verdict: policy.Invalid("the icon is not a valid URL or is too large")}
	}
	tx.Audit(audit.CommunityUpdated, audit.Community().With("setting", "profile"))
	return tx.Exec(ctx, "set icon", sqlSetProfile, tx.Community, icon, nil)
}
