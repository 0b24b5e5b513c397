package edge

import (
	"fmt"
	"net/http"
	"net/url"
)

const invitePage = `You are invited to the Nostr relay at %[1]s

Invite code: %[2]s

Open the relay in a Nostr client that supports NIP-43 and enter the code, or run:

    apiary client join --relay %[1]s %[2]s

Buzz's apps open this link: buzz://join?%[3]s

You may first need to accept the relay's /terms and /privacy policy and confirm your age.
If so, the command explains how.

Over HTTP: read the policy with GET /api/join-policy, accept it with
POST /api/invites/accept-policy, then send the code and receipt to POST /api/invites/claim.
`

// ServeInvite serves the landing page of an invite link. It does not look up the {code} wildcard,
// so the page cannot be used to guess codes.
func ServeInvite(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Referrer-Policy", "no-referrer")
	w.Header().Set("Cache-Control", "no-store")
	code := r.PathValue("code")
	handover := url.Values{"relay": {relayURL(r)}, "code": {code}}
	writeText(w, fmt.Sprintf(invitePage, relayURL(r), code, handover.Encode()))
}
