package events

import (
	"cmp"
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/origin"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// sqlBegunAt returns the transaction's start time in Unix microseconds.
var sqlBegunAt = stmt.Query0[int64](`SELECT (extract(epoch FROM now()) * 1000000)::bigint`)

// Transact runs fn in a transaction. It commits fn's writes together with the effects queued on the
// Tx, and then publishes them. fn must call Tx.Enter before it reads or changes a community, and can
// be called again after a conflict.
func (s *Store) Transact(ctx context.Context, fn func(*txn.Tx) error) error {
	return s.transact(ctx, func(_ *transaction, tx *txn.Tx) error { return fn(tx) })
}

func (s *Store) transact(ctx context.Context, fn func(*transaction, *txn.Tx) error) error {
	var t *transaction
	err := s.withSlot(ctx, func(conn *pgx.Conn) error {
		t = s.newTransaction(nil)
		b := &pgx.Batch{}
		txn.Begin().Queue(b)
		sqlBegunAt().QueueScan(b, &t.begunAt)
		if err := conn.SendBatch(ctx, b).Close(); err != nil {
			return fmt.Errorf("begin: %w", err)
		}
		tx := t.newTx(conn)
		tx.Origin = origin.From(ctx)
		if err := fn(t, tx); err != nil {
			return err
		}
		s.cache.Forget(tx.Community)
		if err := t.applyEffects(ctx, tx, "", policy.MaxEmitBytes); err != nil {
			return err
		}
		if err := t.reserve(ctx, conn); err != nil {
			return err
		}
		return t.write(ctx, conn)
	})
	if err == nil {
		t.announce(ctx)
	}
	return err
}

// Modify runs fn on behalf of actor, holding the community lock. It returns the community's resulting
// ACL version. If ctx has a request that actor made with a credential, that must not have ended. See Transact.
func (s *Store) Modify(
	ctx context.Context, community tenant.ID, actor nostr.PubKey, fn func(*txn.Tx) error,
) (uint64, error) {
	slot, err := s.modifying.Acquire(ctx, limit.QuotaOwner{Community: community}, 1)
	if err != nil {
		return 0, fmt.Errorf("modify community: %w", err)
	}
	defer slot.Release()
	var version uint64
	err = s.Transact(ctx, func(tx *txn.Tx) error {
		tx.Actor = actor
		if err := tx.Enter(ctx, community); err != nil {
			return err
		}
		if err := checkCredential(ctx, tx); err != nil {
			return err
		}
		err := fn(tx)
		version = tx.CommunityState().ACLVersion
		return err
	})
	if err != nil {
		return 0, fmt.Errorf("modify community: %w", err)
	}
	return version, nil
}

var sqlIsUsable = stmt.Query2[tenant.ID, string, bool](`
SELECT EXISTS (SELECT FROM ingest.usable_credentials WHERE community_id = $1 AND id = $2)`)

// checkCredential repeats the gateway's check under the community lock, which a revocation also takes. A request can
// wait for its body or for a slot, and what it made just after a revocation would otherwise survive.
func checkCredential(ctx context.Context, tx *txn.Tx) error {
	c := httpapi.CallerFrom(ctx)
	id := cmp.Or(c.Credential, c.Session)
	if id == "" || c.PubKey != tx.Actor {
		return nil
	}
	usable, err := sqlIsUsable(c.Community, id).One(ctx, tx.Conn)
	if err == nil && !usable {
		return httpapi.ErrCredentialEnded
	}
	return err
}

// ModifyActive is like Modify but returns txn.ErrNoCommunity for an archived community. Use it for
// requests from the community's users.
func (s *Store) ModifyActive(
	ctx context.Context, community tenant.ID, actor nostr.PubKey, fn func(*txn.Tx) error,
) (uint64, error) {
	return s.Modify(ctx, community, actor, func(tx *txn.Tx) error {
		if tx.CommunityState().Archived {
			return txn.ErrNoCommunity
		}
		return fn(tx)
	})
}

// Precheck runs fn without locks, so that an RPC can reject unauthorized callers before it calls
// Modify.
func (s *Store) Precheck(
	ctx context.Context, community tenant.ID, actor nostr.PubKey, fn func(txn.Reader) error,
) error {
	return s.withSlot(ctx, func(conn *pgx.Conn) error {
		return fn(txn.Reader{Conn: conn, Community: community, Actor: actor})
	})
}

// withSlot calls Retry within the pool's share for non-batch work. Communities wait in a fair
// queue. The background jobs, which have no community in ctx, count as one more community.
func (s *Store) withSlot(ctx context.Context, fn func(*pgx.Conn) error) error {
	community, _ := tenant.From(ctx)
	slot, err := s.slots.Acquire(ctx, limit.QuotaOwner{Community: community}, 1)
	if err != nil {
		return fmt.Errorf("wait for a connection slot: %w", err)
	}
	defer slot.Release()
	return s.Retry(ctx, fn)
}

func (t *transaction) newTx(conn *pgx.Conn) *txn.Tx {
	return &txn.Tx{
		Reader: txn.Reader{Conn: conn},
		Key:    t.cfg.Key, Now: t.begunAt / 1e6, State: &t.state,
	}
}

// applyEffects adds tx's effects to the transaction. budget is the number of bytes reserved for the
// events that tx emits.
func (t *transaction) applyEffects(ctx context.Context, tx *txn.Tx, traceparent string, budget int) error {
	if len(tx.Effects.RevokedAgents) > 0 {
		if err := t.cfg.Commands.RevokeAgents(ctx, tx); err != nil {
			return err
		}
	}
	if err := t.cfg.Commands.AccessChanged(ctx, tx); err != nil {
		return err
	}
	changes, err := tx.NamedChanges(ctx)
	if err != nil {
		return err
	}
	if len(changes) > 0 {
		if t.changes == nil {
			t.changes = map[tenant.ID][]*busv1.AccessChange{}
		}
		t.changes[tx.Community] = append(t.changes[tx.Community], changes...)
	}
	t.rosters = append(t.rosters, tx.Effects.Rosters...)
	t.committed = append(t.committed, tx.Effects.Committed...)
	t.records = append(t.records, tx.Effects.Audit...)
	t.revocations = append(t.revocations, tx.Effects.Revocations...)
	if err := t.applyHiding(ctx, tx); err != nil {
		return err
	}
	for _, ev := range tx.Effects.Erased {
		list := []storedEvent{newStoredEvent(tx.Community, ev)}
		if err := t.detachReplies(ctx, tx.Conn, list, 1); err != nil {
			return err
		}
		b := &pgx.Batch{}
		queueErase(b, list, true)
		queuePinsDue(b, list...)
		if err := tx.Conn.SendBatch(ctx, b).Close(); err != nil {
			return fmt.Errorf("erase event: %w", err)
		}
	}
	return t.sign(ctx, tx, traceparent, budget)
}

// announce passes on the rosters, log batches and revocations. It must be called only after the commit.
func (t *transaction) announce(ctx context.Context) {
	for _, fn := range t.committed {
		fn()
	}
	if t.cfg.OnRoster != nil {
		for _, roster := range t.rosters {
			t.cfg.OnRoster(ctx, roster)
		}
	}
	if t.cfg.Publish != nil && len(t.published) > 0 {
		t.cfg.Publish(ctx, t.published)
	}
	if t.cfg.OnRevoke == nil {
		return
	}
	for _, r := range t.revocations {
		r.ACLVersion = t.state.Communities[r.Community].ACLVersion
		t.cfg.OnRevoke(ctx, r)
	}
}
