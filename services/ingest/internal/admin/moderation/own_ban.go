package moderation

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

var sqlBanEnd = stmt.Query2[tenant.ID, nostr.PubKey, int64](`
SELECT ceil(extract(epoch FROM expires_at))::bigint AS ends_at FROM ingest.banned_pubkeys
WHERE community_id = $1 AND pubkey = $2 AND expires_at IS NOT NULL AND extract(epoch FROM expires_at - now()) > 0`)

func (s *Store) getOwnBan(ctx context.Context, c httpapi.Caller, _ api.Empty) (out api.OwnBan, err error) {
	err = s.db.Precheck(ctx, c.Community, c.PubKey, func(r txn.Reader) error {
		return sqlBanEnd(r.Community, r.Actor).Scan(ctx, r.Conn, &out.EndsAt)
	})
	if errors.Is(err, pgx.ErrNoRows) {
		return out, nil
	}
	return out, err
}
