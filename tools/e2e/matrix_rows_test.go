package e2e_test

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"

	"github.com/google/uuid"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/apitoken"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/nostr/negentropy"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

var matrixRows = slices.Concat(socketReadRows, socketWriteRows, eventRows, fileRows, gitRows, workflowRows, adminRows)

// matrixExemptions lists the entry points that have no row, by reason.
var matrixExemptions = map[string][]string{
	"it only ends the client's own request":            {"CLOSE", "NEG-CLOSE"},
	"it only compares the IDs that NEG-OPEN selected":  {"NEG-MSG"},
	"it relays between two devices and stores nothing": {"GET /pair"},
	"it is public": {
		"GET /{$}", "GET /assets/{file...}", "GET /info", "GET /.well-known/nostr.json", "GET /invite/{code}",
		"GET /api/join-policy", "GET /terms", "GET /privacy",
	},
	"it is for non-members, and the invite code is the credential": {
		"POST /api/invites/claim", "POST /api/invites/accept-policy",
	},
	"the workflow's secret is the credential": {"POST /hooks/{id}"},
	"only operator keys can use it":           {"/operator/communities", "/operator/status", "GET /audit/{resource}"},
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
	{name: "log in", covers: []string{"AUTH"}, try: func(h *holder) bool { return h.dial().authenticated }},
	{
		name: "community history", covers: []string{"REQ"}, needs: sameCommunity,
		prepare: onSocket(func(s *socket) bool { return mentions(s.query(`{"kinds":[1]}`), s.note.ID.String()) }),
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
	liveRow("live messages", nostr.KindChat),
	liveRow("live typing indicators", nostr.KindTyping),
}

// liveRow subscribes before the loss of access, and looks for an event that is published after it.
func liveRow(name string, k nostr.Kind) row {
	prepare := func(h *holder) func() bool {
		s := h.dial()
		s.ask(wire.AppendReq(nil, "live", s.newMessages()), wire.LabelEOSE)
		return func() bool {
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
	return row{name: name, covers: []string{"REQ"}, needs: readChannel | sameCommunity | openSubscriptions, prepare: prepare}
}

var socketWriteRows = []row{
	{
		name: "post a note", covers: []string{"EVENT"}, needs: post,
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
		name: "react", covers: []string{"EVENT"}, needs: writeData,
		prepare: onSocket(func(s *socket) bool {
			return s.publish(nostr.KindReaction, eTag(s.message), nostrtest.Content("+"))
		}),
	},
	{
		name: "rename the channel", covers: []string{"EVENT"}, needs: post | manageChannel,
		prepare: onSocket(func(s *socket) bool {
			return s.publish(nostr.KindEditMetadata, s.inChannel(), nostrtest.Tag("name", rand.Text()))
		}),
	},
	{
		name: "add a channel member", covers: []string{"EVENT"}, needs: post | writeChannel,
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

// queryRow looks for the scene's reply in the response to a POST. In body, MESSAGE stands for the ID
// of the message that the reply answers.
func queryRow(name, path, body string) row {
	return row{
		name: name, covers: []string{"POST " + path}, needs: readData, scope: apitoken.MessagesRead, limitable: true,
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
	queryRow("HTTP search", "/search", `{"query":"`+sceneWord+`","channels":["`+sceneChannel+`"]}`),
	{
		name: "channel window", covers: []string{"POST /query"}, needs: readData,
		scope: apitoken.MessagesRead, limitable: true,
		try: func(h *holder) bool {
			return h.sees(h.message.ID.String(), http.MethodPost, "/query", `[{`+channelFilter+`,"top_level":true,"limit":200}]`)
		},
	},
	{
		name: "HTTP count", covers: []string{"POST /count"}, needs: readData, scope: apitoken.MessagesRead, limitable: true,
		try: func(h *holder) bool {
			return h.sees(`"count":1`, http.MethodPost, "/count", `[{`+channelFilter+`,"ids":["`+h.message.ID.String()+`"]}]`)
		},
	},
	{
		name: "HTTP message", covers: []string{"POST /events"}, needs: post | writeChannel,
		scope: apitoken.MessagesWrite, limitable: true,
		try: func(h *holder) bool {
			return h.sees(`"accepted":true`, http.MethodPost, "/events", h.sign(nostr.KindChat, h.inChannel()))
		},
	},
}

// downloadRow requests the scene's attachment at prefix, its hash and suffix.
func downloadRow(name, prefix, suffix string) row {
	return row{
		name: name, covers: []string{"GET " + prefix + "{blob}"}, needs: readData, scope: apitoken.FilesRead,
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
		name: route, covers: []string{route}, needs: post, scope: apitoken.FilesWrite,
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
		name: "mirror a file", covers: []string{"PUT /mirror"}, needs: post, scope: apitoken.FilesWrite,
		try: func(h *holder) bool {
			file := rand.Text()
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
		name: "list own files", covers: []string{"GET /list/{pubkey}"}, scope: apitoken.FilesRead,
		try: func(h *holder) bool {
			header := h.authorized(blossom.List, blossom.Hash{})
			_, ok := h.send(http.MethodGet, "/list/"+h.cfg.Key.PubKey().String(), header, "")
			return ok
		},
	},
	{
		name: "delete an own file", covers: []string{"DELETE /{blob}"}, needs: ownData, scope: apitoken.FilesWrite,
		prepare: func(h *holder) func() bool {
			file := rand.Text()
			h.blossom(http.MethodPut, "/upload", blossom.Upload, file)
			hash := blossom.Hash(sha256.Sum256([]byte(file)))
			return func() bool {
				_, ok := h.send(http.MethodDelete, "/"+hash.String(), h.authorized(blossom.Delete, hash), "")
				return ok
			}
		},
	},
}

var gitRows = []row{
	{
		name: "list refs", covers: []string{"GET /git/{owner}/{repo}/info/refs"}, needs: readData,
		scope: apitoken.ReposRead, limitable: true,
		try: func(h *holder) bool {
			header := h.signed(http.MethodGet, h.repository, "")
			response, _ := h.send(http.MethodGet, h.repository+"/info/refs?service=git-upload-pack", header, "")
			return strings.Contains(response, h.commit.id)
		},
	},
	{
		name: "fetch", covers: []string{"POST /git/{owner}/{repo}/git-upload-pack"}, needs: readData,
		scope: apitoken.ReposRead, limitable: true,
		try: func(h *holder) bool {
			return strings.Contains(h.git("git-upload-pack", packetLine("want "+h.commit.id+"\n")+"0000"+packetLine("done\n")),
				"PACK")
		},
	},
	{
		name: "push", covers: []string{"POST /git/{owner}/{repo}/git-receive-pack"}, needs: writeData,
		scope: apitoken.ReposWrite, limitable: true,
		try: func(h *holder) bool { return h.push(rand.Text()) },
	},
}

// runRow reads a route about the scene's workflow run.
func runRow(name, path string) row {
	return row{
		name: name, covers: []string{"GET " + path}, needs: readData, scope: apitoken.WorkflowsRead,
		try: func(h *holder) bool {
			return h.can(http.MethodGet, strings.NewReplacer("{id}", h.workflow, "{run}", h.run).Replace(path), "")
		},
	}
}

// saveWorkflow reports whether the holder can save a workflow in the scene's channel.
func (s *socket) saveWorkflow(id string) bool {
	return s.publish(nostr.KindWorkflow, s.inChannel(), nostrtest.Tag("d", id),
		nostrtest.Content("name: Wait\ntrigger: {on: manual}\nsteps: [{id: a, action: delay, duration: 1h}]"))
}

var workflowRows = []row{
	runRow("list runs", "/workflows/{id}/runs"),
	runRow("read a run", "/workflows/{id}/runs/{run}"),
	runRow("list approvals", "/workflows/{id}/runs/{run}/approvals"),
	routeRow("POST /workflows/validate", "", gatedWorkflow("any", "approved"), enter, ""),
	{
		name: "save a workflow", covers: []string{"EVENT"}, needs: post | writeChannel,
		prepare: onSocket(func(s *socket) bool { return s.saveWorkflow(uuid.NewString()) }),
	},
	{
		name: "approve", covers: []string{"EVENT"}, needs: writeData,
		prepare: func(h *holder) func() bool {
			s := h.dial()
			approval := nostrtest.Tag("d", s.awaitApproval(s.startRun()))
			return func() bool { return s.publish(nostr.KindGrantApproval, approval) }
		},
	},
	{
		name: "cancel a run", covers: []string{"POST /workflows/{id}/runs/{run}/cancel"},
		needs: writeData | manageChannel,
		prepare: func(h *holder) func() bool {
			path := fmt.Sprintf("/workflows/%s/runs/%s/cancel", h.workflow, h.startRun())
			return func() bool { return h.can(http.MethodPost, path, "") }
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

var adminRows = []row{
	{
		name: "audit entries", covers: []string{"GET /audit/entries"}, needs: moderate | sameCommunity,
		scope: apitoken.AuditRead,
		try:   func(h *holder) bool { return h.sees(h.message.PubKey.String(), http.MethodGet, "/audit/entries", "") },
	},
	routeRow("GET /audit/checkpoint", "", "", enter, apitoken.AuditRead),
	routeRow("GET /audit/proof", "?seq=1&size=2", "", enter, apitoken.AuditRead),
	routeRow("GET /moderation/reports", "", "", moderate, ""),
	routeRow("GET /moderation/audit", "", "", moderate, ""),
	routeRow("GET /moderation/restricted", "", "", moderate, ""),
	routeRow("POST /api/invites", "", `{}`, moderate, ""),
	routeRow("GET /api/media/usage", "", "", moderate, ""),
	routeRow("GET /api/media/settings", "", "", moderate, ""),
	routeRow("PUT /api/media/settings", "", `{"attachments":"local"}`, moderate, ""),
	routeRow("PUT /api/media/blocked/{blob}", "", "", moderate, ""),
	routeRow("DELETE /api/media/blocked/{blob}", "", "", moderate, ""),
	routeRow("GET /api/tokens", "", "", enter, ""),
	routeRow("POST /api/tokens", "", `{"name":"matrix","scopes":["messages:read"]}`, enter, ""),
	{
		name: "revoke an own token", covers: []string{"DELETE /api/tokens/{id}"}, needs: ownData,
		prepare: func(h *holder) func() bool {
			token := apitoken.Token{ID: "00"}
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
