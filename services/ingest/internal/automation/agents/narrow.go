package agents

import (
	"context"
	"slices"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/gitrepo"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/credential"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

type narrowArgs struct {
	Community              tenant.ID
	Turn                   string
	Channels, Repositories []string
}

var (
	sqlNarrowTurn = stmt.Exec[narrowArgs](`
UPDATE ingest.turns t SET
    channel_ids = ARRAY(SELECT q.id FROM unnest(t.channel_ids) AS q (id)
        CROSS JOIN ingest.channels_by_id(@community, q.id) AS ch
        WHERE q.id = t.channel_id OR array_position(@channels::text[], ch.h) IS NOT NULL),
    repositories = ARRAY(SELECT q.name FROM unnest(t.repositories) AS q (name)
        WHERE q.name = ANY (@repositories::text[]))
WHERE t.community_id = @community AND t.id = @turn`)

	// sqlNarrowCredential gives the credential of turn $2 the turn's channels.
	sqlNarrowCredential = stmt.Exec2[tenant.ID, string](`
UPDATE ingest.credentials SET channel_ids = (SELECT channel_ids FROM ingest.turns WHERE community_id = $1 AND id = $2)
WHERE community_id = $1 AND id = $2`)
)

func (s *Server) narrow(ctx context.Context, c httpapi.Caller, in api.TurnSources) (api.Empty, error) {
	_, err := s.DB.ModifyActive(ctx, c.Community, c.PubKey, func(tx *txn.Tx) error {
		t, err := runnersTurn(ctx, tx.Reader, c, in.Turn)
		if err != nil {
			return err
		}
		// This fails if the turn has already lost a source, so narrowing cannot revive a turn.
		channels, err := credential.TurnChannels(ctx, tx.Reader, t.Credential)
		if err != nil {
			return err
		}
		args := narrowArgs{Community: tx.Community, Turn: t.Credential}
		args.Channels = slices.DeleteFunc(channels, func(id string) bool { return !slices.Contains(in.Channels, id) })
		for _, name := range in.Repositories {
			if gitrepo.ValidName(name) {
				args.Repositories = append(args.Repositories, name)
			}
		}
		if err := tx.Run(ctx, "narrow turn", sqlNarrowTurn(args)); err != nil {
			return err
		}
		return tx.Run(ctx, "narrow credential", sqlNarrowCredential(tx.Community, t.Credential))
	})
	if isEnded(err) { // a harness must not conclude that its own credential has been revoked
		return api.Empty{}, errNoTurn
	}
	return api.Empty{}, err
}
