package credential

import (
	"context"
	"slices"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/names"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// authenticationKinds prove possession of a key. A signed one would outlive the credential that asked for it.
var authenticationKinds = []nostr.Kind{nostr.KindAuth, nostr.KindHTTPAuth, nostr.KindBlossomAuth}

// Admit returns an error unless an unsigned event and its effects are within what t was granted. Every event that the
// relay signs for a credential passes it. It tags the mentions in a script's message, and returns the Request of a
// message that has an idempotency key.
func (s *Server) Admit(
	ctx context.Context, r txn.Reader, t api.Token, ev *nostr.Event, idempotencyKey string,
) (request *Request, err error) {
	if err := permit(ctx, r, t, ev); err != nil {
		return nil, err
	}
	if idempotencyKey != "" && kind.IsMessage(ev.Kind) {
		channel, _ := ev.Channel()
		if request, err = s.newRequest(ctx, r, t.ID, channel, idempotencyKey); err != nil {
			return nil, err
		}
	}
	if t.IsSession() || t.IsTurn() {
		return request, nil
	}
	tagged := *ev // a failed attempt must leave ev as it was
	tagged.Tags = slices.Clone(ev.Tags)
	if err := names.TagMentions(ctx, r, &tagged); err != nil { // a script need not be able to read the names
		return nil, err
	}
	ev.Tags = tagged.Tags
	return request, nil
}

func permit(ctx context.Context, r txn.Reader, t api.Token, ev *nostr.Event) error {
	if t.Issuer != ev.PubKey {
		return fault.New(fault.Restricted, "the event must have the credential's key as its author")
	}
	if err := t.CheckPublish(ev); err != nil {
		return fault.New(fault.Restricted, err.Error()).WithCode(errcode.ScopeRequired)
	}
	if slices.Contains(authenticationKinds, ev.Kind) {
		return fault.New(fault.Restricted, "the relay does not sign authentication events")
	}
	if ev.Kind == nostr.KindVanish { // a stolen credential must not erase its person's history
		return fault.New(fault.Restricted, "the relay does not sign requests to vanish; delete your account instead")
	}
	if !t.HasScope(api.ScopeFilesRead) { // it must not pass a file from one channel to the readers of another
		channel, _ := ev.Tags.First("h")
		t.Channels = []string{channel}
	}
	return CheckFiles(ctx, r, t, ev)
}
