// Package later posts messages at the time that their authors have chosen (NIP-SL, package nipsl).
//
// A send is pending exactly while it has a row in ingest.scheduled_sends. Every change of a row holds the community
// lock, and the transaction that stores the message also deletes the row. So a message is posted at most once, and
// never after its cancellation was acknowledged, whichever replica stops.
package later

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/auth"
	"github.com/apiary-relay/apiary/pkg/model/journal"
	"github.com/apiary-relay/apiary/pkg/model/origin"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/nipsl"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/signer"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// maxInstructionAge is how long after its created_at an instruction is accepted, in seconds. It keeps a late retry
// from scheduling a message again of whose cancellation nothing remains.
const maxInstructionAge = 15 * 60

// address identifies a send.
type address struct {
	Community tenant.ID
	PubKey    nostr.PubKey
	D         []byte
}

type stateArgs struct {
	address
	Relay   nostr.PubKey
	StatusD []byte
}

type stateRow struct {
	// Generation is 0 unless the send is pending.
	Generation int64
	// Used is true if an instruction or a status is stored.
	Used    bool
	Pending int
}

var sqlState = stmt.Query[stateArgs, stateRow](`
SELECT coalesce((SELECT generation FROM ingest.scheduled_sends
        WHERE community_id = @community AND pubkey = @pubkey AND d = @d AND nullif(release_at, 0) IS NOT NULL), 0)
        AS generation,
    EXISTS (SELECT FROM ingest.addresses_by_key(@community, 30360, @pubkey, @d))
        OR EXISTS (SELECT FROM ingest.addresses_by_key(@community, 30361, @relay, @status_d)) AS used,
    (SELECT count(*) FROM ingest.scheduled_sends WHERE community_id = @community AND pubkey = @pubkey) AS pending`,
	stmt.Uses("scheduled_sends_pkey"))

type putArgs struct {
	address
	Generation, ChannelID, ReleaseAt int64
	Origin                           origin.Origin
	MadeBy                           string
}

var sqlPut = stmt.Exec[putArgs](`
INSERT INTO ingest.scheduled_sends (community_id, pubkey, d, generation, channel_id, release_at, origin, made_by)
VALUES (@community, @pubkey, @d, @generation, @channel_id, @release_at, @origin, nullif(@made_by, ''))
ON CONFLICT (community_id, pubkey, d) DO UPDATE SET generation = excluded.generation, channel_id = excluded.channel_id,
    release_at = excluded.release_at, origin = excluded.origin, made_by = excluded.made_by`)

var sqlDelete = stmt.Exec[address](`
DELETE FROM ingest.scheduled_sends WHERE community_id = @community AND pubkey = @pubkey AND d = @d`)

// instructionsOf selects the rows e of ingest.events that are instructions of user $2.
const instructionsOf = `
FROM ingest.addresses a CROSS JOIN LATERAL (
    SELECT ctid, created_at, expires_at FROM ingest.events WHERE community_id = $1 AND id = a.id OFFSET 0) AS e
WHERE a.community_id = $1 AND a.kind = 30360 AND a.pubkey = $2`

// sqlTrim keeps the instructions of the $3 sends of user $2 that have ended last. Only those have an expiry.
var sqlTrim = stmt.Exec3[tenant.ID, nostr.PubKey, int](fmt.Sprintf(`
UPDATE ingest.events SET expires_at = `+access.EraseNow+` WHERE ctid = ANY (ARRAY(
    SELECT e.ctid`+instructionsOf+` AND e.expires_at > `+access.EraseNow+`
    ORDER BY CASE WHEN e.expires_at = e.created_at + %d THEN e.created_at ELSE e.expires_at - %d END DESC OFFSET $3))`,
	nipsl.StatusRetention, nipsl.TextRetention), stmt.Uses("addresses_pkey"))

// sqlForget removes all sends of user $2, with the statuses, which the relay has signed.
var sqlForget = stmt.Exec2[tenant.ID, nostr.PubKey](`
WITH sends AS (DELETE FROM ingest.scheduled_sends WHERE community_id = $1 AND pubkey = $2)
UPDATE ingest.events SET expires_at = `+access.EraseNow+` WHERE ctid = ANY (ARRAY(
    SELECT e.ctid`+instructionsOf+`
    UNION ALL
    SELECT (SELECT ctid FROM ingest.events WHERE community_id = $1 AND seq = t.seq) FROM ingest.event_tags t
    WHERE t.key = ingest.index_key($1, 'p', ingest.tag_key($2)) AND t.community_id = $1 AND t.kind = 30361))`,
	stmt.Uses("scheduled_sends_pkey", "addresses_pkey", "event_tags_key"))

// Clients match the start of these texts.
var (
	ended           = policy.Invalid("send ended").WithCode(errcode.StaleVersion)
	staleGeneration = policy.Invalid("stale generation").WithCode(errcode.StaleVersion)
	staleVersion    = policy.Invalid("stale replacement").WithCode(errcode.StaleVersion)
	noSend          = policy.Invalid("no such send").WithCode(errcode.StaleVersion)
	inThePast       = policy.Invalid("not_before in the past").WithCode(errcode.TimestampOutOfRange)
	tooFar          = policy.Invalid("not_before too far").WithCode(errcode.TimestampOutOfRange)
	overQuota       = policy.Restricted("send later quota exceeded").WithCode(errcode.QuotaReached)
	tooOld          = policy.Invalid("event timestamp too far from server time").WithCode(errcode.TimestampOutOfRange)
)

// Store is safe for concurrent use, also by multiple replicas.
type Store struct {
	Signer *signer.Signer
}

// instruction is the payload of kind 30360.
type instruction struct {
	nipsl.Instruction

	// message is nil in a cancellation, and if the message is not valid. invalid then says why.
	message *policy.ValidatedEvent
	invalid policy.Verdict
}

// Register adds the command and its hook to r.
func (s *Store) Register(r *command.Registry) {
	r.Register(command.Handler[instruction]{
		Kind:    nostr.KindSendLater,
		Rules:   policy.CommandRules{NeedsKey: true, AllowTimedOut: true, Stale: staleVersion}, // anyone can cancel
		Parse:   s.parse,
		Execute: s.execute,
		// Admins must not learn that a send exists. The message is audited when it is posted.
		Action:       audit.EventCreated,
		Object:       func(*txn.Tx, instruction) audit.Object { return audit.Object{} },
		AuditsItself: func(instruction) bool { return true },
	})
	r.OnVanish(func(ctx context.Context, tx *txn.Tx) error {
		return tx.Run(ctx, "forget scheduled messages", sqlForget(tx.Community, tx.Actor))
	})
}

func (s *Store) parse(ve *policy.ValidatedEvent) (in instruction, _ policy.Verdict) {
	var err error
	if in.Instruction, err = nipsl.Parse(ve.Event); err != nil {
		return in, policy.Invalid(err.Error())
	}
	if in.Cancel {
		return in, policy.Verdict{}
	}
	message, err := verifiedMessage(in.Instruction, ve.Event)
	if err != nil {
		in.invalid = policy.Invalid(err.Error())
		return in, policy.Verdict{}
	}
	sub := policy.Submission{Community: ve.Community, Raw: []byte(ve.Event.Content), Principal: ve.Principal}
	in.message, in.invalid = policy.Check(sub, message, policy.Limits{}, time.Unix(in.NotBefore, 0))
	return in, policy.Verdict{}
}

func verifiedMessage(in nipsl.Instruction, ev *nostr.Event) (*nostr.Event, error) {
	message, err := in.Message(ev)
	if err != nil {
		return nil, err
	}
	if err := message.Verify(); err != nil {
		return nil, err
	}
	if message.Tags.Count(auth.AttestationTag) > 0 {
		if attestation, err := auth.AttestationOf(message); err != nil || !attestation.Covers(in.NotBefore) {
			return nil, errors.New("its auth tag is not valid at not_before")
		}
	}
	return message, nil
}

func (s *Store) execute(ctx context.Context, tx *txn.Tx, in instruction) (policy.Verdict, error) {
	at := address{Community: tx.Community, PubKey: tx.Actor, D: postgres.TagKey(in.ID)}
	state, err := sqlState(stateArgs{
		address: at, Relay: tx.Key.PubKey(), StatusD: postgres.TagKey(statusAddress(tx.Actor, in.ID)),
	}).One(ctx, tx.Conn)
	now := s.Signer.Now().Unix()
	isNew := state.Generation == 0
	switch {
	case err != nil:
		return policy.Verdict{}, fmt.Errorf("read scheduled message: %w", err)
	case tx.Event.CreatedAt < tx.Now-maxInstructionAge:
		return tooOld, nil
	case isNew && state.Used:
		return ended, nil
	case isNew && in.Cancel:
		return noSend, nil
	case in.Generation != state.Generation+1:
		return staleGeneration, nil
	case in.Cancel:
		return policy.Verdict{}, end(ctx, tx, at, nipsl.MaxPending-1) // the cancellation is not stored yet
	case in.NotBefore < now-nipsl.MaxLag:
		return inThePast, nil
	case in.NotBefore > now+nipsl.MaxDelay:
		return tooFar, nil
	case in.message == nil:
		return aboutMessage(in.invalid), nil
	}
	v, channel, err := s.Signer.DB.Preview(ctx, tx, in.message)
	switch {
	case err != nil:
		return policy.Verdict{}, err
	case !v.Accepted():
		return aboutMessage(v), nil
	case isNew && state.Pending >= nipsl.MaxPending:
		return overQuota, nil
	}
	if !isNew {
		if err := tx.Journal(ctx, journal.Act{Kind: journal.ChangeSend}); err != nil {
			return policy.Verdict{}, err
		}
	}
	return policy.Verdict{}, tx.Run(ctx, "schedule message", sqlPut(putArgs{
		address: at, Generation: in.Generation, ChannelID: channel.ID, ReleaseAt: in.NotBefore,
		Origin: tx.Origin, MadeBy: tx.Origin.Session(),
	}))
}

// aboutMessage turns the refusal of a message into that of its instruction.
func aboutMessage(v policy.Verdict) policy.Verdict {
	if v.Reason != fault.Invalid || v.Code == errcode.ChannelArchived {
		v.Reason = fault.Restricted
	}
	v.Message = "message: " + v.Message
	return v
}

// end deletes a pending send, and all but keep of its author's instructions of ended sends.
func end(ctx context.Context, tx *txn.Tx, at address, keep int) error {
	b := &pgx.Batch{}
	sqlDelete(at).Queue(b)
	sqlTrim(at.Community, at.PubKey, keep).Queue(b)
	if err := tx.Conn.SendBatch(ctx, b).Close(); err != nil {
		return fmt.Errorf("end scheduled message: %w", err)
	}
	return tx.Journal(ctx, journal.Act{Kind: journal.ChangeSend})
}

// statusAddress returns the d tag of a send's status.
func statusAddress(author nostr.PubKey, id string) string { return author.String() + ":" + id }
