package e2e_test

import (
	"bytes"
	"crypto/rand"
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/negentropy"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

var matrixRows = slices.Concat(
	huddleRows,
	signInRows,
	socketReadRows, socketWriteRows, eventRows, fileRows, gitRows, workflowRows, webhookRows, adminRows,
	groupRows,
	directoryRows, statusRows,
	ownershipRows,
	commentRows, channelInviteRows,
	hostedAgentRows, botRows,
	assistantRows,
	settingsRows,
	identityRows,
	notificationRows,
	parameterRows, hiddenRows, repositoryRows,
)

// matrixExemptions lists the entry points that have no row, by reason.
var matrixExemptions = map[string][]string{
	"it only ends the client's own request":            {"CLOSE", "NEG-CLOSE"},
	"it only compares the IDs that NEG-OPEN selected":  {"NEG-MSG"},
	"it relays between two devices and stores nothing": {"GET /pair"},
	"it acts only on the caller's own turn, which TestHostedAgents checks": {
		"POST /api/turns/{turn}/progress", "POST /api/turns/{turn}/finish",
		"POST /api/turn-approvals", "GET /api/turn-approvals/{id}", "POST /api/turn-approvals/push",
		"POST /api/turns/{turn}/release", "POST /api/turns/{turn}/remote",
	},
	"it only returns the caller's own key": {"GET /api/me"},
	"only a bot's token can use it, which TestBots checks": {
		"POST /slack/api/{method}", "GET /slack/api/{method}", "POST /slack/upload/{secret}",
	},
	"it is public": {
		"GET /sw.js", "GET /manifest.webmanifest",
		"GET /{$}", "GET /assets/{file...}", "GET /info", "GET /.well-known/nostr.json", "GET /invite/{code}",
		"GET /git/{owner}/{repo}", "GET /oauth/authorize", "POST /oauth/register",
		"GET /.well-known/oauth-protected-resource/mcp", "GET /.well-known/oauth-authorization-server",
		"GET /api/join-policy", "GET /terms", "GET /privacy",
		"GET /api/join-policy/terms", "GET /api/join-policy/privacy",
	},
	"only an owner can use it, which TestSCIM checks": {
		"GET /scim/v2/{path...}", "POST /scim/v2/{path...}", "PUT /scim/v2/{path...}", "PATCH /scim/v2/{path...}",
		"DELETE /scim/v2/{path...}", "GET /api/scim",
	},
	"the provider decides, which TestSignIn checks": {
		"GET /api/sign-in", "POST /api/sign-in/start", "GET /api/sign-in/callback", "POST /api/sign-in/finish",
		"POST /api/sign-in/logout",
	},
	"only an owner can use it, which TestRoutes checks": {
		"POST /api/sign-in/test/start", "POST /api/sign-in/test/finish",
	},
	"the test's state is the credential":                {"GET /api/sign-in/test/callback"},
	"only an owner can use it, which TestSignIn checks": {"PUT /api/sign-in/provider", "DELETE /api/sign-in/provider"},

	"a member must approve the login, which TestSessions checks": {"POST /oauth/device", "POST /oauth/token"},
	"only a session can use it, on itself or its own key, which TestSessions checks": {
		"DELETE /api/session", "POST /api/key/attest", "POST /api/key/encrypt", "POST /api/key/decrypt",
		"POST /api/key/export",
	},

	"it tells a key only when its own ban ends":   {"GET /api/ban"},
	"the grant's token is the credential":         {"POST /oauth/revoke"},
	"it only signs a receipt for the join policy": {"POST /api/invites/accept-policy"},
	"the invite's code is the credential":         {"POST /api/invites/check"},
	"the workflow's secret is the credential":     {"POST /hooks/{id}"},
	"the link's token is the credential":          {"GET /unsubscribe/{token}", "POST /unsubscribe/{token}"},
}

// onSocket returns a row's prepare function. It connects before the loss of access, so that the
// attempt tests more than the check at login.
func onSocket(try func(s *socket) bool) func(*holder) func() bool {
	return func(h *holder) func() bool {
		s := h.dial()
		return func() bool { return try(s) }
	}
}

const channelFilter = `"#h":["` + sceneChannel + `"]`

var socketReadRows = []row{
	{
		// AUTH alone proves nothing, because a non-member logs in to redeem an invite.
		name: "log in", covers: []string{"AUTH"},
		try: func(h *holder) bool {
			frames := h.dial().query(`{"kinds":[0]}`)
			return slices.ContainsFunc(frames, func(f wire.RelayFrame) bool { return f.Label == wire.LabelEOSE })
		},
	},
	{
		name: "community history", covers: []string{"REQ"}, needs: roam | sameCommunity,
		prepare: onSocket(func(s *socket) bool { return mentions(s.query(`{"kinds":[1]}`), s.note.ID.String()) }),
	},
	{
		name: "community members", covers: []string{"REQ"}, needs: roam | sameCommunity,
		prepare: onSocket(func(s *socket) bool { return mentions(s.query(`{"kinds":[13534]}`), s.note.PubKey.String()) }),
	},
	{
		name: "channel history", covers: []string{"REQ"}, needs: readData,
		prepare: onSocket(func(s *socket) bool { return mentions(s.query(`{`+channelFilter+`}`), s.message.ID.String()) }),
	},
	{
		name: "event by ID", covers: []string{"REQ"}, needs: readData,
		prepare: onSocket(func(s *socket) bool {
			return mentions(s.query(`{"ids":["`+s.message.ID.String()+`"]}`), sceneWord)
		}),
	},
	{
		name: "channel list", covers: []string{"REQ"}, needs: readData,
		prepare: onSocket(func(s *socket) bool { return mentions(s.query(`{"kinds":[39000]}`), sceneWord) }),
	},
	{
		name: "channels by creator and type", covers: []string{"REQ"}, needs: readData,
		prepare: onSocket(func(s *socket) bool {
			creator := nostrtest.PubKey(s.key("owner")).String()
			return mentions(s.query(`{"kinds":[39000],"#P":["`+creator+`"],"#t":["stream","system"]}`), sceneWord)
		}),
	},
	{
		name: "pin list", covers: []string{"REQ"}, needs: readData,
		prepare: onSocket((*socket).readsPin),
	},
	{
		name: "pin list of Buzz's apps", covers: []string{"REQ"}, needs: readData,
		prepare: onSocket(func(s *socket) bool { return mentions(s.query(`{"kinds":[30623]}`), s.message.ID.String()) }),
	},
	{
		name: "search", covers: []string{"REQ"}, needs: readData,
		prepare: onSocket(func(s *socket) bool {
			return mentions(s.query(`{"search":"`+sceneWord+`"}`), s.message.ID.String())
		}),
	},
	{
		name: "graph", covers: []string{"REQ"}, needs: readData,
		prepare: onSocket(func(s *socket) bool {
			return mentions(s.query(`{"_graph":["`+s.message.PubKey.String()+`",1,"pe","out"]}`), s.message.ID.String())
		}),
	},
	{
		name: "count", covers: []string{"COUNT"}, needs: readData,
		prepare: onSocket(func(s *socket) bool {
			frames := s.ask(wire.AppendCountReq(nil, "count", withIDs(s.message)), wire.LabelCount)
			return slices.ContainsFunc(frames, func(f wire.RelayFrame) bool { return f.Count > 0 })
		}),
	},
	{
		name: "sync", covers: []string{"NEG-OPEN"}, needs: readData,
		prepare: onSocket(func(s *socket) bool {
			frames := s.ask(wire.AppendNegOpen(nil, "sync", withIDs(s.message), negentropy.Set{}.Initiate()), wire.LabelNegMsg)
			return slices.ContainsFunc(frames, func(f wire.RelayFrame) bool {
				return bytes.Contains(f.Negentropy, s.message.ID[:])
			})
		}),
	},
	{
		name: "resume", covers: []string{"REQ"}, needs: readData,
		prepare: onSocket(func(s *socket) bool {
			frames := s.ask(wire.AppendResumableReq(nil, "resume", s.cursor, s.messages()), wire.LabelCursor)
			return mentions(frames, s.message.ID.String())
		}),
	},
	{
		name: "mark unread on the socket", covers: []string{"READ"}, needs: readData,
		prepare: onSocket(func(s *socket) bool {
			frames := s.ask(wire.AppendClientRead(nil, "mark", []byte(s.unreadMark())), wire.LabelRead)
			return slices.ContainsFunc(frames, func(f wire.RelayFrame) bool { return f.Label == wire.LabelRead }) &&
				s.hasUnreadReply()
		}),
	},
	liveRow("live messages", nostr.KindChat),
	liveRow("live typing indicators", nostr.KindTyping),
}

func (s *socket) readsPin() bool {
	return mentions(s.query(`{"kinds":[39005]}`), s.message.ID.String())
}

// liveRow subscribes before the loss of access, and looks for an event that is published after it.
func liveRow(name string, k nostr.Kind) row {
	prepare := func(h *holder) func() bool {
		s := h.dial()
		s.ask(wire.AppendReq(nil, "live", s.newMessages()), wire.LabelEOSE)
		return func() bool {
			if s.deleted { // nothing can be published, and the subscription must end
				s.read(wire.LabelClosed)
				return false
			}
			// Once a witness on the same gateway has a later event, the holder has been sent the first or
			// never will be.
			witness := e2e.DialHost(s, s.c.Gateway(1), s.host, s.key("owner"))
			defer witness.Close()
			live := witness.Subscribe(s.newMessages())
			var sent [2]nostr.ID
			for i := range sent {
				sent[i] = s.command(s.owner, k, s.inChannel()).ID
				for live.Next().ID != sent[i] {
					continue // from an earlier row
				}
			}
			return mentions(s.query(`{"kinds":[1],"limit":1}`), sent[0].String())
		}
	}
	const needs = readChannel | sameCommunity | openSubscriptions
	return row{name: name, covers: []string{"REQ"}, needs: needs, prepare: prepare}
}

var socketWriteRows = []row{
	{
		name: "post a note", covers: []string{"EVENT"}, needs: post | roam,
		prepare: onSocket(func(s *socket) bool { return s.publish(nostr.KindText) }),
	},
	{
		name: "post a message", covers: []string{"EVENT"}, needs: post | writeChannel,
		prepare: onSocket(func(s *socket) bool { return s.publish(nostr.KindChat, s.inChannel()) }),
	},
	{
		name: "type", covers: []string{"EVENT"}, needs: post | writeChannel,
		prepare: onSocket(func(s *socket) bool { return s.publish(nostr.KindTyping, s.inChannel()) }),
	},
	{
		name: "react", covers: []string{"EVENT"}, needs: reactData,
		prepare: onSocket(func(s *socket) bool {
			return s.publish(nostr.KindReaction, s.inChannel(), eTag(s.message), nostrtest.Content(string(s.kind)))
		}),
	},
	{
		// The relay accepts a reaction to a hidden event, as it does one to a missing event, but keeps it
		// outside the channel.
		name: "react without naming the channel", covers: []string{"EVENT"}, needs: reactData,
		prepare: onSocket(func(s *socket) bool {
			content := rand.Text()
			s.publish(nostr.KindReaction, eTag(s.message), nostrtest.Content(content))
			return slices.ContainsFunc(s.owner.Query(inChannel(sceneChannel)), func(e *nostr.Event) bool {
				return e.Content == content
			})
		}),
	},
	{
		name: "create a channel", covers: []string{"EVENT"}, needs: post | roam,
		prepare: onSocket(func(s *socket) bool { return s.publish(nostr.KindCreateChannel, nostrtest.Channel(rand.Text())) }),
	},
	{
		name: "create a system channel with a first member", covers: []string{"EVENT"}, needs: post | roam,
		prepare: onSocket(func(s *socket) bool {
			return s.publish(nostr.KindCreateChannel, nostrtest.Channel(rand.Text()), nostrtest.Tag("channel_type", "system"),
				nostrtest.Tag("p", s.targetOwner().cfg.Key.PubKey().String()))
		}),
	},
	{
		name: "label the channel", covers: []string{"EVENT"}, needs: post | manageChannel,
		prepare: onSocket(func(s *socket) bool {
			return s.publish(nostr.KindEditMetadata, s.inChannel(), nostrtest.Tag("t", strings.ToLower(rand.Text())))
		}),
	},
	{
		name: "rename the channel", covers: []string{"EVENT"}, needs: post | manageChannel,
		prepare: onSocket(func(s *socket) bool {
			return s.publish(nostr.KindEditMetadata, s.inChannel(), nostrtest.Tag("name", rand.Text()))
		}),
	},
	{
		name: "set the pin list", covers: []string{"EVENT"}, needs: post | manageChannel,
		prepare: onSocket(func(s *socket) bool {
			unchanged := []nostrtest.Option{s.inChannel()}
			if s.readsPin() {
				unchanged = append(unchanged, eTag(s.message))
			}
			return s.publish(nostr.KindUpdatePinList, unchanged...)
		}),
	},
	{
		name: "pin a message", covers: []string{"EVENT"}, needs: writeData | contribute,
		prepare: onSocket(func(s *socket) bool {
			return s.publish(nostr.KindPinMessage, s.inChannel(), eTag(s.message), nostrtest.Content(""),
				nostrtest.Tag("client-id", rand.Text()))
		}),
	},
	{
		name: "unpin a message", covers: []string{"EVENT"}, needs: post | contribute,
		prepare: onSocket(func(s *socket) bool {
			// Other rows need the scene's pin, and take the reply's ID in a response for a leak.
			other := nostrtest.Tag("e", strings.Repeat("a", 64))
			return s.publish(nostr.KindUnpinMessage, s.inChannel(), other, nostrtest.Content(""),
				nostrtest.Tag("client-id", rand.Text()))
		}),
	},
	{
		name: "add a channel member", covers: []string{"EVENT"}, needs: post | roam | contribute,
		prepare: func(h *holder) func() bool {
			s := h.dial()
			newcomer := rand.Text()
			s.c.PutMember(s, s.target, newcomer)
			return func() bool { return s.publish(nostr.KindPutUser, s.inChannel(), pTag(newcomer)) }
		},
	},
	{
		name: "ban", covers: []string{"EVENT"}, needs: post | moderate,
		prepare: onSocket(func(s *socket) bool { return s.publish(nostr.KindBan, pTag(rand.Text())) }),
	},
}
