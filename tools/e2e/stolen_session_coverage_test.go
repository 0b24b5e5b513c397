package e2e_test

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
)

// notAttacks lists, by reason, the operations that need no entry in attacks.
var notAttacks = map[string][]string{
	"it only adds something": {
		"9000", "9009", "9021", "9030", "9036", "9041", "9043", "28934", "41010", "41011", "46020", "48100",
		"allowpubkey", "unbanpubkey", "allowevent", "unblockip", "POST /api/agents", "POST /api/groups",
		"PUT /api/groups/{handle}/channels/{channel}", "POST /scim/v2/{path...}", "POST /api/invites",
		"POST /api/invites/claim", "PUT /upload", "PUT /media", "PUT /media/upload", "PUT /mirror", "PUT /report",
		"DELETE /api/media/blocked/{blob}", "POST /api/messages", "POST /api/repositories/{owner}/{repo}/merge",
		"POST /api/webhooks", "POST /webhooks/{id}", "POST /webhooks/{id}/{secret}", "POST /hooks/{id}",
		"POST /webhooks/{id}/hooks/{secret}",
		"POST /api/repositories/{owner}/{repo}/recover", "POST /api/deleted-repositories/{repo}/restore",
	},
	"it stores nothing": {
		"POST /query", "POST /count", "POST /search", "POST /api/names", "POST /api/invites/check",
		"POST /api/invites/accept-policy", "POST /git/{owner}/{repo}/git-upload-pack", "POST /api/consents/check",
		"POST /api/history", "POST /api/key/encrypt", "POST /api/key/decrypt", "POST /workflows/validate",
	},
	"it changes only access or a setting, which an owner can set again": {
		"9010", "9032", "9033", "9042", "assignrole", "allowkind", "disallowkind", "blockip", "changerelayname",
		"changerelaydescription", "changerelayicon", "changerelayminpow", "POST /api/groups/{handle}",
		"DELETE /api/groups/{handle}", "DELETE /api/groups/{handle}/channels/{channel}", "PUT /scim/v2/{path...}",
		"PATCH /scim/v2/{path...}", "DELETE /api/transfers/{pubkey}", "DELETE /api/invites/{id}",
		"PUT /api/sign-in/provider", "POST /api/sign-in/test/start", "POST /api/sign-in/test/finish",
		"DELETE /api/channels/{channel}/invites/{id}", "POST /api/invites/revoke", "40010", "40011",
	},
	"it makes or ends a credential": {
		"9037", "POST /api/agents/{agent}/token", "PUT /api/delegations/{type}/{id}", "POST /oauth/register",
		"POST /api/consents", "POST /oauth/revoke", "POST /api/session", "DELETE /api/session",
		"POST /api/key/attest", "POST /api/key/export", "POST /oauth/device", "POST /oauth/token",
		"PUT /api/logins/{code}", "DELETE /api/logins/{code}", "POST /api/sign-in/start", "POST /api/sign-in/finish",
		"POST /api/sign-in/logout", "POST /api/tokens", "DELETE /api/tokens/{id}", "DELETE /api/tokens",
	},
	"it changes only the caller's own state": {
		"30360",
		"9022", "30350", "30620", "41012", "POST /api/notifications/preferences", "POST /api/notifications/devices",
		"DELETE /api/notifications/devices/{id}", "PUT /api/notifications/email",
		"POST /api/notifications/email/verify", "DELETE /api/notifications/email", "POST /api/notifications/activity",
		"POST /unsubscribe/{token}", "POST /api/read",
	},
	"it controls an automation or a huddle, whose messages stay": {
		"46030", "46031", "48103", "PUT /api/agents/{agent}", "DELETE /api/agents/{agent}",
		"POST /api/turns/{turn}/stop", "POST /api/turns", "POST /api/turns/{turn}/progress",
		"POST /api/turns/{turn}/finish", "POST /api/turns/{turn}/release",
		"POST /api/turns/{turn}/remote", "POST /api/turn-approvals", "POST /api/turn-approvals/push",
		"DELETE /api/webhooks/{id}", "POST /workflows/{id}/disable", "POST /workflows/{id}/enable",
		"PUT /workflows/{id}/secrets/{name}", "DELETE /workflows/{id}/secrets/{name}",
		"POST /workflows/{id}/runs/{run}/cancel",
	},
	"it manages a bot, whose messages stay, or takes only a bot's token": {
		"POST /api/bots", "DELETE /api/bots/{bot}", "POST /api/bots/{bot}/tokens", "PUT /api/bots/{bot}/tokens/{id}",
		"PUT /api/webhooks/{id}/bot", "POST /api/webhooks/{id}/secret", "PUT /workflows/{id}/bot",
		"POST /slack/api/{method}", "POST /slack/upload/{secret}",
	},
	"the kind is reserved, and always rejected": {
		"9003", "9004", "9006", "9011", "9012", "9013", "9014", "9015", "9016", "9017", "9018", "9019", "9020",
	},
	"it only calls the other routes": {
		"POST /mcp",
	},
	"it needs a recent sign-in, and the guarantees list what a removal destroys": {
		"9031", "unallowpubkey",
	},
	"what it drops stays recoverable, which the media service's tests check": {
		"POST /git/{owner}/{repo}/git-receive-pack",
	},
}

// changingOperations returns the routes, commands and NIP-86 methods that can change something.
func changingOperations() []string {
	operations := api.ManagementChanges()
	for _, route := range declaredRoutes() {
		if !strings.HasPrefix(route, "GET ") && !strings.HasPrefix(route, "HEAD ") {
			operations = append(operations, route)
		}
	}
	commands := kind.List(func(r kind.Rules) bool { return r.Sender == kind.Command })
	for _, k := range append(commands, nostr.KindDeletion, nostr.KindVanish, nostr.KindGitRepository) {
		operations = append(operations, strconv.Itoa(int(k)))
	}
	return operations
}

// A new route, command or NIP-86 method must come with an attack, or with a reason why it destroys nobody's
// messages, files or repositories.
func TestStolenSession_AttacksEveryOperation(t *testing.T) {
	t.Parallel()
	covered := slices.Concat(slices.Collect(maps.Values(notAttacks))...)
	for _, a := range attacks {
		covered = append(covered, a.covers...)
	}
	require.ElementsMatch(t, changingOperations(), covered,
		"list A is what the relay accepts, and list B is what attacks and notAttacks cover")
}
