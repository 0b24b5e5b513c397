package events

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/journal"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

type insertEntryArgs struct {
	Community tenant.ID
	FromEnd   int64
	EntryType string
	ChannelID int64
	DueAt     int64
	Kind      int32
	CreatedAt int64
	ID        nostr.ID
	PubKey    nostr.PubKey
	Body      []byte
}

// sqlInsertEntry adds an entry at the position that is @from_end before the end of its log, which this
// transaction has just appended to.
var sqlInsertEntry = stmt.Exec[insertEntryArgs](`
INSERT INTO commitlog.entries
    (community_id, seq, committed_at, type, channel_id, due_at, kind, created_at, id, pubkey, body)
SELECT community_id, seq - @from_end, clock_timestamp(), @entry_type, nullif(@channel_id::bigint, 0),
    nullif(@due_at::bigint, 0), @kind, @created_at, @id, @pubkey, @body
FROM commitlog.heads WHERE community_id = @community`)

// Published holds what a transaction added to the log of each community. The batch is nil if it added
// only audit records, and has no range if it added only those and changes of access.
type Published map[tenant.ID]*busv1.LogBatch

// write appends the accepted entries to the log and commits.
func (t *transaction) write(ctx context.Context, conn *pgx.Conn) error {
	if err := t.unhide(ctx, conn); err != nil {
		return err
	}
	if err := t.detachDeletedReplies(ctx, conn, t.accepted()); err != nil {
		return err
	}
	b := &pgx.Batch{}
	var stored []*entry
	for _, e := range t.accepted() {
		t.queueEffects(b, e)
		if e.IsStored() && !e.withheld {
			stored = append(stored, e)
		}
	}
	queueAddresses(b, stored)
	queueAttachments(b, stored, &t.state)
	t.queueReminders(b, stored)
	if t.imported {
		t.threads = nil // summaries are only for live subscribers
		t.auditImport(stored)
	}
	t.addToThreads(stored)
	summaries, err := t.summaries()
	if err != nil {
		return err
	}
	unstored := slices.Concat(summaries, t.due, t.notices)
	a := t.queueAppend(b, stored, unstored, nil)
	queueInsertReplies(b, stored)
	if t.imported {
		t.raiseImported(b, stored)
	}
	if err := t.queueRecords(b, stored); err != nil {
		return err
	}
	txn.Commit().Queue(b)
	if err := conn.SendBatch(ctx, b).Close(); err != nil {
		return fmt.Errorf("write events: %w", err)
	}
	if slices.ContainsFunc(a.Logs, func(l *commitlog.Log) bool { return !l.Appended }) {
		return errors.New("write events: the transaction did not hold the community lock")
	}
	t.collect(a, slices.Concat(stored, unstored))
	return nil
}

// queueEffects applies what an accepted entry changes besides the log.
func (t *transaction) queueEffects(b *pgx.Batch, e *entry) {
	if e.Command != nil || e.Deletion != nil || e.Vanish != nil {
		txn.QueueLock(b, e.Community)
		t.cache.Forget(e.Community)
	}
	switch {
	case !e.IsStored():
		queueRecordCommand(b, e)
	case e.Deletion != nil:
		queueErase(b, slices.DeleteFunc(slices.Clone(e.erase), func(st storedEvent) bool { return st.hidden }), true)
		queueTombstones(b, e)
		queuePinsDue(b, e.erase...)
		t.auditDeletion(e)
	case e.Vanish != nil:
		t.raiseHistory(b, causeErased, e.erase...)
		queueErase(b, e.erase, true)
		vanishRequest{e.Community, e.Event.PubKey, e.Event.CreatedAt}.queueRecord(b, e.Event.ID)
		t.audit(e, audit.UserVanished, audit.User(e.Event.PubKey))
		commitlog.Journal(e.Community, journal.Act{
			Kind: journal.Vanish, Target: e.Event.PubKey.String(), Value: strconv.FormatInt(e.Event.CreatedAt, 10),
		}).Queue(b)
	}
}

// audit records an action requested by e.
func (t *transaction) audit(e *entry, action audit.Action, object audit.Object) {
	record := audit.NewRecord(e.Community, e.Event.PubKey, e.Event, action, object)
	t.records = append(t.records, commitlog.Attribute(record, e.Origin))
}

// queueRecords queues the audit records, purges and reports' targets. They refer to the end of the log, so
// they come after the append.
func (t *transaction) queueRecords(b *pgx.Batch, stored []*entry) error {
	for _, e := range stored {
		if e.Vanish != nil {
			commitlog.Purge{Community: e.Community, PubKey: &e.Event.PubKey, Until: e.Event.CreatedAt}.Queue(b)
		}
		if e.Event.Kind == nostr.KindReport {
			t.queueReported(b, e)
		}
	}
	if len(stored) == 0 { // the transaction may be a retry that found nothing to change
		sqlBarrier().Queue(b)
	}
	return commitlog.QueueAudit(b, t.records...)
}

// queueAppend appends events to their logs, followed by the summaries, due reminders and notices in unstored.
// It sets each entry's seq, relative to the start of the append.
func (t *transaction) queueAppend(b *pgx.Batch, stored, unstored []*entry, cached *commitlog.Cached) *commitlog.Append {
	a := &commitlog.Append{Imported: t.imported, Cached: cached}
	logs := map[tenant.ID]*commitlog.Log{}
	for i, e := range slices.Concat(stored, unstored) {
		l := logs[e.Community]
		if l == nil {
			community := t.state.Communities[e.Community]
			l = &commitlog.Log{Community: e.Community, Salt: community.Salt, Version: community.Version}
			logs[e.Community] = l
			a.Logs = append(a.Logs, l)
		}
		if i < len(stored) {
			l.Events = append(l.Events, commitlog.Event{
				Event: e.Event, JSON: e.Raw, ChannelID: e.channel.ID, ExpiresAt: e.ExpiresAt,
				InThread: e.Reply != nil && e.Reply.InThread(), Traceparent: e.Traceparent, Origin: e.Origin,
				Readers: e.readers,
			})
		} else {
			l.Reserved++
		}
		e.seq = int64(len(l.Events) + l.Reserved)
	}
	if len(a.Logs) > 0 {
		a.Queue(b)
	}
	for _, e := range unstored {
		entryType := "reminder"
		var body []byte
		if e.dueAt == 0 {
			entryType = "summary"
			body = commitlog.Pack(e.Raw)
		}
		if e.Event.Kind == nostr.KindHistoryChanged {
			entryType = "notice"
		}
		l := logs[e.Community]
		sqlInsertEntry(insertEntryArgs{
			Community: e.Community, FromEnd: int64(len(l.Events)+l.Reserved) - e.seq, EntryType: entryType,
			ChannelID: e.channel.ID, DueAt: e.dueAt, Kind: int32(e.Event.Kind), CreatedAt: e.Event.CreatedAt,
			ID: e.Event.ID, PubKey: e.Event.PubKey, Body: body,
		}).Queue(b)
	}
	return a
}

// collect sets t.published from a committed append and its entries, in order, and charges their budgets.
func (t *transaction) collect(a *commitlog.Append, entries []*entry) {
	t.published = Published{}
	for _, r := range t.records {
		t.published[tenant.ID(r.GetCommunity())] = nil
	}
	for _, l := range a.Logs {
		if l.Appended {
			t.published[l.Community] = &busv1.LogBatch{After: l.After.Proto(), Upto: l.Upto.Proto()}
		}
	}
	now := time.Now()
	for _, e := range entries {
		batch := t.published[e.Community]
		if batch == nil || t.imported {
			continue
		}
		t.spend(e, now)
		header := NewHeader(e.ValidatedEvent, &t.state, e.channel)
		header.Seq = batch.GetAfter().GetSeq() + e.seq
		header.AuthorizedAt = a.Time
		header.CommittedAt = a.Time
		header.DueAt = e.dueAt
		header.Readers = e.readers
		batch.Envelopes = append(batch.Envelopes, &commonv1.Envelope{Header: header, Raw: e.Raw})
	}
	for community, changes := range t.changes {
		for _, c := range changes {
			c.Epoch = t.state.Epoch
		}
		if t.published[community] == nil {
			t.published[community] = &busv1.LogBatch{}
		}
		t.published[community].AccessChanges = changes
	}
}

// NewHeader returns the envelope header for ve, which st authorized in the given channel. It has no
// position in the log.
func NewHeader(ve *policy.ValidatedEvent, st *policy.State, channel policy.Channel) *commonv1.Header {
	return &commonv1.Header{
		Id:                  ve.Event.ID[:],
		Pubkey:              ve.Event.PubKey[:],
		CreatedAt:           ve.Event.CreatedAt,
		Kind:                uint32(ve.Event.Kind),
		Community:           int64(ve.Community),
		Channel:             ve.Channel,
		ChannelId:           channel.ID,
		CommunityAclVersion: st.Communities[ve.Community].ACLVersion,
		ChannelAclVersion:   channel.ACLVersion,
		SystemChannel:       channel.System,
		Epoch:               st.Epoch,
		AuthorizedAt:        st.ReadAt,
		Traceparent:         ve.Traceparent,
	}
}
