package bots

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// Clients show a message's edit with the highest created_at, and of those, the one with the lowest ID. Each edit
// therefore gets a later second than the last, up to nostr.MaxMessageLead ahead of the clock. The edits that arrive
// faster share that second, and each gets a nonce that makes its ID a little lower than the last.

// idStep limits how far an edit's ID is below the last, in the ID's first eight bytes. Finding such an ID takes about
// 128 hashes, and one second has room for about 256 edits.
const idStep = math.MaxUint64 / 128

var errTooManyEdits = fault.New(fault.RateLimited, "the message is updated too often; try again in a second")

// edit is the latest edit of a message.
type edit struct {
	ID        nostr.ID
	CreatedAt int64
}

var sqlLatestEdit = stmt.Query2[tenant.ID, nostr.ID, edit](`
SELECT e.id, e.created_at FROM (
    SELECT t.seq FROM ingest.event_tags t
    WHERE t.key + 0 = (SELECT ingest.index_key($1, 'e', ingest.tag_key($2))) AND nullif(t.kind, 9) = 40003
        AND t.community_id = $1
    ORDER BY t.ord DESC LIMIT 1) AS t
CROSS JOIN ingest.events_by_seq($1, t.seq) AS e`, stmt.Uses("event_tags_kind"))

// latestEdit returns the zero value for a message that was never edited.
func latestEdit(ctx context.Context, r txn.Reader, message nostr.ID) (edit, error) {
	last, err := sqlLatestEdit(r.Community, message).One(ctx, r.Conn)
	if err != nil && !errors.Is(err, pgx.ErrNoRows) {
		return last, fmt.Errorf("read the latest edit: %w", err)
	}
	return last, nil
}

// supersede makes ev the edit that clients show in place of last. Nothing may change ev afterward.
func supersede(ev *nostr.Event, last edit, now int64) error {
	ev.CreatedAt = max(nostr.NextMessageTime(last.CreatedAt, now), last.CreatedAt)
	if ev.CreatedAt < now+nostr.MaxMessageLead {
		return nil
	}
	ceiling := uint64(math.MaxUint64)
	if ev.CreatedAt == last.CreatedAt {
		ceiling = binary.BigEndian.Uint64(last.ID[:])
	}
	if ceiling < idStep {
		return errTooManyEdits
	}
	nonce := nostr.NonceTag()
	ev.Tags = append(slices.DeleteFunc(ev.Tags, func(tag nostr.Tag) bool { return tag.Key() == nonce.Key() }), nonce)
	for {
		id := ev.ComputeID()
		if start := binary.BigEndian.Uint64(id[:]); start < ceiling && start >= ceiling-idStep {
			return nil
		}
		nonce[1] = rand.Text()
	}
}
