package events

import (
	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

type canvasRow struct {
	ID        nostr.ID
	CreatedAt int64
}

// sqlCanvas returns the current canvas of a channel.
var sqlCanvas = stmt.Query2[tenant.ID, int64, canvasRow](`
SELECT e.id, e.created_at FROM ingest.events e
WHERE e.community_id = $1 AND e.channel_id = $2 AND nullif(e.kind, 9) = 40100
    AND `+access.Live("$1", "e", access.DatabaseTime)+`
ORDER BY e.ord DESC LIMIT 1`, stmt.Uses("events_channel_kind"))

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
		sqlCanvas(key.Community, list[0].channel.ID).QueueAll(b, func(rows []canvasRow) error {
			var current revision
			if len(rows) > 0 {
				current = revision{id: rows[0].ID, createdAt: rows[0].CreatedAt}
			}
			for _, e := range list {
				current = current.advance(e)
			}
			return nil
		})
	}
}

// expectsAnother reports whether e is based on another version than current, which is zero before the first.
func expectsAnother(e *entry, current nostr.ID) bool {
	expected, conditional := e.Event.Tags.First(nostr.RevisionTag)
	if current.IsZero() {
		return conditional && expected != nostr.NoRevision
	}
	return conditional && expected != current.String()
}

// advance returns the revision after e, which it may reject.
func (r revision) advance(e *entry) revision {
	wins := r.id.IsZero() || Newer(e.Event.CreatedAt, e.Event.ID, r.createdAt, r.id)
	_, conditional := e.Event.Tags.First(nostr.RevisionTag)
	switch {
	case expectsAnother(e, r.id):
		e.verdict = policy.Invalid("conflict: canvas changed since it was loaded").WithCode(errcode.StaleVersion)
	case wins:
		return revision{e.Event.ID, e.Event.CreatedAt}
	case conditional: // readers would never see it
		e.verdict = policy.StaleCommand
	}
	return r
}
