package membership

import (
	"context"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"unicode"

	"github.com/apiary-relay/apiary/pkg/access"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/ingest/internal/audit"
	"github.com/apiary-relay/apiary/services/ingest/internal/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/modlog"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

var (
	// Index: community_members_pkey.
	sqlHasModerator = `
SELECT EXISTS (SELECT FROM ingest.community_members WHERE community_id = $1 AND ` + access.ModeratorRole("role") + `)`

	// Index: communities_pkey.
	sqlSetProfile = `
UPDATE ingest.communities SET icon = coalesce($2, icon), outgoing_webhooks = coalesce($3, outgoing_webhooks)
WHERE id = $1`
)

const (
	maxIconURLBytes  = 2048
	maxIconDataBytes = 96 << 10
)

// NoRepliesInChannel rejects thread_replies_in_channel=true. Channel windows never include thread
// replies.
var NoRepliesInChannel = policy.Restricted("this relay does not show thread replies in channels")

// SetProfile is the payload of kind 9033, which edits the community's profile and settings.
type SetProfile struct {
	// Icon is an http, https or data URL. An empty string clears the icon and nil leaves it unchanged.
	Icon *string
	// Display is true if the command has a thread_replies_in_channel tag.
	Display bool
	// OutgoingWebhooks allows or forbids workflows to call webhooks. nil leaves it unchanged.
	OutgoingWebhooks *bool
}

var setProfileHandler = command.Handler[*SetProfile]{
	Kind:    nostr.KindRelaySetProfile,
	Rules:   policy.CommandRules{AllowTimedOut: true},
	Parse:   parseSetProfile,
	Execute: setProfile,
	Action:  audit.CommunityUpdated,
	Object:  profileObject,
}

func profileObject(_ *txn.Tx, p *SetProfile) audit.Object {
	object := audit.Community()
	if p.Icon != nil || p.Display {
		object = object.With("setting", "profile")
	}
	if p.OutgoingWebhooks != nil {
		object = object.With("outgoing_webhooks", strconv.FormatBool(*p.OutgoingWebhooks))
	}
	return object
}

// parseSetProfile parses the command. A command without tags clears the icon, as older clients
// expect.
func parseSetProfile(c *policy.Candidate) (*SetProfile, policy.Verdict) {
	icon, hasIcon := c.Event.Tags.First("icon")
	replies, display := c.Event.Tags.First("thread_replies_in_channel")
	webhooks, hasWebhooks := c.Event.Tags.First("outgoing_webhooks")
	switch {
	case !hasIcon && !display && !hasWebhooks && len(c.Event.Tags) > 0:
		return nil, policy.Invalid("missing icon, outgoing_webhooks or thread_replies_in_channel tag")
	case hasWebhooks && webhooks != "true" && webhooks != "false":
		return nil, policy.Invalid("outgoing_webhooks must be true or false")
	case !isIcon(icon):
		return nil, policy.Invalid("icon must be an http or https URL, or an image as a data URL")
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
		p.OutgoingWebhooks = new(webhooks == "true")
	}
	if hasIcon || len(c.Event.Tags) == 0 {
		p.Icon = &icon
	}
	return p, policy.Verdict{}
}

func isIcon(icon string) bool {
	switch {
	case icon == "":
		return true
	case strings.ContainsFunc(icon, func(r rune) bool { return unicode.IsSpace(r) || unicode.IsControl(r) }):
		return false
	case strings.HasPrefix(icon, "data:"):
		return strings.HasPrefix(icon, "data:image/") && len(icon) <= maxIconDataBytes
	}
	u, err := url.Parse(icon)
	return err == nil && (u.Scheme == "https" || u.Scheme == "http") && u.Host != "" && len(icon) <= maxIconURLBytes
}

// authorizeProfile requires a moderator, except that anyone may set the icon of a community that
// has none.
func authorizeProfile(ctx context.Context, r txn.Reader, p *SetProfile) (policy.Verdict, error) {
	actor, err := r.Role(ctx, r.Actor)
	if err != nil || actor.Moderates() {
		return policy.Verdict{}, err
	}
	var hasModerator bool
	if err := r.Conn.QueryRow(ctx, sqlHasModerator, r.Community).Scan(&hasModerator); err != nil {
		return policy.Verdict{}, fmt.Errorf("check for moderators: %w", err)
	}
	if hasModerator || p.Display || p.OutgoingWebhooks != nil {
		return notModerator, nil
	}
	return policy.Verdict{}, nil
}

func setProfile(ctx context.Context, tx *txn.Tx, p *SetProfile) (policy.Verdict, error) {
	v, err := authorizeProfile(ctx, tx.Reader, p)
	if err != nil || !v.Accepted() || p.Icon == nil && p.OutgoingWebhooks == nil {
		return v, err
	}
	if err := tx.Exec(ctx, "update community", sqlSetProfile, tx.Community, p.Icon, p.OutgoingWebhooks); err != nil {
		return policy.Verdict{}, err
	}
	// Only changes by moderators belong in the moderation log.
	actor, err := tx.Role(ctx, tx.Actor)
	if err != nil || !actor.Moderates() {
		return policy.Verdict{}, err
	}
	return policy.Verdict{}, modlog.Append(ctx, tx, modlog.Entry{Action: modlog.Describe})
}
