// Package members checks that the signer of a request has access to its community.
package members

import (
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/apiary-relay/apiary/pkg/model/auth"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/media/internal/catalog"
)

const (
	// attestsPerMinute limits agent registrations per IP address. Each takes ingest's community lock.
	attestsPerMinute = 30
	attestTimeout    = 10 * time.Second
	maxTrackedIPs    = 1 << 16
)

// Checker checks access and registers agents. It is safe for concurrent use.
type Checker struct {
	catalog    *catalog.Catalog
	agents     ingestv1.AgentServiceClient
	attestRate *limit.Keyed[netip.Prefix]
}

// New returns a Checker.
func New(c *catalog.Catalog, agents ingestv1.AgentServiceClient) *Checker {
	return &Checker{c, agents, limit.NewKeyed[netip.Prefix](attestsPerMinute/60.0, attestsPerMinute, maxTrackedIPs)}
}

// Check returns the access of the verified token's author, or an error if that key may not read.
//
// It first records any NIP-OA attestation in the request. If that fails, a member keeps its access,
// unless the owner is banned.
//
// The X-Auth-Tag header counts only for a key that has no access without it, and only
// provisionally. Tokens are reusable, so anyone who has seen one can add the header to it.
func (c *Checker) Check(r *http.Request, token *nostr.Event) (catalog.Access, error) {
	ctx := r.Context()
	user := catalog.User{Community: httpapi.CallerFrom(ctx).Community, PubKey: token.PubKey}
	access, err := c.catalog.Access(ctx, user)
	signed := token.Tags.Count(auth.AttestationTag) > 0
	if err == nil && (!access.Member || signed && !access.Agent) {
		if attestation := httpapi.Attestation(r, token); attestation != nil {
			switch err = c.register(ctx, attestation); {
			case err == nil:
				access, err = c.catalog.Access(ctx, user)
			case access.Member && fault.ReasonOf(err) != fault.Blocked:
				err = nil
			}
		}
	}
	if err != nil {
		return access, err
	}
	return access, access.CheckRead()
}

func (c *Checker) register(ctx context.Context, a *auth.Attestation) error {
	caller := httpapi.CallerFrom(ctx)
	if wait, ok := c.attestRate.Allow(caller.Network(), 1, time.Now()); !ok {
		message := fmt.Sprintf("too many new agents from this IP address (maximum %d per minute)", attestsPerMinute)
		return fault.New(fault.RateLimited, message).After(wait + time.Second)
	}
	ctx, cancel := context.WithTimeout(ctx, attestTimeout)
	defer cancel()
	req := &ingestv1.AttestRequest{
		Community: int64(caller.Community), Agent: a.Agent[:], Owner: a.Owner[:], Provisional: a.Provisional,
	}
	if until := a.Until(); !until.IsZero() {
		req.Until = timestamppb.New(until)
	}
	_, err := c.agents.Attest(ctx, req)
	return err
}
