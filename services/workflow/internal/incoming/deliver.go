package incoming

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"time"
	"uuid"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/origin"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/nostr/mention"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/workflow/internal/payload"
)

const (
	// reservationWindow is the minimum time for which a failed attempt is remembered.
	reservationWindow = 15 * time.Minute
	// threadWindow is the idle time after which a subject gets a new thread.
	threadWindow = 7 * 24 * time.Hour
	// publishTimeout limits how long a webhook stays locked.
	publishTimeout = 5 * time.Second
)

// sqlLockHook serializes a webhook's messages, and makes its deletion wait for them. The row lock must allow
// updates: ingest suspends a webhook under the community lock, for which the holder's message may be waiting.
var sqlLockHook = stmt.Query1[uuid.UUID, bool](`
SELECT true FROM workflow.webhooks w, pg_advisory_xact_lock(hashtext('workflow.webhook'), hashtext($1::uuid::text))
WHERE w.id = $1 FOR KEY SHARE OF w`, stmt.CrossesCommunities("webhooks"))

type reserveArgs struct {
	ID       uuid.UUID
	Key      []byte
	Now      int64
	MaxLead  int
	Window   time.Duration
	Mentions nostr.Tags
}

// sqlReserve keeps a delivery that is still remembered.
var sqlReserve = stmt.Exec[reserveArgs](`
WITH reserved AS (
    INSERT INTO workflow.webhook_deliveries AS d (webhook, key, nonce, event_time, expires_at, mentions)
    SELECT id, @key, gen_random_uuid(), least(greatest(last_event_time + 1, @now::bigint),
        @now::bigint + @max_lead::bigint),
        now() + @window::interval, @mentions::jsonb
    FROM workflow.webhooks WHERE id = @id
    ON CONFLICT (webhook, key) DO UPDATE
    SET nonce = excluded.nonce, event_time = excluded.event_time, posted = false, expires_at = excluded.expires_at,
        mentions = excluded.mentions
    WHERE d.expires_at < now()
    RETURNING event_time
)
UPDATE workflow.webhooks SET last_event_time = event_time FROM reserved WHERE id = @id`,
	stmt.WallClock("at worst, a retry posts twice"), stmt.CrossesCommunities("webhooks"))

type readDeliveryArgs struct {
	Webhook  uuid.UUID
	Key      []byte
	Thread   []byte
	Resolved bool
}

// A resolved thread takes only further resolutions (@resolved).
var sqlReadDelivery = stmt.Query[readDeliveryArgs, reservation](`
SELECT d.nonce, d.event_time, d.posted, d.mentions, (
    SELECT root FROM workflow.live_webhook_threads WHERE webhook = @webhook AND key = @thread
        AND (NOT resolved OR @resolved)) AS root
FROM workflow.webhook_deliveries d WHERE d.webhook = @webhook AND d.key = @key`,
	stmt.CrossesCommunities("webhooks"))

var sqlFinish = stmt.Exec3[uuid.UUID, []byte, time.Duration](`
WITH finished AS (
    UPDATE workflow.webhook_deliveries SET posted = true, expires_at = now() + $3::interval
    WHERE webhook = $1 AND key = $2
)
UPDATE workflow.webhooks SET last_posted_at = now() WHERE id = $1`, stmt.CrossesCommunities("webhooks"))

type saveThreadArgs struct {
	ID           uuid.UUID
	Thread       []byte
	Root         []byte
	Resolved     bool
	ThreadWindow time.Duration
}

var sqlSaveThread = stmt.Exec[saveThreadArgs](`
INSERT INTO workflow.webhook_threads (webhook, key, root, resolved, expires_at)
VALUES (@id, @thread, @root, @resolved, now() + @thread_window::interval)
ON CONFLICT (webhook, key) DO UPDATE
SET root = excluded.root, resolved = excluded.resolved, expires_at = excluded.expires_at`)

// delivery is an accepted request.
type delivery struct {
	hook    *hook
	message payload.Message
	origin  origin.Origin
	// agentReply is the calling run's Trigger.AgentReply, if a workflow sent the request.
	agentReply string
	// key is shared by the request's retries, which are recognized for window after it is posted. With
	// a window of 0, every request that succeeds posts a message.
	key    []byte
	window time.Duration
	// mentions holds the tags for the message's mentions. A retry uses those of its reservation instead.
	mentions nostr.Tags
	// problems says what the message has lost.
	problems []string
}

// reservation is a row of sqlReadDelivery.
type reservation struct {
	Nonce     uuid.UUID
	EventTime int64
	Posted    bool
	Mentions  nostr.Tags
	// Root is the thread to reply in, or nil.
	Root []byte
}

// deliver publishes a message once, and reports whether this call did so.
func (s *Service) deliver(ctx context.Context, d *delivery) (posted bool, err error) {
	posted, err = s.attempt(ctx, d)
	if posted || err != nil || d.window > 0 {
		return posted, err
	}
	// A concurrent request with the same body has used the reservation for its own message.
	d.key = hashOf("unique", uuid.New().String())
	return s.attempt(ctx, d)
}

// attempt publishes a message unless its reservation is already used.
//
// Ingest commits the event separately from this service's record of it. The first transaction
// therefore fixes everything that the event's ID depends on. If the second one fails after the event
// is stored, the retry publishes the same event, and ingest discards it.
func (s *Service) attempt(ctx context.Context, d *delivery) (posted bool, err error) {
	err = s.withLock(ctx, d.hook, func(tx pgx.Tx) error {
		args := reserveArgs{
			ID: d.hook.ID, Key: d.key, Now: time.Now().Unix(), MaxLead: nostr.MaxMessageLead,
			Window: max(d.window, reservationWindow), Mentions: d.mentions,
		}
		_, err := sqlReserve(args).Exec(ctx, tx)
		return err
	})
	if err != nil {
		return false, fmt.Errorf("reserve delivery: %w", err)
	}
	err = s.withLock(ctx, d.hook, func(tx pgx.Tx) (err error) {
		posted, err = s.post(ctx, tx, d)
		return err
	})
	return posted, err
}

// withLock calls fn in a transaction that has locked the webhook.
func (s *Service) withLock(ctx context.Context, h *hook, fn func(pgx.Tx) error) error {
	return postgres.InTx(ctx, s.db, pgx.TxOptions{}, func(tx pgx.Tx) error {
		if _, err := sqlLockHook(h.ID).One(ctx, tx); errors.Is(err, pgx.ErrNoRows) {
			return errUnknown
		} else if err != nil {
			return err
		}
		return fn(tx)
	})
}

func (s *Service) post(ctx context.Context, tx pgx.Tx, d *delivery) (posted bool, err error) {
	thread := hashOf(d.message.Thread)
	args := readDeliveryArgs{Webhook: d.hook.ID, Key: d.key, Thread: thread, Resolved: d.message.Resolved}
	r, err := sqlReadDelivery(args).One(ctx, tx)
	if err != nil || r.Posted {
		return false, err
	}
	id, err := s.publish(ctx, d, r)
	if r.Root != nil && fault.ReasonOf(err) == fault.Invalid { // the root was deleted just now
		r.Root = nil
		id, err = s.publish(ctx, d, r)
	}
	if err != nil {
		return false, err
	}
	if r.Root != nil && r.Mentions.Count(mention.EveryoneTag) > 0 {
		d.problems = append(d.problems, problemInThread)
	}
	var b pgx.Batch
	sqlFinish(d.hook.ID, d.key, d.window).Queue(&b)
	if r.Root == nil {
		r.Root = id
	}
	if d.message.Thread != "" {
		sqlSaveThread(saveThreadArgs{
			ID: d.hook.ID, Thread: thread, Root: r.Root, Resolved: d.message.Resolved, ThreadWindow: threadWindow,
		}).Queue(&b)
	}
	record := auditRecord(d.hook.Community, audit.WebhookPosted, d.hook.ID, d.hook.Channel, nil)
	record.Details = map[string]string{"format": string(d.message.Format), "message": hex.EncodeToString(id)}
	if err := commitlog.QueueAudit(&b, record); err != nil {
		return false, err
	}
	return true, tx.SendBatch(ctx, &b).Close()
}

// publish returns the ID of the stored message.
func (s *Service) publish(ctx context.Context, d *delivery, r reservation) ([]byte, error) {
	tags := nostr.Tags{
		{"h", d.hook.Channel},
		{kind.WebhookTag, d.hook.Name, d.hook.ID.String(), r.Nonce.String(), hex.EncodeToString(d.hook.Creator)},
	}
	if r.Root != nil {
		tags = append(tags, nostr.ReplyTag(hex.EncodeToString(r.Root)))
	}
	if d.agentReply != "" {
		tags = append(tags, nostr.Tag{kind.AgentReplyTag, d.agentReply})
	}
	draft := &ingestv1.RelayDraft{
		Kind: uint32(nostr.KindChat), CreatedAt: r.EventTime, Content: d.message.Text, OnBehalfOf: d.hook.Creator,
		Origin: string(d.origin),
	}
	for _, tag := range slices.Concat(tags, r.Mentions) {
		draft.Tags = append(draft.Tags, &ingestv1.OverlayTag{Values: tag})
	}
	ctx, cancel := context.WithTimeout(ctx, publishTimeout)
	defer cancel()
	resp, err := s.relay.PublishAsRelay(ctx,
		&ingestv1.PublishAsRelayRequest{Community: int64(d.hook.Community), Drafts: []*ingestv1.RelayDraft{draft}})
	if err != nil {
		return nil, fmt.Errorf("publish message: %w", cmp.Or(ctx.Err(), err))
	}
	result := resp.GetResults()[0]
	switch reason := result.GetReason(); {
	case fault.Retryable(reason):
		return nil, fmt.Errorf("publish message: %s", result.GetMessage()) // 503, which senders retry
	case !fault.Succeeded(reason):
		return nil, fault.New(reason, "the message was rejected: "+result.GetMessage())
	}
	return result.GetId(), nil
}
