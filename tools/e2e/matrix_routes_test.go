package e2e_test

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
)

// queryRow looks for the scene's reply in the response to a POST. In body, MESSAGE stands for the ID
// of the message that the reply answers.
func queryRow(name, path, body string) row {
	return row{
		name: name, covers: []string{"POST " + path}, needs: readData, scope: api.ScopeMessagesRead, limitable: true,
		try: func(h *holder) bool {
			return h.sees(h.reply.ID.String(), http.MethodPost, path, strings.ReplaceAll(body, "MESSAGE", h.message.ID.String()))
		},
	}
}

var eventRows = []row{
	queryRow("HTTP history", "/query", `[{`+channelFilter+`}]`),
	queryRow("thread", "/query", `[{`+channelFilter+`,"#e":["MESSAGE"],"depth_limit":5}]`),
	queryRow("thread window", "/query", `[{`+channelFilter+`,"#e":["MESSAGE"],"thread_window":true}]`),
	queryRow("feed", "/query", `[{`+channelFilter+`,"feed_types":["activity"],"limit":100}]`),
	queryRow("HTTP search", "/search", `{"query":"`+sceneWord+`","channels":["`+sceneChannel+`"]}`).with("channels"),
	queryRow("thread in arrival order", "/api/history", `{"channel":"`+sceneChannel+`","thread":"MESSAGE"}`).
		with("thread"),
	{
		name: "channel in arrival order", covers: []string{"POST /api/history"}, widens: "channel around", needs: readData,
		scope: api.ScopeMessagesRead, limitable: true,
		try: func(h *holder) bool {
			body := `{"channel":"` + sceneChannel + `","around":"` + h.message.ID.String() + `"}`
			return h.sees(sceneWord, http.MethodPost, "/api/history", body)
		},
	},
	{
		name: "thread summary in a page", covers: []string{"POST /api/history"}, needs: readData,
		scope: api.ScopeMessagesRead, limitable: true,
		try: func(h *holder) bool {
			id := h.message.ID.String()
			return h.sees(`"root":"`+id, http.MethodPost, "/api/history", `{"channel":"`+sceneChannel+`","around":"`+id+`"}`)
		},
	},
	{
		name: "complete a short ID", covers: []string{"GET /api/ids/{prefix}"}, needs: readData,
		scope: api.ScopeMessagesRead, limitable: true,
		try: func(h *holder) bool {
			id := h.message.ID.String()
			return h.sees(id, http.MethodGet, "/api/ids/"+id[:9], "")
		},
	},
	{
		name: "unread messages", covers: []string{"GET /api/unread"}, needs: readData,
		scope: api.ScopeMessagesRead, limitable: true, notInTurn: true,
		prepare: func(h *holder) func() bool {
			h.markUnread()
			return func() bool {
				h.markUnread() // a request to vanish erases the first mark
				return h.sees(h.reply.ID.String(), http.MethodGet, "/api/unread", "")
			}
		},
	},
	{
		name: "mark unread", covers: []string{"POST /api/read"}, widens: "marks", needs: readData,
		scope: api.ScopeMessagesWrite, limitable: true, notInTurn: true, try: (*holder).markUnread,
	},
	{
		name: "channel window", covers: []string{"POST /query"}, needs: readData,
		scope: api.ScopeMessagesRead, limitable: true,
		try: func(h *holder) bool {
			return h.sees(h.message.ID.String(), http.MethodPost, "/query", `[{`+channelFilter+`,"top_level":true,"limit":200}]`)
		},
	},
	{
		name: "HTTP count", covers: []string{"POST /count"}, needs: readData, scope: api.ScopeMessagesRead, limitable: true,
		try: func(h *holder) bool {
			return h.sees(`"count":1`, http.MethodPost, "/count",
				`[{`+channelFilter+`,"kinds":[9],"ids":["`+h.message.ID.String()+`"]}]`)
		},
	},
	{
		name: "HTTP message", covers: []string{"POST /events"}, needs: post | writeChannel,
		scope: api.ScopeMessagesWrite, limitable: true, notInTurn: true,
		try: func(h *holder) bool {
			return h.sees(`"accepted":true`, http.MethodPost, "/events", h.sign(nostr.KindChat, h.inChannel()))
		},
	},
}

// markUnread reports whether the holder can mark the scene's reply unread.
func (h *holder) markUnread() bool {
	_, accepted := h.call(http.MethodPost, "/api/read", h.unreadMark())
	return accepted && h.hasUnreadReply()
}

func (h *holder) unreadMark() string {
	return `{"marks":[{"channel":"` + sceneChannel + `","thread":"` + h.message.ID.String() + `","message":"` +
		h.reply.ID.String() + `","unread":true}]}`
}

func (h *holder) hasUnreadReply() bool {
	return h.sees(h.reply.ID.String(), http.MethodGet, "/api/unread?channel="+sceneChannel, "")
}

// downloadRow requests the scene's attachment at prefix, its hash and suffix.
func downloadRow(name, prefix, suffix string) row {
	return row{
		name: name, covers: []string{"GET " + prefix + "{blob}"}, needs: readData, scope: api.ScopeFilesRead,
		limitable: true,
		try: func(h *holder) bool {
			_, ok := h.send(http.MethodGet, prefix+h.file.SHA256.String()+suffix, h.authorized(blossom.Get, h.file.SHA256), "")
			return ok
		},
	}
}

// uploadRow uploads a new image or, with HEAD, asks whether it could.
func uploadRow(method, path string, verb blossom.Verb) row {
	route := method + " " + path
	return row{
		name: route, covers: []string{route}, needs: post, scope: api.ScopeFilesWrite, limitable: true,
		try: func(h *holder) bool {
			file := newImage(h.T)
			header := h.authorized(verb, sha256.Sum256([]byte(file)))
			if method == http.MethodHead {
				header.Set("X-Content-Length", strconv.Itoa(len(file)))
				header.Set("X-Content-Type", "image/png")
				file = ""
			}
			_, ok := h.send(method, path, header, file)
			return ok
		},
	}
}

var fileRows = []row{
	downloadRow("attachment", "/", ""),
	downloadRow("attachment under media", "/media/", ".png"),
	downloadRow("attachment thumbnail", "/media/", ".thumb.jpg"),
	uploadRow(http.MethodHead, "/upload", blossom.Upload),
	uploadRow(http.MethodPut, "/upload", blossom.Upload),
	uploadRow(http.MethodHead, "/media", blossom.Media),
	uploadRow(http.MethodPut, "/media", blossom.Media),
	uploadRow(http.MethodPut, "/media/upload", blossom.Upload),
	{
		name: "mirror a file", covers: []string{"PUT /mirror"}, needs: post, scope: api.ScopeFilesWrite,
		try: func(h *holder) bool {
			file := newText()
			origin := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Connection", "close")
				io.WriteString(w, file)
			}))
			defer origin.Close()
			header := h.authorized(blossom.Upload, sha256.Sum256([]byte(file)))
			_, ok := h.send(http.MethodPut, "/mirror", header, `{"url":"`+origin.URL+`/file"}`)
			return ok
		},
	},
	{
		name: "list own files", covers: []string{"GET /list/{pubkey}"}, scope: api.ScopeFilesRead,
		try: func(h *holder) bool {
			header := h.authorized(blossom.List, blossom.Hash{})
			_, ok := h.send(http.MethodGet, "/list/"+h.cfg.Key.PubKey().String(), header, "")
			return ok
		},
	},
	{
		name: "delete an own file", covers: []string{"DELETE /{blob}"}, scope: api.ScopeFilesWrite,
		prepare: func(h *holder) func() bool {
			file := newText()
			h.blossom(http.MethodPut, "/upload", blossom.Upload, file)
			hash := blossom.Hash(sha256.Sum256([]byte(file)))
			return func() bool {
				_, ok := h.send(http.MethodDelete, "/"+hash.String(), h.authorized(blossom.Delete, hash), "")
				return ok
			}
		},
	},
}

// browseRow looks for want in the response of an operation on the scene's repository.
func browseRow(suffix, want string) row {
	route := "GET /api/repositories/{owner}/{repo}" + suffix
	return row{
		name: route, covers: []string{route}, needs: readData, scope: api.ScopeReposRead, limitable: true,
		try: func(h *holder) bool {
			return h.sees(want, http.MethodGet, strings.Replace(h.repository, "/git/", "/api/repositories/", 1)+suffix, "")
		},
	}
}

var gitRows = []row{
	browseRow("", `"default_branch":"main"`),
	browseRow("/contents", "dir0"),
	browseRow("/commits", "t@example.com"),
	browseRow("/diff", "dir0/file0"),
	{
		name: "list refs", covers: []string{"GET /git/{owner}/{repo}/info/refs"}, needs: readData,
		scope: api.ScopeReposRead, limitable: true,
		try: func(h *holder) bool {
			header := h.signed(http.MethodGet, h.repository, "")
			response, _ := h.send(http.MethodGet, h.repository+"/info/refs?service=git-upload-pack", header, "")
			return strings.Contains(response, h.commit.id)
		},
	},
	{
		name: "fetch", covers: []string{"POST /git/{owner}/{repo}/git-upload-pack"}, needs: readData,
		scope: api.ScopeReposRead, limitable: true,
		try: func(h *holder) bool {
			return strings.Contains(h.git("git-upload-pack", packetLine("want "+h.commit.id+"\n")+"0000"+packetLine("done\n")),
				"PACK")
		},
	},
	{
		name: "push", covers: []string{"POST /git/{owner}/{repo}/git-receive-pack"}, needs: writeData | contribute,
		scope: api.ScopeReposWrite, limitable: true, notInTurn: true,
		try: func(h *holder) bool { return h.push(rand.Text()) },
	},
	{
		name: "merge", covers: []string{"POST /api/repositories/{owner}/{repo}/merge"}, needs: writeData | contribute,
		scope: api.ScopeReposWrite, limitable: true, notInTurn: true,
		try: func(h *holder) bool {
			path := strings.Replace(h.repository, "/git/", "/api/repositories/", 1) + "/merge"
			return h.can(http.MethodPost, path, `{"branch":"main","review":"`+h.commit.id+"-"+h.commit.id+`"}`)
		},
	},
}

// routeRow calls a route that needs nothing from the scene. A {blob} in it becomes a random hash.
func routeRow(route, query, body string, needs rights, scope string) row {
	method, path, _ := strings.Cut(route, " ")
	return row{
		name: route, covers: []string{route}, needs: needs, scope: scope,
		try: func(h *holder) bool {
			hash := blossom.Hash(sha256.Sum256([]byte(rand.Text())))
			return h.can(method, strings.ReplaceAll(path, "{blob}", hash.String())+query, body)
		},
	}
}

func blockPath(file blossom.Descriptor) string { return "/api/media/blocked/" + file.SHA256.String() }

func (h *holder) uploadText() (file blossom.Descriptor) {
	response, ok := h.blossom(http.MethodPut, "/upload", blossom.Upload, newText())
	require.True(h, ok, response)
	require.NoError(h, json.Unmarshal([]byte(response), &file))
	return file
}

var adminRows = []row{
	{
		name: "audit entries", covers: []string{"GET /audit/entries"}, needs: moderate | sameCommunity,
		scope: api.ScopeAuditRead,
		try:   func(h *holder) bool { return h.sees(h.message.PubKey.String(), http.MethodGet, "/audit/entries", "") },
	},
	routeRow("GET /audit/checkpoint", "", "", enter, api.ScopeAuditRead),
	routeRow("GET /audit/proof", "?seq=1&size=2", "", enter, api.ScopeAuditRead),
	routeRow("GET /moderation/reports", "", "", moderate, ""),
	routeRow("GET /moderation/audit", "", "", moderate, ""),
	routeRow("GET /moderation/restricted", "", "", moderate, ""),
	routeRow("POST /api/invites", "", `{}`, moderate, ""),
	{
		name:   "admit someone with an earlier invite",
		covers: []string{"POST /api/invites/claim"}, needs: moderate,
		prepare: func(h *holder) func() bool {
			var invite struct {
				Code string `json:"code"`
			}
			if response, ok := h.call(http.MethodPost, "/api/invites", `{}`); ok {
				require.NoError(h, json.Unmarshal([]byte(response), &invite))
			}
			invitee := h.newHolder(person, h.target, client.Config{Key: nostrtest.Key(rand.Text())})
			return func() bool {
				return invite.Code != "" && invitee.can(http.MethodPost, "/api/invites/claim", `{"code":"`+invite.Code+`"}`)
			}
		},
	},
	{
		name: "name a channel in a guest's invite", covers: []string{"POST /api/invites"}, needs: moderate | manageChannel,
		widens: "channels",
		try: func(h *holder) bool {
			return h.can(http.MethodPost, "/api/invites", `{"role":"guest","channels":["`+sceneChannel+`"]}`)
		},
	},
	routeRow("GET /api/invites", "", "", moderate, ""),
	{
		name: "revoke an invite", covers: []string{"DELETE /api/invites/{id}"}, needs: moderate,
		prepare: func(h *holder) func() bool {
			owner := h.targetOwner()
			// The newest invite is listed first.
			require.True(h, owner.can(http.MethodPost, "/api/invites", `{"ttl_secs":2592000}`), owner.lastResponse)
			response, _ := owner.call(http.MethodGet, "/api/invites", "")
			var list struct {
				Invites []api.Invite `json:"invites"`
			}
			require.NoError(h, json.Unmarshal([]byte(response), &list))
			return func() bool { return h.can(http.MethodDelete, "/api/invites/"+list.Invites[0].ID, "") }
		},
	},
	{
		name: "revoke an invite by its code", covers: []string{"POST /api/invites/revoke"}, needs: moderate,
		prepare: func(h *holder) func() bool {
			var invite api.NewInvite
			response, _ := h.targetOwner().call(http.MethodPost, "/api/invites", `{}`)
			require.NoError(h, json.Unmarshal([]byte(response), &invite))
			return func() bool { return h.can(http.MethodPost, "/api/invites/revoke", `{"code":"`+invite.Code+`"}`) }
		},
	},
	routeRow("GET /api/media/usage", "", "", moderate, ""),
	{
		name: "block a file", covers: []string{"PUT /api/media/blocked/{blob}"}, needs: moderate,
		prepare: func(h *holder) func() bool {
			path := blockPath(h.targetOwner().uploadText())
			return func() bool { return h.can(http.MethodPut, path, "") }
		},
	},
	{
		name: "block a file of the channel", covers: []string{"PUT /api/media/blocked/{blob}"}, needs: moderate | readData,
		prepare: func(h *holder) func() bool {
			file := h.newHolder(person, h.host, client.Config{Key: nostrtest.Key(h.key("owner"))}).uploadText()
			h.command(h.owner, nostr.KindChat, h.inChannel(), attaching(file))
			return func() bool { return h.can(http.MethodPut, blockPath(file), "") }
		},
	},
	{
		name: "unblock a file", covers: []string{"DELETE /api/media/blocked/{blob}"}, needs: moderate,
		prepare: func(h *holder) func() bool {
			path := blockPath(h.targetOwner().uploadText())
			require.True(h, h.targetOwner().can(http.MethodPut, path, ""), h.lastResponse)
			return func() bool { return h.can(http.MethodDelete, path, "") }
		},
	},
	routeRow("GET /api/tokens", "", "", enter, ""),
	routeRow("POST /api/tokens", "", `{"name":"matrix","scopes":["messages:read"]}`, enter, ""),
	{
		name: "revoke an own token", covers: []string{"DELETE /api/tokens/{id}"}, needs: ownTokens,
		prepare: func(h *holder) func() bool {
			token := api.Token{ID: "00"}
			if response, ok := h.call(http.MethodPost, "/api/tokens", `{"name":"matrix","scopes":["files:read"]}`); ok {
				json.Unmarshal([]byte(response), &token)
			}
			return func() bool { return h.can(http.MethodDelete, "/api/tokens/"+token.ID, "") }
		},
	},
	{
		name: "NIP-86 management", covers: []string{"POST /{$}"}, needs: moderate,
		try: func(h *holder) bool {
			const body = `{"method":"listbannedpubkeys","params":[]}`
			header := h.signed(http.MethodPost, "/", body)
			header.Set("Content-Type", "application/nostr+json+rpc")
			response, _ := h.send(http.MethodPost, "/", header, body)
			return strings.Contains(response, `"result":[`)
		},
	},
	{
		name: "report a file", covers: []string{"PUT /report"},
		outlivesSession: true, // the signed event is the only credential

		try: func(h *holder) bool {
			if h.kind.isToken() {
				return false // the report's signature is the only credential
			}
			report := h.sign(nostr.KindReport, nostrtest.Tag("x", h.file.SHA256.String()))
			_, ok := h.send(http.MethodPut, "/report", http.Header{}, report)
			return ok
		},
	},
}
