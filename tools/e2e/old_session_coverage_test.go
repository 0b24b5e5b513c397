package e2e_test

import (
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/prereq"
	"github.com/apiary-relay/apiary/services/apiary"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// needsNoRole lists, by reason, the operations in which the role of owner or admin allows nothing more.
var needsNoRole = map[string][]string{
	"it stores nothing": {
		"POST /query", "POST /count", "POST /search", "POST /api/names", "POST /api/invites/check",
		"POST /api/invites/accept-policy", "POST /git/{owner}/{repo}/git-upload-pack", "POST /api/consents/check",
		"POST /api/history", "POST /api/key/encrypt", "POST /api/key/decrypt", "POST /workflows/validate",
	},
	"it takes no session, or only calls the other routes": {
		"POST /api/session", "POST /api/sign-in/start", "POST /api/sign-in/finish", "POST /api/sign-in/logout",
		"POST /oauth/register", "POST /oauth/revoke", "POST /oauth/device", "POST /oauth/token", "POST /hooks/{id}",
		"POST /webhooks/{id}", "POST /webhooks/{id}/{secret}", "POST /unsubscribe/{token}", "POST /mcp", "62",
		"POST /webhooks/{id}/hooks/{secret}",
		"POST /slack/api/{method}", "POST /slack/upload/{secret}",
	},
	"every member may do it": {
		"9021", "28934", "48100", "POST /api/invites/claim", "POST /api/messages", "PUT /upload", "PUT /media",
		"PUT /media/upload", "PUT /mirror", "PUT /report",
	},
	"it changes only what belongs to the caller": {
		"30360",
		"9022", "28936", "30350", "41012", "46020", "DELETE /{blob}", "POST /api/read", "DELETE /api/account",
		"DELETE /api/session", "POST /api/key/attest", "POST /api/key/export", "POST /api/consents",
		"PUT /api/logins/{code}", "DELETE /api/logins/{code}", "POST /api/notifications/preferences",
		"POST /api/notifications/devices", "DELETE /api/notifications/devices/{id}", "PUT /api/notifications/email",
		"POST /api/notifications/email/verify", "DELETE /api/notifications/email", "POST /api/notifications/activity",
		"PUT /api/agents/{agent}", "POST /api/agents/{agent}/token", "POST /api/turns", "POST /api/turns/{turn}/stop",
		"POST /api/turns/{turn}/progress", "POST /api/turns/{turn}/finish", "POST /api/turns/{turn}/release",
		"POST /api/turns/{turn}/remote", "POST /api/turn-approvals", "POST /api/turn-approvals/push",
		"DELETE /workflows/{id}/secrets/{name}",
	},
	"only a role in the channel counts": {
		"9009", "30620", "46030", "46031", "POST /api/webhooks", "PUT /workflows/{id}/secrets/{name}",
		"POST /git/{owner}/{repo}/git-receive-pack", "POST /api/repositories/{owner}/{repo}/merge",
		"POST /api/repositories/{owner}/{repo}/recover",
	},
	"the kind is reserved, and always rejected": {
		"9003", "9004", "9006", "9011", "9012", "9013", "9014", "9015", "9016", "9017", "9018", "9019", "9020",
	},
}

// oldTheft is a theft that records which operations it has tried with the old session.
type oldTheft struct {
	*theft
	routes *http.ServeMux
	tried  map[string]bool
}

// act is one request. operations names its route, and its kind or NIP-86 method.
type act struct {
	operations []string
	send       func(by *sdk.Client) error
}

// request returns the act that calls a route. The response goes to out, if there is one.
func (x *oldTheft) request(method, path string, body any, out ...any) act {
	target, err := url.Parse(path)
	x.must(err)
	_, pattern := x.routes.Handler(&http.Request{Method: method, URL: target})
	out = append(out, new(any))
	return act{[]string{pattern}, func(by *sdk.Client) error {
		err := callPath(x.Context(), by, method, path, body, out[0])
		if syntax, ok := errors.AsType[*json.SyntaxError](err); ok && syntax.Offset == 0 { // a success without a body
			return nil
		}
		return err
	}}
}

// event returns the act that publishes ev, which escrow signs.
func (x *oldTheft) event(ev *nostr.Event) act {
	return act{[]string{api.PublishEvent.Route.Pattern, strconv.Itoa(int(ev.Kind))}, func(by *sdk.Client) error {
		return errOf(by.Publish(x.Context(), ev))
	}}
}

func (x *oldTheft) kind(k nostr.Kind, opts ...nostrtest.Option) act {
	return x.event(draft(k, opts...))
}

func (x *oldTheft) method(name string, params ...any) act {
	body, err := json.Marshal(map[string]any{"method": name, "params": params})
	x.must(err)
	return act{[]string{api.Manage.Route.Pattern, name}, func(by *sdk.Client) error {
		return errOf(api.Manage.Call(x.Context(), by, body))
	}}
}

func (x *oldTheft) try(a act) error {
	for _, operation := range a.operations {
		x.tried[operation] = true
	}
	return a.send(x.old)
}

// refused requires that the old session is refused, and that the same request then succeeds with a recent one.
func (x *oldTheft) refused(a act) {
	x.Helper()
	err := x.try(a)
	if rejected, ok := errors.AsType[*client.RejectedError](err); ok {
		require.Equal(x, errcode.RecentSignInRequired, rejected.Code, "%s: %v", a.operations, err)
	} else { // SCIM's errors have no code
		require.Contains(x, a.operations[0], api.SCIMPath, "%s: %v", a.operations, err)
		require.ErrorIs(x, err, sdk.ErrDenied, a.operations)
	}
	require.NoError(x, a.send(x.thief), a.operations)
}

// exempt requires that the old session succeeds. The exemption says why it may.
func (x *oldTheft) exempt(e stepup.Exemption, a act) {
	x.Helper()
	require.NotEqual(x, stepup.None, e)
	require.NoError(x, x.try(a), a.operations)
}

// A new route, command or NIP-86 method must refuse an old session, use an exemption, or be in needsNoRole.
func TestStolenSession_CoversEveryOperation(t *testing.T) {
	prereq.Slow(t)
	t.Parallel()
	quotas := e2e.Configure(func(c *apiary.Config) {
		c.Ingest.ChannelsPerMember = 1
		c.Ingest.ConversationsPerMember = 1
	})
	x := &oldTheft{theft: newTheft(t, quotas), routes: http.NewServeMux(), tried: map[string]bool{}}
	for _, pattern := range declaredRoutes() {
		x.routes.Handle(pattern, http.NotFoundHandler())
	}
	for _, step := range oldSessionSteps {
		step(x)
	}

	listed := slices.Concat(slices.Collect(maps.Values(needsNoRole))...)
	require.ElementsMatch(t, changingOperations(), slices.AppendSeq(listed, maps.Keys(x.tried)),
		"list A is what the relay accepts, and list B is what oldSessionSteps and needsNoRole cover")
	for _, route := range api.Routes() {
		if route.Caller == api.Moderator || route.Caller == api.Owner {
			require.NotContains(t, listed, route.Pattern)
		}
	}
	for _, method := range api.ManagementChanges() {
		require.NotContains(t, listed, method)
	}
}
