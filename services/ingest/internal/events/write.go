package events

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/commitlog"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/placement"
	"github.com/apiary-relay/apiary/pkg/postgres"
	"github.com/apiary-relay/apiary/pkg/tenant"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/audit"
	"github.com/apiary-relay/apiary/services/ingest/internal/outbox"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

const (
	sqlInsertEvents = `
INSERT INTO ingest.events (community_id, id, pubkey, kind, created_at, channel_id, expires_at, raw, in_thread)
SELECT community_id, id, pubkey, kind, created_at, nullif(channel_id, 0), nullif(expires_at, 0), raw, in_thread
FROM unnest($1::bigint[], $2::bytea[], $3::bytea[], $4::integer[], $5::bigint[], $6::bigint[], $7::bigint[],
    $8::bytea[], $9::boolean[])
    AS q (community_id, id, pubkey, kind, created_at, channel_id, expires_at, raw, in_thread)`

	sqlInsertTags = `
INSERT INTO ingest.event_tags (community_id, name, value, created_at, id, kind)
SELECT * FROM unnest($1::bigint[], $2::text[], $3::bytea[], $4::bigint[], $5::bytea[], $6::integer[])`

	// Updates rows that sqlLockAddresses has locked. Index: addresses_pkey.
	sqlMoveAddresses = `
UPDATE ingest.addresses a SET created_at = q.created_at, id = q.id
FROM unnest($1::bigint[], $2::integer[], $3::bytea[], $4::bytea[], $5::bigint[], $6::bytea[])
    AS q (community_id, kind, pubkey, d, created_at, id)
WHERE a.community_id = q.community_id AND a.kind = q.kind AND a.pubkey = q.pubkey AND a.d = q.d`
)

// write stores the accepted entries, appends to the commit log and commits.
func (t *transaction) write(ctx context.Context, conn *pgx.Conn) error {
	if err := t.detachDeletedReplies(ctx, conn, t.accepted()); err != nil {
		return err
	}
	b := &pgx.Batch{}
	var accepted []*entry
	for _, e := range t.accepted() {
		if e.Deletion != nil {
			queueErase(b, e.erase, true)
			queueTombstones(b, e)
			t.auditDeletion(e)
			if e.Import != nil {
				e.withholdImported()
			} else {
				e.withheld = e.withheld || e.bypassesRestriction(&t.state)
			}
		}
		if !e.IsStored() {
			queueRecordCommand(b, e)
		} else if !e.withheld {
			accepted = append(accepted, e)
		}
	}
	queueReleaseIDs(b, t.entries)
	t.queueWinners(b, accepted)
	for _, e := range accepted {
		if e.Vanish != nil {
			queueErase(b, e.erase, true)
			b.Queue(sqlDeleteAPITokens, e.Community, e.Event.PubKey[:])
			b.Queue(sqlInsertVanished, e.Community, e.Event.PubKey[:], e.Event.CreatedAt, e.Event.ID[:])
			commitlog.Purge{Community: tenant.ID(e.Community), PubKey: &e.Event.PubKey, Until: e.Event.CreatedAt}.Queue(b)
			t.audit(e, audit.UserVanished, audit.User(e.Event.PubKey))
		}
	}
	if len(accepted) > 0 {
		queueEvents(b, accepted)
		queueAttachments(b, accepted, &t.state)
		t.queueReminders(b, accepted)
	}
	row, err := t.queueLog(b, accepted)
	if err != nil {
		return err
	}
	if row == nil { // the transaction may be a retry that found nothing to change
		b.Queue(postgres.ReplicationBarrier)
	}
	b.Queue(txn.Commit)
	if err := conn.SendBatch(ctx, b).Close(); err != nil {
		return fmt.Errorf("write events: %w", err)
	}
	t.row = row
	return nil
}

// audit records an action requested by e.
func (t *transaction) audit(e *entry, action audit.Action, object audit.Object) {
	t.log.AddAudit(audit.NewRecord(e.Community, e.Event.PubKey, e.Event, action, object))
}

// queueLog appends the stored events, thread summaries, due reminders and audit records to the
// commit log. The row is filled in when b is sent. It is nil if there is nothing to publish.
func (t *transaction) queueLog(b *pgx.Batch, accepted []*entry) (*outbox.Row, error) {
	if t.log.Imported {
		t.threads = nil // summaries are only for live subscribers
		t.auditImport(accepted)
	}
	summaries, err := t.summaries()
	if err != nil {
		return nil, err
	}
	for _, e := range slices.Concat(accepted, summaries, t.due) {
		t.addEnvelope(e)
	}
	row, err := t.log.Queue(b, t.cfg.MaxMessageBytes())
	if errors.Is(err, outbox.ErrTooLarge) {
		return nil, &txn.RejectedError{Verdict: policy.EmitTooLarge}
	}
	return row, err
}

// queueWinners points addresses at their new versions, erases the old versions, and inserts the IDs
// that reserve skipped.
func (t *transaction) queueWinners(b *pgx.Batch, accepted []*entry) {
	if len(t.winners) > 0 {
		a := newAddressColumns(len(t.winners))
		created := make([]int64, len(t.winners))
		ids := make([][]byte, len(t.winners))
		var old []storedEvent
		for i, e := range t.winners { // sorted by address
			a.add(addressOf(e.Community, e.Event))
			created[i] = e.Event.CreatedAt
			ids[i] = e.Event.ID[:]
			old = append(old, e.erase...)
		}
		b.Queue(sqlMoveAddresses, a.communities, a.kinds, a.pubkeys, a.ds, created, ids)
		queueErase(b, old, false)
	}
	var addressed []*entry
	for _, e := range accepted {
		if _, ok := e.Addressed(); ok {
			addressed = append(addressed, e)
		}
	}
	if len(addressed) > 0 {
		slices.SortFunc(addressed, compareIDs)
		b.Queue(sqlReserveIDs, idColumns(addressed)...)
	}
}

// queueReleaseIDs deletes the reserved IDs of events that will not be stored: rejected or withheld
// deletions and repeated reactions.
func queueReleaseIDs(b *pgx.Batch, entries []*entry) {
	var communities []int64
	var ids [][]byte
	for _, e := range entries {
		if e.reserved && (e.withheld || !e.verdict.Accepted()) {
			communities = append(communities, e.Community)
			ids = append(ids, e.Event.ID[:])
		}
	}
	if len(ids) > 0 {
		b.Queue(sqlEraseIDs, communities, ids)
	}
}

func queueEvents(b *pgx.Batch, entries []*entry) {
	n := len(entries)
	communities := make([]int64, n)
	created := make([]int64, n)
	channels := make([]int64, n)
	expires := make([]int64, n)
	ids := make([][]byte, n)
	pubkeys := make([][]byte, n)
	raws := make([][]byte, n)
	kinds := make([]int32, n)
	inThread := make([]bool, n)
	tags := newTagColumns(4 * n)
	for i, e := range entries {
		communities[i] = e.Community
		created[i] = e.Event.CreatedAt
		channels[i] = e.channel.ID
		expires[i] = e.ExpiresAt
		ids[i] = e.Event.ID[:]
		pubkeys[i] = e.Event.PubKey[:]
		raws[i] = e.Raw
		kinds[i] = int32(e.Event.Kind)
		inThread[i] = e.Reply != nil && e.Reply.InThread()
		tags.addEvent(e.Community, e.Event)
	}
	b.Queue(sqlInsertEvents, communities, ids, pubkeys, kinds, created, channels, expires, raws, inThread)
	if len(tags.names) > 0 {
		b.Queue(sqlInsertTags, tags.communities, tags.names, tags.values, tags.created, tags.ids, tags.kinds)
	}
}

// addEnvelope adds e to its partition's message. Channel state events are also delivered on the
// global topic, so they go to that partition too.
func (t *transaction) addEnvelope(e *entry) {
	header := NewHeader(e.Candidate, t.cfg.Partitions)
	header.HistoryId = t.state.History
	header.CommunityAclVersion = t.state.Communities[e.Community].ACLVersion
	header.ChannelAclVersion = e.channel.ACLVersion
	header.CommitXid = t.xid
	header.DatabaseId = t.database
	header.BegunAt = t.begunAt
	header.AuthorizedAt = t.authorizedAt
	header.DueAt = e.dueAt
	envelope := &commonv1.Envelope{Header: header, Raw: e.Raw}
	t.log.AddEnvelope(header.GetPartition(), envelope)
	if kind.Of(e.Event.Kind).Scope != kind.State {
		return
	}
	if global := placement.Partition(e.Community, "", t.cfg.Partitions); global != header.GetPartition() {
		t.log.AddEnvelope(global, envelope)
	}
}

// NewHeader returns the envelope header for c, without ACL versions or transaction fields.
func NewHeader(c *policy.Candidate, partitions uint32) *commonv1.Header {
	return &commonv1.Header{
		Id:          c.Event.ID[:],
		Pubkey:      c.Event.PubKey[:],
		CreatedAt:   c.Event.CreatedAt,
		Kind:        uint32(c.Event.Kind),
		Community:   c.Community,
		Channel:     c.Channel,
		Partition:   placement.Partition(c.Community, c.Channel, partitions),
		Traceparent: c.Traceparent,
	}
}
