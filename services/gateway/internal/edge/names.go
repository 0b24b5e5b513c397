package edge

import (
	"context"
	"log/slog"
	"net/http"
	"regexp"
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
)

// maxNameLookups limits concurrent NIP-05 lookups, which need no authentication.
const maxNameLookups = 8

// validName matches the local part of a NIP-05 identifier.
var validName = regexp.MustCompile(`^[a-z0-9._-]{1,64}$`)

// ServeNames serves /.well-known/nostr.json (NIP-05). An unknown name gets 200 with empty maps.
func (rl *Relay) ServeNames(w http.ResponseWriter, r *http.Request) {
	ctx := r.Context()
	name := r.URL.Query().Get("name")
	key, err := rl.Directory.resolveName(ctx, CommunityFrom(ctx), strings.ToLower(name))
	if err != nil {
		rl.Log.LogAttrs(ctx, slog.LevelWarn, "NIP-05 lookup failed", slog.Any(telemetry.KeyError, err))
		unavailable(w)
		return
	}
	names := map[string]string{}
	relays := map[string][]string{}
	if key != "" {
		names[name] = key
		relays[key] = []string{relayURL(r)}
	}
	httpapi.WriteJSON(w, http.StatusOK, map[string]any{"names": names, "relays": relays})
}

// resolveName returns the hex public key of a lowercase name at c.Host, or "" if there is none.
func (d *Directory) resolveName(ctx context.Context, c *Community, name string) (string, error) {
	if !validName.MatchString(name) {
		return "", nil
	}
	ctx, cancel := context.WithTimeoutCause(ctx, d.cfg.CallTimeout, fault.New(fault.Overloaded, ""))
	defer cancel()
	quotaOwner := limit.QuotaOwner{Community: c.ID, Network: httpapi.CallerFrom(ctx).Network()}
	slot, err := d.nameSlots.Acquire(ctx, quotaOwner, 1)
	if err != nil {
		return "", err
	}
	defer slot.Release()
	resp, err := d.resolver.ResolveName(ctx,
		&searchv1.ResolveNameRequest{Community: int64(c.ID), Name: name, Host: c.Host})
	switch {
	case fault.ReasonOf(err) == fault.NotFound:
		return "", nil
	case err != nil:
		return "", err
	case len(resp.GetPubkey()) != len(nostr.PubKey{}):
		return "", fault.New(fault.InternalFault, "")
	default:
		return nostr.PubKey(resp.GetPubkey()).String(), nil
	}
}
