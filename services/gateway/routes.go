package gateway

import (
	"fmt"
	"log/slog"
	"net/http"

	"github.com/apiary-relay/apiary/pkg/httpproxy"
	"github.com/apiary-relay/apiary/pkg/nostr/apitoken"
	"github.com/apiary-relay/apiary/pkg/nostr/notification"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/authz"
	"github.com/apiary-relay/apiary/services/gateway/internal/edge"
	"github.com/apiary-relay/apiary/services/gateway/internal/httpapi"
	"github.com/apiary-relay/apiary/services/gateway/internal/huddle"
	"github.com/apiary-relay/apiary/services/gateway/internal/pairing"
)

// addRoutes registers every route that is served on a community's hosts.
//
// The gateway authenticates a proxied route if it is wrapped in RequireMember. Otherwise the body
// is streamed and the owning service must authenticate the request.
func addRoutes(r *edge.Router, relay *edge.Relay, api *httpapi.API, pair *pairing.Server, deps Deps, log *slog.Logger) {
	r.Handle("GET /{$}", relay.App.Page(relay.ServeRoot))
	r.Handle("GET /assets/{file...}", relay.App.ServeAsset)
	r.Handle("GET /sw.js", relay.App.File("sw.js", "text/javascript; charset=utf-8"))
	r.Handle("GET /manifest.webmanifest", relay.App.File("manifest.webmanifest", "application/manifest+json"))
	r.Handle("GET /info", relay.ServeInfo)
	r.Handle("GET /.well-known/nostr.json", relay.ServeNames)

	r.Handle("POST /events", api.AllowToken(api.Submit, apitoken.MessagesWrite))
	r.Handle("POST /query", api.AllowToken(api.Query, apitoken.MessagesRead))
	r.Handle("POST /search", api.AllowToken(api.SearchText, apitoken.MessagesRead))
	r.Handle("POST /count", api.AllowToken(api.Count, apitoken.MessagesRead))
	r.Handle("GET /api/ids/{prefix}", api.CompleteID)

	r.Handle("POST /api/history", api.AllowToken(api.History, apitoken.MessagesRead))
	r.Handle("GET /api/unread", api.AllowToken(api.Unread, apitoken.MessagesRead))
	r.Handle("POST /api/read", api.AllowToken(api.MarkRead, apitoken.MessagesWrite))

	r.Handle("POST /api/tokens", api.CreateToken)
	r.Handle("GET /api/tokens", api.ListTokens)
	r.Handle("DELETE /api/tokens/{id}", api.RevokeToken)

	r.Handle("POST /{$}", api.Manage)
	r.Handle("GET /moderation/reports", api.Reports)
	r.Handle("GET /moderation/audit", api.Audit)
	r.Handle("GET /moderation/restricted", api.Restricted)

	r.Handle("GET /invite/{code}", relay.App.Invite(edge.ServeInvite))
	r.Handle("POST /api/invites", api.MintInvite)
	r.Handle("GET /api/invites", api.ListInvites)
	r.Handle("DELETE /api/invites/{id}", api.RevokeInvite)
	r.Handle("POST /api/invites/claim", api.ClaimInvite)
	r.Handle("POST /api/invites/accept-policy", api.AcceptPolicy)
	r.Handle("GET /api/join-policy", api.JoinPolicy)
	r.Handle("GET /api/join-policy/terms", api.Terms)
	r.Handle("GET /api/join-policy/privacy", api.Privacy)
	r.Handle("GET /terms", api.Terms)
	r.Handle("GET /privacy", api.Privacy)

	if deps.Pairing != nil {
		r.Handle("GET /pair", pair.ServeHTTP)
	}

	proxy := func(backend http.RoundTripper, authFailed int) http.HandlerFunc {
		return httpproxy.New(api.AccessLog.Transport(backend, authFailed), log).ServeHTTP
	}

	ingest := proxy(deps.Ingest, http.StatusUnauthorized)
	r.Handle("GET /api/groups", api.RequireMember(0, ingest))
	r.Handle("POST /api/groups", api.RequireMember(4<<10, ingest))
	r.Handle("GET /api/groups/{handle}", api.RequireMember(0, ingest))
	r.Handle("POST /api/groups/{handle}", api.RequireMember(16<<10, ingest))
	r.Handle("DELETE /api/groups/{handle}", api.RequireMember(0, ingest))
	r.Handle("PUT /api/groups/{handle}/channels/{channel}", api.RequireMember(0, ingest))
	r.Handle("DELETE /api/groups/{handle}/channels/{channel}", api.RequireMember(0, ingest))

	scim := api.AllowToken(api.RequireMember(1<<20, ingest), apitoken.SCIM)
	r.Handle("GET /scim/v2/{path...}", scim)
	r.Handle("POST /scim/v2/{path...}", scim)
	r.Handle("PUT /scim/v2/{path...}", scim)
	r.Handle("PATCH /scim/v2/{path...}", scim)
	r.Handle("DELETE /scim/v2/{path...}", scim)
	r.Handle("GET /api/scim", api.RequireMember(0, ingest))

	r.Handle("GET /api/sign-in", ingest)
	r.Handle("POST /api/sign-in/start", api.RequireKey(ingest))
	r.Handle("GET /api/sign-in/callback", httpapi.SignInCallback)
	r.Handle("POST /api/sign-in/finish", api.RequireKey(ingest))
	r.Handle("POST /api/sign-in/logout", ingest)
	r.Handle("GET /api/sign-in/provider", api.RequireMember(0, ingest))
	r.Handle("PUT /api/sign-in/provider", api.RequireMember(64<<10, ingest))
	r.Handle("DELETE /api/sign-in/provider", api.RequireMember(0, ingest))
	r.Handle("GET /api/sign-in/people", api.RequireMember(0, ingest))

	if deps.Audit != nil {
		audit := proxy(deps.Audit, http.StatusUnauthorized)
		r.Handle("GET /audit/entries", api.AllowToken(api.RequireMember(0, audit), apitoken.AuditRead))
		r.Handle("GET /audit/checkpoint", api.AllowToken(api.RequireMember(0, audit), apitoken.AuditRead))
		r.Handle("GET /audit/proof", api.AllowToken(api.RequireMember(0, audit), apitoken.AuditRead))
	}

	if deps.Workflow != nil {
		workflow := proxy(deps.Workflow, http.StatusUnauthorized)
		hooks := proxy(deps.Workflow, http.StatusNotFound) // a wrong secret gets 404
		r.Handle("POST /hooks/{id}", hooks)
		r.Handle("POST /webhooks/{id}", hooks)
		r.Handle("POST /webhooks/{id}/{secret}", hooks)
		r.Handle("POST /api/webhooks", api.RequireMember(4<<10, workflow))
		r.Handle("GET /api/webhooks", api.RequireMember(0, workflow))
		r.Handle("DELETE /api/webhooks/{id}", api.RequireMember(0, workflow))
		r.Handle("POST /workflows/validate", api.RequireMember(64<<10, workflow))
		r.Handle("GET /workflows/settings", api.RequireMember(0, workflow))
		r.Handle("GET /workflows/{id}", api.RequireMember(0, workflow))
		r.Handle("POST /workflows/{id}/disable", api.RequireMember(0, workflow))
		r.Handle("POST /workflows/{id}/enable", api.RequireMember(0, workflow))
		r.Handle("PUT /workflows/{id}/secrets/{name}", api.RequireMember(64<<10, workflow))
		r.Handle("DELETE /workflows/{id}/secrets/{name}", api.RequireMember(0, workflow))
		r.Handle("GET /workflows/{id}/runs", api.AllowToken(api.RequireMember(0, workflow), apitoken.WorkflowsRead))
		r.Handle("GET /workflows/{id}/runs/{run}", api.AllowToken(api.RequireMember(0, workflow), apitoken.WorkflowsRead))
		r.Handle("GET /workflows/{id}/runs/{run}/approvals",
			api.AllowToken(api.RequireMember(0, workflow), apitoken.WorkflowsRead))
		r.Handle("POST /workflows/{id}/runs/{run}/cancel", api.RequireMember(0, workflow))

		r.Handle("GET /api/notifications", api.RequireMember(0, workflow))
		r.Handle("POST /api/notifications/preferences", api.RequireMember(notification.MaxBodySize, workflow))
		r.Handle("POST /api/notifications/devices", api.RequireMember(4<<10, workflow))
		r.Handle("DELETE /api/notifications/devices/{id}", api.RequireMember(0, workflow))
		r.Handle("PUT /api/notifications/email", api.RequireMember(1<<10, workflow))
		r.Handle("POST /api/notifications/email/verify", api.RequireMember(1<<10, workflow))
		r.Handle("DELETE /api/notifications/email", api.RequireMember(0, workflow))
		r.Handle("PUT /api/notifications/settings", api.RequireMember(1<<10, workflow))
		r.Handle("POST /api/notifications/activity", api.RequireMember(1<<10, workflow))
		r.Handle("GET /unsubscribe/{token}", hooks)
		r.Handle("POST /unsubscribe/{token}", hooks)
	}

	if deps.Media != nil {
		media := proxy(deps.Media, http.StatusUnauthorized)
		r.Handle("GET /{blob}", api.AllowToken(media, apitoken.FilesRead))
		r.Handle("DELETE /{blob}", api.AllowToken(media, apitoken.FilesWrite))
		r.Handle("HEAD /upload", api.AllowToken(media, apitoken.FilesWrite))
		r.Handle("PUT /upload", api.AllowToken(media, apitoken.FilesWrite))
		r.Handle("HEAD /media", api.AllowToken(media, apitoken.FilesWrite))
		r.Handle("PUT /media", api.AllowToken(media, apitoken.FilesWrite))
		r.Handle("PUT /mirror", api.AllowToken(media, apitoken.FilesWrite))
		r.Handle("PUT /report", api.ReportBlob)
		r.Handle("GET /list/{pubkey}", api.AllowToken(media, apitoken.FilesRead))
		r.Handle("GET /media/{blob}", api.AllowToken(media, apitoken.FilesRead))
		r.Handle("PUT /media/upload", api.AllowToken(media, apitoken.FilesWrite))
		r.Handle("GET /api/media/usage", api.RequireMember(0, media))
		r.Handle("GET /api/media/settings", api.RequireMember(0, media))
		r.Handle("PUT /api/media/settings", api.RequireMember(1<<10, media))
		r.Handle("PUT /api/media/blocked/{blob}", api.RequireMember(0, media))
		r.Handle("DELETE /api/media/blocked/{blob}", api.RequireMember(0, media))

		git := api.AllowToken(skipChallenges(media, proxy(deps.Media, 0)), apitoken.ReposRead, apitoken.ReposWrite)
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
