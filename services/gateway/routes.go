package gateway

import (
	"fmt"
	"log/slog"
	"net/http"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/httpapi"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/authz"
	"github.com/apiary-relay/apiary/services/gateway/internal/clientapi"
	"github.com/apiary-relay/apiary/services/gateway/internal/edge"
	"github.com/apiary-relay/apiary/services/gateway/internal/huddle"
	"github.com/apiary-relay/apiary/services/gateway/internal/pairing"
)

// addRoutes registers every route that is served on a community's hosts.
//
// The gateway authenticates a proxied route if it is wrapped in RequireMember. Otherwise the body
// is streamed and the owning service must authenticate the request.
func addRoutes(r *edge.Router, relay *edge.Relay, a *clientapi.API, pair *pairing.Server, deps Deps, log *slog.Logger) {
	r.Handle("GET /{$}", relay.App.Page(relay.ServeRoot))
	r.Handle("GET /assets/{file...}", relay.App.ServeAsset)
	r.Handle("GET /sw.js", relay.App.File("sw.js", "text/javascript; charset=utf-8"))
	r.Handle("GET /manifest.webmanifest", relay.App.File("manifest.webmanifest", "application/manifest+json"))
	r.Handle("GET /info", relay.ServeInfo)
	r.Handle("GET /.well-known/nostr.json", relay.ServeNames)

	r.Handle("POST /events", a.AllowToken(a.Submit, api.ScopeMessagesWrite))
	r.Handle("POST /query", a.AllowToken(a.Query, api.ScopeMessagesRead))
	r.Handle("POST /search", a.AllowToken(a.SearchText, api.ScopeMessagesRead))
	r.Handle("POST /count", a.AllowToken(a.Count, api.ScopeMessagesRead))
	r.Handle("GET /api/ids/{prefix}", a.CompleteID)

	r.Handle("POST /api/history", a.AllowToken(a.History, api.ScopeMessagesRead))
	r.Handle("GET /api/unread", a.AllowToken(a.Unread, api.ScopeMessagesRead))
	r.Handle("POST /api/read", a.AllowToken(a.MarkRead, api.ScopeMessagesWrite))

	r.Handle("POST /api/tokens", a.CreateToken)
	r.Handle("GET /api/tokens", a.ListTokens)
	r.Handle("DELETE /api/tokens/{id}", a.RevokeToken)

	r.Handle("POST /{$}", a.Manage)
	r.Handle("GET /moderation/reports", a.Reports)
	r.Handle("GET /moderation/audit", a.Audit)
	r.Handle("GET /moderation/restricted", a.Restricted)

	r.Handle("GET /invite/{code}", relay.App.Invite(edge.ServeInvite))
	r.Handle("POST /api/invites", a.MintInvite)
	r.Handle("GET /api/invites", a.ListInvites)
	r.Handle("DELETE /api/invites/{id}", a.RevokeInvite)
	r.Handle("POST /api/invites/claim", a.ClaimInvite)
	r.Handle("POST /api/invites/accept-policy", a.AcceptPolicy)
	r.Handle("GET /api/join-policy", a.JoinPolicy)
	r.Handle("GET /api/join-policy/terms", a.Terms)
	r.Handle("GET /api/join-policy/privacy", a.Privacy)
	r.Handle("GET /terms", a.Terms)
	r.Handle("GET /privacy", a.Privacy)

	if deps.Pairing != nil {
		r.Handle("GET /pair", pair.ServeHTTP)
	}

	proxy := func(backend http.RoundTripper, authFailed int) http.HandlerFunc {
		return httpapi.NewProxy(a.AccessLog.Transport(backend, authFailed), log).ServeHTTP
	}

	ingest := proxy(deps.Ingest, http.StatusUnauthorized)
	r.Handle("GET /api/groups", a.RequireMember(0, ingest))
	r.Handle("POST /api/groups", a.RequireMember(4<<10, ingest))
	r.Handle("GET /api/groups/{handle}", a.RequireMember(0, ingest))
	r.Handle("POST /api/groups/{handle}", a.RequireMember(16<<10, ingest))
	r.Handle("DELETE /api/groups/{handle}", a.RequireMember(0, ingest))
	r.Handle("PUT /api/groups/{handle}/channels/{channel}", a.RequireMember(0, ingest))
	r.Handle("DELETE /api/groups/{handle}/channels/{channel}", a.RequireMember(0, ingest))

	scim := a.AllowToken(a.RequireMember(1<<20, ingest), api.ScopeSCIM)
	r.Handle("GET /scim/v2/{path...}", scim)
	r.Handle("POST /scim/v2/{path...}", scim)
	r.Handle("PUT /scim/v2/{path...}", scim)
	r.Handle("PATCH /scim/v2/{path...}", scim)
	r.Handle("DELETE /scim/v2/{path...}", scim)
	r.Handle("GET /api/scim", a.RequireMember(0, ingest))

	r.Handle("GET /api/sign-in", ingest)
	r.Handle("POST /api/sign-in/start", a.RequireKey(ingest))
	r.Handle("GET /api/sign-in/callback", clientapi.SignInCallback)
	r.Handle("POST /api/sign-in/finish", a.RequireKey(ingest))
	r.Handle("POST /api/sign-in/logout", ingest)
	r.Handle("GET /api/sign-in/provider", a.RequireMember(0, ingest))
	r.Handle("PUT /api/sign-in/provider", a.RequireMember(64<<10, ingest))
	r.Handle("DELETE /api/sign-in/provider", a.RequireMember(0, ingest))
	r.Handle("GET /api/sign-in/people", a.RequireMember(0, ingest))

	if deps.Audit != nil {
		audit := proxy(deps.Audit, http.StatusUnauthorized)
		r.Handle("GET /audit/entries", a.AllowToken(a.RequireMember(0, audit), api.ScopeAuditRead))
		r.Handle("GET /audit/checkpoint", a.AllowToken(a.RequireMember(0, audit), api.ScopeAuditRead))
		r.Handle("GET /audit/proof", a.AllowToken(a.RequireMember(0, audit), api.ScopeAuditRead))
	}

	if deps.Workflow != nil {
		workflow := proxy(deps.Workflow, http.StatusUnauthorized)
		hooks := proxy(deps.Workflow, http.StatusNotFound) // a wrong secret gets 404
		r.Handle("POST /hooks/{id}", hooks)
		r.Handle("POST /webhooks/{id}", hooks)
		r.Handle("POST /webhooks/{id}/{secret}", hooks)
		r.Handle("POST /api/webhooks", a.RequireMember(4<<10, workflow))
		r.Handle("GET /api/webhooks", a.RequireMember(0, workflow))
		r.Handle("DELETE /api/webhooks/{id}", a.RequireMember(0, workflow))
		r.Handle("POST /workflows/validate", a.RequireMember(64<<10, workflow))
		r.Handle("GET /workflows/settings", a.RequireMember(0, workflow))
		r.Handle("GET /workflows/{id}", a.RequireMember(0, workflow))
		r.Handle("POST /workflows/{id}/disable", a.RequireMember(0, workflow))
		r.Handle("POST /workflows/{id}/enable", a.RequireMember(0, workflow))
		r.Handle("PUT /workflows/{id}/secrets/{name}", a.RequireMember(64<<10, workflow))
		r.Handle("DELETE /workflows/{id}/secrets/{name}", a.RequireMember(0, workflow))
		r.Handle("GET /workflows/{id}/runs", a.AllowToken(a.RequireMember(0, workflow), api.ScopeWorkflowsRead))
		r.Handle("GET /workflows/{id}/runs/{run}", a.AllowToken(a.RequireMember(0, workflow), api.ScopeWorkflowsRead))
		r.Handle("GET /workflows/{id}/runs/{run}/approvals",
			a.AllowToken(a.RequireMember(0, workflow), api.ScopeWorkflowsRead))
		r.Handle("POST /workflows/{id}/runs/{run}/cancel", a.RequireMember(0, workflow))

		r.Handle("GET /api/notifications", a.RequireMember(0, workflow))
		r.Handle("POST /api/notifications/preferences", a.RequireMember(api.MaxPreferencesSize, workflow))
		r.Handle("POST /api/notifications/devices", a.RequireMember(4<<10, workflow))
		r.Handle("DELETE /api/notifications/devices/{id}", a.RequireMember(0, workflow))
		r.Handle("PUT /api/notifications/email", a.RequireMember(1<<10, workflow))
		r.Handle("POST /api/notifications/email/verify", a.RequireMember(1<<10, workflow))
		r.Handle("DELETE /api/notifications/email", a.RequireMember(0, workflow))
		r.Handle("PUT /api/notifications/settings", a.RequireMember(1<<10, workflow))
		r.Handle("POST /api/notifications/activity", a.RequireMember(1<<10, workflow))
		r.Handle("GET /unsubscribe/{token}", hooks)
		r.Handle("POST /unsubscribe/{token}", hooks)
	}

	if deps.Media != nil {
		media := proxy(deps.Media, http.StatusUnauthorized)
		r.Handle("GET /{blob}", a.AllowToken(media, api.ScopeFilesRead))
		r.Handle("DELETE /{blob}", a.AllowToken(media, api.ScopeFilesWrite))
		r.Handle("HEAD /upload", a.AllowToken(media, api.ScopeFilesWrite))
		r.Handle("PUT /upload", a.AllowToken(media, api.ScopeFilesWrite))
		r.Handle("HEAD /media", a.AllowToken(media, api.ScopeFilesWrite))
		r.Handle("PUT /media", a.AllowToken(media, api.ScopeFilesWrite))
		r.Handle("PUT /mirror", a.AllowToken(media, api.ScopeFilesWrite))
		r.Handle("PUT /report", a.ReportBlob)
		r.Handle("GET /list/{pubkey}", a.AllowToken(media, api.ScopeFilesRead))
		r.Handle("GET /media/{blob}", a.AllowToken(media, api.ScopeFilesRead))
		r.Handle("PUT /media/upload", a.AllowToken(media, api.ScopeFilesWrite))
		r.Handle("GET /api/media/usage", a.RequireMember(0, media))
		r.Handle("GET /api/media/settings", a.RequireMember(0, media))
		r.Handle("PUT /api/media/settings", a.RequireMember(1<<10, media))
		r.Handle("PUT /api/media/blocked/{blob}", a.RequireMember(0, media))
		r.Handle("DELETE /api/media/blocked/{blob}", a.RequireMember(0, media))

		git := a.AllowToken(skipChallenges(media, proxy(deps.Media, 0)), api.ScopeReposRead, api.ScopeReposWrite)
		r.Handle("GET /git/{owner}/{repo}/info/refs", git)
		r.Handle("POST /git/{owner}/{repo}/git-upload-pack", git)
		r.Handle("POST /git/{owner}/{repo}/git-receive-pack", git)
	}
}

// addHuddles registers the audio route, and advertises it unless it is disabled.
func (s *Service) addHuddles(r *edge.Router, authorizer *authz.Authorizer, deps Deps, log *slog.Logger) error {
	cfg := huddle.Config{
		Disabled: s.cfg.DisableHuddles || deps.Huddles == nil, AuthWindow: authWindow, RPCTimeout: s.cfg.RPCTimeout,
	}
	huddles, err := huddle.New(cfg, huddle.Deps{
		Log: log, Meter: deps.Meter, Bus: deps.Huddles, Ingest: ingestv1.NewHuddleServiceClient(deps.Ingest),
		Authz: authorizer, AccessLog: s.accessLog, Revocations: s.revocations, Revalidator: s.revalidator,
	})
	if err != nil {
		return fmt.Errorf("create gateway metrics: %w", err)
	}
	if !cfg.Disabled {
		s.relay.Info.Extensions = append(s.relay.Info.Extensions, huddle.Extension)
	}
	upgrader := huddle.Upgrader(s.relay.Upgrader)
	r.Handle("GET /huddle/{channel}/audio", func(w http.ResponseWriter, r *http.Request) {
		//nolint:contextcheck // the socket outlives the request
		s.relay.ServeWebSocket(w, r, upgrader, huddles.Starter(r.PathValue("channel")))
	})
	return nil
}

// skipChallenges sends requests without credentials to a proxy that does not audit 401 responses.
// Git starts every operation with such a request.
func skipChallenges(audited, unaudited http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") == "" {
			unaudited(w, r)
		} else {
			audited(w, r)
		}
	}
}
