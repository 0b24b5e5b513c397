package gateway

import (
	"log/slog"
	"net/http"

	"github.com/apiary-relay/apiary/pkg/httpproxy"
	"github.com/apiary-relay/apiary/services/gateway/internal/edge"
	"github.com/apiary-relay/apiary/services/gateway/internal/httpapi"
	"github.com/apiary-relay/apiary/services/gateway/internal/pairing"
)

// addRoutes registers every route that is served on a community's hosts.
//
// The gateway authenticates a proxied route if it is wrapped in RequireMember. Otherwise the body
// is streamed and the owning service must authenticate the request.
func addRoutes(r *edge.Router, relay *edge.Relay, api *httpapi.API, pair *pairing.Server, deps Deps, log *slog.Logger) {
	r.Handle("GET /{$}", relay.App.Page(relay.ServeRoot))
	r.Handle("GET /assets/{file...}", relay.App.ServeAsset)
	r.Handle("GET /info", relay.ServeInfo)
	r.Handle("GET /.well-known/nostr.json", relay.ServeNames)

	r.Handle("POST /events", api.Submit)
	r.Handle("POST /query", api.Query)
	r.Handle("POST /count", api.Count)

	r.Handle("POST /{$}", api.Manage)
	r.Handle("GET /moderation/reports", api.Reports)
	r.Handle("GET /moderation/audit", api.Audit)
	r.Handle("GET /moderation/restricted", api.Restricted)

	r.Handle("GET /invite/{code}", relay.App.Invite(edge.ServeInvite))
	r.Handle("POST /api/invites", api.MintInvite)
	r.Handle("POST /api/invites/claim", api.ClaimInvite)
	r.Handle("POST /api/invites/accept-policy", api.AcceptPolicy)
	r.Handle("GET /api/join-policy", api.JoinPolicy)
	r.Handle("GET /terms", api.Terms)
	r.Handle("GET /privacy", api.Privacy)

	if deps.Pairing != nil {
		r.Handle("GET /pair", pair.ServeHTTP)
	}

	proxy := func(backend http.RoundTripper, authFailed int) http.HandlerFunc {
		return httpproxy.New(api.AccessLog.Transport(backend, authFailed), log).ServeHTTP
	}

	if deps.Audit != nil {
		audit := proxy(deps.Audit, http.StatusUnauthorized)
		r.Handle("GET /audit/entries", api.RequireMember(0, audit))
		r.Handle("GET /audit/checkpoint", api.RequireMember(0, audit))
		r.Handle("GET /audit/proof", api.RequireMember(0, audit))
	}

	if deps.Workflow != nil {
		workflow := proxy(deps.Workflow, http.StatusUnauthorized)
		r.Handle("POST /hooks/{id}", proxy(deps.Workflow, http.StatusNotFound)) // a wrong secret gets 404
		r.Handle("POST /workflows/validate", api.RequireMember(64<<10, workflow))
		r.Handle("GET /workflows/{id}/runs", api.RequireMember(0, workflow))
		r.Handle("GET /workflows/{id}/runs/{run}", api.RequireMember(0, workflow))
		r.Handle("GET /workflows/{id}/runs/{run}/approvals", api.RequireMember(0, workflow))
		r.Handle("POST /workflows/{id}/runs/{run}/cancel", api.RequireMember(0, workflow))
	}

	if deps.Media != nil {
		media := proxy(deps.Media, http.StatusUnauthorized)
		r.Handle("GET /{blob}", media)
		r.Handle("DELETE /{blob}", media)
		r.Handle("HEAD /upload", media)
		r.Handle("PUT /upload", media)
		r.Handle("HEAD /media", media)
		r.Handle("PUT /media", media)
		r.Handle("PUT /mirror", media)
		r.Handle("PUT /report", api.ReportBlob)
		r.Handle("GET /list/{pubkey}", media)
		r.Handle("GET /media/{blob}", media)
		r.Handle("PUT /media/upload", media)
		r.Handle("GET /api/media/usage", api.RequireMember(0, media))
		r.Handle("GET /api/media/settings", api.RequireMember(0, media))
		r.Handle("PUT /api/media/settings", api.RequireMember(1<<10, media))
		r.Handle("PUT /api/media/blocked/{blob}", api.RequireMember(0, media))
		r.Handle("DELETE /api/media/blocked/{blob}", api.RequireMember(0, media))
	}
}
