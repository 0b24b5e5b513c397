package later

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/origin"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/nipsl"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/signer"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// retryDelay is how long a send waits after an error, in seconds, so that it does not hold up the others.
const retryDelay = 10

// outcome is the status and the reason in a kind 30361.
type outcome struct{ status, reason string }

var (
	sent   = outcome{status: "sent"}
	missed = outcome{status: "missed"}
	banned = outcome{"cancelled", "banned"} //nolint:misspell // NIP-SL spells it so
)

func failed(reason string) outcome { return outcome{"failed", reason} }

var notPermitted = failed("not_permitted")

// sqlDue skips archived communities, whose sends wait for their return.
var sqlDue = stmt.Query2[int64, int, address](`
SELECT s.community_id AS community, s.pubkey, s.d FROM ingest.scheduled_sends s
WHERE public.by_deadline(s.release_at) AND s.release_at <= $1
    AND EXISTS (SELECT FROM ingest.communities_by_id(s.community_id) AS c WHERE c.archived_at IS NULL)
ORDER BY s.release_at LIMIT $2`, stmt.Uses("scheduled_sends_due"), stmt.CrossesCommunities("scheduled_sends"),
	stmt.WallClock("a send is posted or missed, and either keeps its text"))

// send is a pending send.
type send struct {
	Generation, ChannelID, ReleaseAt int64
	Origin                           origin.Origin
	StoppedBy                        string
	// Body is the instruction. It is nil if that was erased.
	Body commitlog.JSON
}

// sqlSend takes a send for stopped if its session has gone in a way that has not stopped it.
var sqlSend = stmt.Query[address, send](`
SELECT s.generation, s.channel_id, s.origin, e.body,
    CASE WHEN workflow.is_revoked(@community, s.made_by) THEN 0 ELSE s.release_at END AS release_at,
    CASE WHEN s.release_at = 0 THEN s.stopped_by ELSE 'revoked' END AS stopped_by
FROM ingest.scheduled_sends s
LEFT JOIN ingest.addresses_by_key(@community, 30360, @pubkey, @d) AS a ON true
LEFT JOIN ingest.events_by_id(@community, a.id) AS e ON ` + access.Live("@community", "e", access.DatabaseTime) + `
WHERE s.community_id = @community AND s.pubkey = @pubkey AND s.d = @d`)

type delayArgs struct {
	address
	From, To int64
}

var sqlDelay = stmt.Exec[delayArgs](`
UPDATE ingest.scheduled_sends SET release_at = @to
WHERE community_id = @community AND pubkey = @pubkey AND d = @d AND nullif(release_at, 0) = @from`)

var sqlExpire = stmt.Exec3[tenant.ID, nostr.ID, int64](`
UPDATE ingest.events SET expires_at = $3 WHERE community_id = $1 AND id = $2`)

var (
	// errChanged means that the send is no longer as it was read. The next step sees it as it is.
	errChanged = errors.New("the scheduled message has changed")
	// errOtherChannel means that the channel was deleted, and another one has its ID.
	errOtherChannel = &txn.RejectedError{Verdict: policy.NotChannelMember}
)

// Release posts or ends up to limit sends that are due or stopped, and returns their number.
func (s *Store) Release(ctx context.Context, limit int) (int, error) {
	due, err := sqlDue(s.Signer.Now().Unix(), limit).All(ctx, s.Signer.DB.Pool)
	if err != nil {
		return 0, fmt.Errorf("find scheduled messages: %w", err)
	}
	var failures error
	for _, at := range due {
		err := s.release(tenant.With(ctx, at.Community), at)
		if !errors.Is(err, errChanged) && !errors.Is(err, pgx.ErrNoRows) && !errors.Is(err, txn.ErrNoCommunity) {
			failures = errors.Join(failures, err)
		}
	}
	return len(due), failures
}

// attempt is one try to post or end a send.
type attempt struct {
	address
	send

	// event is the instruction, or nil.
	event *nostr.Event
	// instruction is zero if the event is malformed, as an earlier release may have stored it.
	instruction nipsl.Instruction
}

func (s *Store) release(ctx context.Context, at address) (err error) {
	a := attempt{address: at}
	if a.send, err = sqlSend(at).One(ctx, s.Signer.DB.Pool); err != nil {
		return fmt.Errorf("read scheduled message: %w", err)
	}
	if a.Body != nil {
		if a.event, err = wire.DecodeEvent(a.Body, wire.Limits{}); err != nil {
			return fmt.Errorf("decode scheduled message: %w", err)
		}
		a.instruction, _ = nipsl.Parse(a.event)
	}
	now := s.Signer.Now().Unix()
	switch {
	case a.ReleaseAt == 0, a.event == nil:
		return s.end(ctx, a, failed(a.StoppedBy), nil)
	case now < a.instruction.NotBefore:
		return errChanged
	case now > a.instruction.NotBefore+nipsl.ReleaseWindow:
		return s.end(ctx, a, missed, nil)
	}
	err = s.post(ctx, a)
	if rejected, ok := errors.AsType[*txn.RejectedError](err); ok {
		return s.end(ctx, a, outcomeOf(rejected.Verdict), nil)
	}
	if err == nil || errors.Is(err, errChanged) || errors.Is(err, pgx.ErrNoRows) {
		return err
	}
	if fault.ReasonOf(err) == fault.RateLimited {
		err = nil
	}
	// This needs no lock, because it only changes when the send is tried.
	_, delayErr := sqlDelay(delayArgs{address: at, From: a.ReleaseAt, To: now + retryDelay}).Exec(ctx, s.Signer.DB.Pool)
	return errors.Join(err, delayErr)
}

// post commits the message like one that its author has sent now.
func (s *Store) post(ctx context.Context, a attempt) error {
	message, err := a.instruction.Message(a.event)
	if err != nil {
		return &txn.RejectedError{Verdict: policy.Invalid(err.Error())}
	}
	h, _ := message.Channel()
	text, err := s.Signer.Publish(ctx, signer.Write{
		Community: a.Community, Event: message, Signed: true, Origin: a.Origin, AnyAge: true,
		With: func(tx *txn.Tx, _ policy.Verdict) error {
			if tx.State.Channels[policy.ChannelKey{Community: a.Community, H: h}].ID != a.ChannelID {
				return errOtherChannel
			}
			return a.finish(ctx, tx, sent, message)
		},
	})
	if err == nil && text != "" { // it is a duplicate, so With has not run
		return s.end(ctx, a, sent, message)
	}
	return err
}

func outcomeOf(v policy.Verdict) outcome {
	switch {
	case v.Code == errcode.UserTimedOut:
		return failed("restricted")
	case v.Code == errcode.ChannelArchived:
		return failed("archived")
	case strings.HasPrefix(v.Message, "imeta "):
		return failed("attachment")
	case v.Code == errcode.Banned, v.Code == errcode.MembershipRequired, v.Code == errcode.ChannelMembershipRequired,
		v.Reason == fault.Restricted && v.Code != errcode.LimitReached && v.Code != errcode.KindNotAccepted:
		return notPermitted
	}
	return failed("rejected")
}

var sqlIsBanned = stmt.Query2[tenant.ID, nostr.PubKey, bool](`
SELECT ` + access.HasBan("$1", "$2") + ` OR ` + access.HasBan("$1", access.OwnerOf("$1", "$2")))

// end finishes a send in a transaction of its own.
func (s *Store) end(ctx context.Context, a attempt, o outcome, message *nostr.Event) error {
	_, err := s.Signer.DB.ModifyActive(ctx, a.Community, nostr.PubKey{}, func(tx *txn.Tx) error {
		if o == notPermitted {
			if isBanned, err := sqlIsBanned(a.Community, a.PubKey).One(ctx, tx.Conn); err != nil {
				return fmt.Errorf("check ban: %w", err)
			} else if isBanned {
				return a.finish(ctx, tx, banned, nil)
			}
		}
		return a.finish(ctx, tx, o, message)
	})
	return err
}

// finish ends the send, unless it has changed, and tells its author. message is nil unless it was sent.
func (a attempt) finish(ctx context.Context, tx *txn.Tx, o outcome, message *nostr.Event) error {
	current, err := sqlSend(a.address).One(ctx, tx.Conn)
	switch {
	case err != nil:
		return fmt.Errorf("read scheduled message: %w", err)
	case current.Generation != a.Generation, current.ReleaseAt == 0 && a.ReleaseAt != 0:
		return errChanged
	case a.event == nil:
	case o == sent, o == banned:
		tx.Erase(a.event)
	default:
		if err := tx.Run(ctx, "keep text", sqlExpire(a.Community, a.event.ID, tx.Now+nipsl.TextRetention)); err != nil {
			return err
		}
	}
	if in := a.instruction; in.ID != "" && !in.Cancel {
		tags := nostr.Tags{
			{"d", statusAddress(a.PubKey, in.ID)},
			{"p", a.PubKey.String()},
			{"status", o.status},
			{"generation", strconv.FormatInt(in.Generation, 10)},
			{"expiration", strconv.FormatInt(tx.Now+nipsl.StatusRetention, 10)},
		}
		if o.reason != "" {
			tags = append(tags, nostr.Tag{"reason", o.reason})
		}
		if message != nil {
			tags = append(tags, nostr.Tag{"e", message.ID.String()})
		}
		tx.Emit(txn.Draft{Kind: nostr.KindSendLaterStatus, Tags: tags, Once: true})
	}
	return end(ctx, tx, a.address, nipsl.MaxPending)
}
