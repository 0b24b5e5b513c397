package settings

import (
	"context"
	"fmt"
	"strings"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/modlog"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

var sqlHasModerator = stmt.Query1[tenant.ID, bool](`
SELECT EXISTS (SELECT FROM ingest.community_members WHERE community_id = $1 AND `+access.ModeratorRole("role")+`)`,
	stmt.ScansCommunity("community_members"))

// NoRepliesInChannel rejects thread_replies_in_channel=true. Channel windows never include thread
// replies.
var NoRepliesInChannel = policy.Restricted("this relay does not show thread replies in channels")

// SetProfile is the payload of kind 9033, with which Buzz's clients change the icon and outgoing_webhooks.
type SetProfile struct {
	Change api.Settings
	// Display is true if the command has a thread_replies_in_channel tag.
	Display bool
}

// Register adds the command of kind 9033 to r, and lets kind 9002 change the default channels.
func Register(r *command.Registry) {
	r.SetDefaultChannels = func(ctx context.Context, tx *txn.Tx, ids []string) error {
		change := api.Settings{DefaultChannels: &ids}
		tx.Audit(audit.CommunityUpdated, Object(change))
		return Apply(ctx, tx, api.Moderator, change)
	}
	r.Register(command.Handler[*SetProfile]{
		Kind:    nostr.KindRelaySetProfile,
		Rules:   policy.CommandRules{AllowTimedOut: true},
		Parse:   parseSetProfile,
		Execute: setProfile,
		Action:  audit.CommunityUpdated,
		Object:  profileObject,
	})
}

func profileObject(_ *txn.Tx, p *SetProfile) audit.Object {
	if p.Display {
		return Object(p.Change).With("setting", "profile")
	}
	return Object(p.Change)
}

// parseSetProfile parses the command. A command without tags clears the icon, as older clients
// expect.
func parseSetProfile(ve *policy.ValidatedEvent) (*SetProfile, policy.Verdict) {
	icon, hasIcon := ve.Event.Tags.First("icon")
	replies, display := ve.Event.Tags.First("thread_replies_in_channel")
	webhooks, hasWebhooks := ve.Event.Tags.First("outgoing_webhooks")
	switch {
	case !hasIcon && !display && !hasWebhooks && len(ve.Event.Tags) > 0:
		return nil, policy.Invalid("missing icon, outgoing_webhooks or thread_replies_in_channel tag")
	case hasWebhooks && webhooks != "true" && webhooks != "false":
		return nil, policy.Invalid("outgoing_webhooks must be true or false")
	}
	if display {
		switch strings.ToLower(replies) {
		case "false", "0", "no", "off":
		case "true", "1", "yes", "on":
			return nil, NoRepliesInChannel
		default:
			return nil, policy.Invalid("thread_replies_in_channel must be true or false")
		}
	}
	p := &SetProfile{Display: display}
	if hasWebhooks {
		p.Change.OutgoingWebhooks = new(webhooks == "true")
	}
	if hasIcon || len(ve.Event.Tags) == 0 {
		p.Change.Icon = &icon
	}
	if err := p.Change.Validate(); err != nil {
		return nil, policy.Invalid(err.Error()).WithCode(errcode.Of(err))
	}
	return p, policy.Verdict{}
}

// setProfile requires a moderator, except that anyone may set the icon of a community that has none.
func setProfile(ctx context.Context, tx *txn.Tx, p *SetProfile) (policy.Verdict, error) {
	role, err := tx.ActorRole(ctx, stepup.None)
	if err != nil {
		return policy.Verdict{}, err
	}
	if !role.Moderates() {
		var hasModerator bool
		if err := sqlHasModerator(tx.Community).Scan(ctx, tx.Conn, &hasModerator); err != nil {
			return policy.Verdict{}, fmt.Errorf("check for moderators: %w", err)
		}
		if hasModerator || p.Display || p.Change.OutgoingWebhooks != nil {
			return membership.NotModerator, nil
		}
	}
	// Neither setting has a limit or an effect that could reject the parsed command.
	if err := Apply(ctx, tx, api.Moderator, p.Change); err != nil {
		return policy.Verdict{}, err
	}
	// Only changes by moderators belong in the moderation log.
	if !role.Moderates() || len(p.Change.Present()) == 0 {
		return policy.Verdict{}, nil
	}
	return policy.Verdict{}, modlog.Append(ctx, tx, modlog.Entry{Action: modlog.Describe})
}
