package moderation

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/modlog"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

var sqlUntimeout = stmt.Exec2[tenant.ID, nostr.PubKey](`
DELETE FROM ingest.timeouts WHERE community_id = $1 AND pubkey = $2`)

const maxTimeout = 365 * 24 * time.Hour

// Sanction is the payload of the ban (kind 9040), unban (9041), timeout (9042) and untimeout (9043)
// commands. Lifting a sanction that does not exist succeeds.
type Sanction struct {
	Target nostr.PubKey
	Reason string
	// Until is the expiration in Unix seconds. It is 0 for a permanent ban and when lifting a
	// sanction.
	Until int64

	by Authority
}

var (
	banHandler = command.Handler[*Sanction]{
		Kind:    nostr.KindBan,
		Rules:   policy.CommandRules{AllowTimedOut: true, EmitBytes: policy.MaxEmitBytes},
		Parse:   parseBan,
		Execute: onCurrentKey(executeBan),
		Action:  audit.UserBanned,
		Object:  sanctionObject,
	}
	unbanHandler = command.Handler[*Sanction]{
		Kind:    nostr.KindUnban,
		Rules:   policy.CommandRules{AllowTimedOut: true, EmitBytes: policy.MaxEmitBytes},
		Parse:   parseUnban,
		Execute: onCurrentKey(executeUnban),
		Action:  audit.UserUnbanned,
		Object:  sanctionObject,
	}
	timeoutHandler = command.Handler[*Sanction]{
		Kind:    nostr.KindTimeout,
		Rules:   policy.CommandRules{AllowTimedOut: true},
		Parse:   parseTimeout,
		Execute: onCurrentKey(executeTimeout),
		Action:  audit.UserTimedOut,
		Object:  sanctionObject,
	}
	untimeoutHandler = command.Handler[*Sanction]{
		Kind:    nostr.KindUntimeout,
		Rules:   policy.CommandRules{AllowTimedOut: true},
		Parse:   parseSanction,
		Execute: onCurrentKey(executeUntimeout),
		Action:  audit.UserTimeoutLifted,
		Object:  sanctionObject,
	}
)

func sanctionObject(_ *txn.Tx, s *Sanction) audit.Object { return audit.User(s.Target).Until(s.Until) }

func (s *Sanction) log(ctx context.Context, tx *txn.Tx, action string) error {
	return modlog.Append(ctx, tx, modlog.Entry{Action: action, PubKey: s.Target[:], Reason: s.Reason, Until: s.Until})
}

func parseSanction(ve *policy.ValidatedEvent) (*Sanction, policy.Verdict) {
	target, v := command.ParseTarget(ve)
	if !v.Accepted() {
		return nil, v
	}
	reason, v := parseReason(ve)
	return &Sanction{Target: target, Reason: reason}, v
}

// parseUnban rejects NIP-75 zap goals, which use the same kind. One with a p tag would otherwise
// lift a ban.
func parseUnban(ve *policy.ValidatedEvent) (*Sanction, policy.Verdict) {
	if ve.Event.Tags.Count("amount") > 0 {
		return nil, policy.Invalid("kind 9041 lifts a ban on this relay; NIP-75 zap goals are not supported")
	}
	return parseSanction(ve)
}

func parseBan(ve *policy.ValidatedEvent) (*Sanction, policy.Verdict) {
	s, v := parseSanction(ve)
	if v.Accepted() {
		s.Until, v = command.ParseExpiration(ve)
	}
	return s, v
}

func parseTimeout(ve *policy.ValidatedEvent) (*Sanction, policy.Verdict) {
	s, v := parseSanction(ve)
	if v.Accepted() {
		s.Until, v = parseTimeoutEnd(ve)
	}
	return s, v
}

func parseReason(ve *policy.ValidatedEvent) (string, policy.Verdict) {
	reason, _ := ve.Event.Tags.First("reason")
	if len(reason) > api.MaxReasonBytes || strings.ContainsRune(reason, 0) {
		return "", policy.Invalid(fmt.Sprintf("reason must be text of at most %d bytes", api.MaxReasonBytes)).
			WithCode(errcode.TextTooLong)
	}
	return reason, policy.Verdict{}
}

func parseTimeoutEnd(ve *policy.ValidatedEvent) (int64, policy.Verdict) {
	switch {
	case ve.ExpiresAt == 0:
		return 0, policy.Invalid("missing expiration tag")
	case ve.ExpiresAt > ve.Event.CreatedAt+int64(maxTimeout/time.Second):
		return 0, policy.Invalid("a timeout lasts at most 365 days").WithCode(errcode.LifetimeTooLong)
	}
	return ve.ExpiresAt, policy.Verdict{}
}

func executeBan(ctx context.Context, tx *txn.Tx, s *Sanction) (policy.Verdict, error) {
	if v, err := s.authorize(ctx, tx, sqlLongerBan); err != nil || !v.Accepted() {
		return v, err
	}
	if err := ban(ctx, tx, s); err != nil {
		return policy.Verdict{}, err
	}
	return policy.Verdict{}, s.log(ctx, tx, modlog.Ban)
}

func executeUnban(ctx context.Context, tx *txn.Tx, s *Sanction) (policy.Verdict, error) {
	if v, err := authorize(ctx, tx, s.Target, stepup.None); err != nil || !v.Accepted() {
		return v, err
	}
	if v, err := unbanAsModerator(ctx, tx, s.Target); err != nil || !v.Accepted() {
		return v, err
	}
	return policy.Verdict{}, s.log(ctx, tx, modlog.Unban)
}

func executeTimeout(ctx context.Context, tx *txn.Tx, s *Sanction) (policy.Verdict, error) {
	if v, err := s.authorize(ctx, tx, sqlLongerTimeout); err != nil || !v.Accepted() {
		return v, err
	}
	if err := timeOut(ctx, tx, s); err != nil {
		return policy.Verdict{}, err
	}
	return policy.Verdict{}, s.log(ctx, tx, modlog.Timeout)
}

// executeUntimeout lets any moderator lift any timeout. That includes their own, which may predate
// their promotion.
func executeUntimeout(ctx context.Context, tx *txn.Tx, s *Sanction) (policy.Verdict, error) {
	if role, err := tx.ActorRole(ctx, stepup.None); err != nil || !role.Moderates() {
		return ModeratorsOnly, err
	}
	if err := tx.Run(ctx, "lift timeout", sqlUntimeout(tx.Community, s.Target)); err != nil {
		return policy.Verdict{}, err
	}
	return policy.Verdict{}, s.log(ctx, tx, modlog.Untimeout)
}
