package api

import "net/http"

// Pages and sockets that the gateway serves to anyone.
var (
	// OpenRelay opens a WebSocket, or returns the NIP-11 document or the web app.
	OpenRelay = page("GET /{$}", "text/html")
	// GetAsset returns a file of the web app.
	GetAsset = page("GET /assets/{file...}", "*/*")
	// GetServiceWorker returns the web app's service worker.
	GetServiceWorker = page("GET /sw.js", "text/javascript")
	// GetManifest returns the web app's manifest.
	GetManifest = page("GET /manifest.webmanifest", "application/manifest+json")
	// GetInfo returns the NIP-11 document.
	GetInfo = page("GET /info", "application/nostr+json")
	// OpenInvitePage returns instructions for joining, or redirects a browser to the web app.
	OpenInvitePage = page("GET /invite/{code}", "text/plain")
	// OpenRepositoryPage redirects a browser from a clone URL to the web app. It does not look up the
	// repository.
	OpenRepositoryPage = page("GET /git/{owner}/{repo}", "text/html")
	// OpenPairing opens a WebSocket for device pairing.
	OpenPairing = socket("GET /pair")
	// OpenHuddleAudio opens the audio WebSocket of a huddle. The client authenticates on the socket.
	OpenHuddleAudio = socket("GET /huddle/{channel}/audio")

	// ResolveName resolves a NIP-05 name.
	ResolveName = defineRaw[NameQuery, Stream](Route{
		Pattern: "GET /.well-known/nostr.json", Service: Gateway, Caller: Anyone, Produces: "application/json",
	})
)

func page(pattern, mediaType string) *Route {
	return defineRaw[Empty, Stream](Route{Pattern: pattern, Service: Gateway, Caller: Anyone, Produces: mediaType})
}

func socket(pattern string) *Route {
	return defineRaw[Empty, Stream](Route{
		Pattern: pattern, Service: Gateway, Caller: Anyone, Status: http.StatusSwitchingProtocols,
	})
}

// NameQuery selects a NIP-05 name.
type NameQuery struct {
	Name string `json:"-" query:"name"`
}
