package sdk

import (
	"strconv"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// ChangeRole builds a command that changes a member's role in the community to "admin", "member" or
// "guest". Only owners can grant or revoke "admin".
func ChangeRole(user nostr.PubKey, role string) *nostr.Event {
	return newCommand(nostr.KindRelayChangeRole, "p", user.String(), "role", role)
}

// Ban builds a command that bans a user from the community. A zero duration is permanent.
func Ban(user nostr.PubKey, duration time.Duration, reason string) *nostr.Event {
	return newCommand(nostr.KindBan, "p", user.String(), "expiration", expiration(duration), "reason", reason)
}

// Unban builds a command that lifts a ban without restoring membership.
func Unban(user nostr.PubKey, reason string) *nostr.Event {
	return newCommand(nostr.KindUnban, "p", user.String(), "reason", reason)
}

// RevokeAgent builds a command that permanently voids the user's attestations of an agent in this
// community. If the agent has signed one of them, the relay also bans its key.
func RevokeAgent(agent nostr.PubKey) *nostr.Event {
	return newCommand(nostr.KindRevokeAgent, "p", agent.String())
}

// Timeout builds a command that prevents a user from posting for up to 365 days.
func Timeout(user nostr.PubKey, duration time.Duration, reason string) *nostr.Event {
	return newCommand(nostr.KindTimeout, "p", user.String(), "expiration", expiration(duration), "reason", reason)
}

// Untimeout builds a command that lifts a timeout.
func Untimeout(user nostr.PubKey, reason string) *nostr.Event {
	return newCommand(nostr.KindUntimeout, "p", user.String(), "reason", reason)
}

// ResolveReport builds a command that acts on a report. action is "delete", "kick", "ban",
// "timeout", "dismiss" or "escalate". duration applies to bans and timeouts.
func ResolveReport(report nostr.ID, action string, duration time.Duration, reason string) *nostr.Event {
	status := "resolved"
	if action == "dismiss" {
		status = "dismissed"
	}
	return newCommand(nostr.KindResolveReport, "report", report.String(), "status", status, "action", action,
		"expiration", expiration(duration), "reason", reason)
}

func expiration(duration time.Duration) string {
	if duration == 0 {
		return ""
	}
	return strconv.FormatInt(time.Now().Add(duration).Unix(), 10)
}

// Report returns an unsigned report of an event and its author. reportType is a NIP-56 type such as
// "spam".
func Report(event *nostr.Event, reportType, text string) *nostr.Event {
	return &nostr.Event{
		Kind: nostr.KindReport,
		Tags: nostr.Tags{{"e", event.ID.String(), reportType}, {"p", event.PubKey.String()}}, Content: text,
	}
}
