package events

import (
	"errors"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/access"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
)

// Returns the current canvas of a channel. Index: events_kind.
var sqlCanvas = `
SELECT e.id, e.created_at FROM ingest.events e
WHERE e.community_id = $1 AND e.kind = 40100 AND e.ord IS NOT NULL AND e.channel_id + 0 = $2
    AND ` + access.Live("$1", "e", access.DatabaseTime) + `
ORDER BY e.ord DESC LIMIT 1`

// revision is a version of a canvas. The zero value stands for none.
type revision struct {
	id        nostr.ID
	createdAt int64
}

// queueRevisions rejects the canvases that name another revision than the current one. It counts the earlier
// entries of the batch as stored.
func queueRevisions(b *pgx.Batch, entries []*entry) {
	byChannel := map[policy.ChannelKey][]*entry{}
	for _, e := range entries {
		if e.Event.Kind == nostr.KindCanvas && e.Import == nil {
			byChannel[e.ChannelKey()] = append(byChannel[e.ChannelKey()], e)
		}
	}
	for key, list := range byChannel {
		b.Queue(sqlCanvas, key.Community, list[0].channel.ID).QueryRow(func(row pgx.Row) error {
			var current revision
			var id []byte
			if err := row.Scan(&id, &current.createdAt); err != nil && !errors.Is(err, pgx.ErrNoRows) {
				return err
			}
			copy(current.id[:], id)
			for _, e := range list {
				current = current.advance(e)
			}
			return nil
		})
	}
}

// advance returns the revision after e, which it may reject.
func (r revision) advance(e *entry) revision {
	current := r.id.String()
	if r.id.IsZero() {
		current = nostr.NoRevision
	}
	wins := r.id.IsZero() || newer(e.Event.CreatedAt, e.Event.ID, r.createdAt, r.id)
	expected, conditional := e.Event.Tags.First(nostr.RevisionTag)
	switch {
	case conditional && expected != current:
		e.verdict = policy.Invalid("conflict: canvas changed since it was loaded").WithCode(errcode.StaleVersion)
	case wins:
		return revision{e.Event.ID, e.Event.CreatedAt}
	case conditional: // readers would never see it
		e.verdict = policy.StaleCommand
	}
	return r
}
