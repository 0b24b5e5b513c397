package access

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/grpc"

	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
)

// MaxKeys is the maximum number of grants in one check.
const MaxKeys = 4096

// ErrInvalidResponse indicates that search returned incomplete or already expired results.
var ErrInvalidResponse = errors.New("incomplete or expired response")

// Checker is the subset of searchv1.SearchServiceClient that Topic.Check uses.
type Checker interface {
	CheckAccess(ctx context.Context, in *searchv1.CheckAccessRequest,
		opts ...grpc.CallOption) (*searchv1.CheckAccessResponse, error)
}

// Check updates grants with the state at versions v or later, in one call without retries. On error
// it changes none of them.
func (t *Topic) Check(ctx context.Context, c Checker, v Versions, grants []*Grant) error {
	in := &searchv1.CheckAccessRequest{
		Community:              int64(t.Community),
		Channel:                t.Channel,
		Pubkeys:                make([][]byte, len(grants)),
		MinCommunityAclVersion: v.Community,
		MinChannelAclVersion:   v.Channel,
		MinTime:                v.Time,
	}
	for i, g := range grants {
		in.Pubkeys[i] = g.key[:]
	}
	if !t.Peer.IsZero() {
		in.Peers = [][]byte{t.Peer[:]}
	}
	out, err := c.CheckAccess(ctx, in)
	if err != nil {
		return fmt.Errorf("check access: %w", err)
	}
	n := len(grants)
	if len(out.GetAllowed()) != n || len(out.GetModerator()) != n || len(out.GetValidUntil()) != n ||
		slices.ContainsFunc(out.GetValidUntil(), func(at int64) bool { return !v.beforeExpiry(at) }) {
		return fmt.Errorf("check access for %d keys: %w", n, ErrInvalidResponse)
	}
	guests := make(map[string]bool, len(out.GetGuests()))
	for _, g := range out.GetGuests() {
		guests[string(g.GetPubkey())] = len(g.GetPeers()) > 0
	}
	for i, g := range grants {
		g.known = true
		g.allowed = out.GetAllowed()[i]
		g.moderator = out.GetModerator()[i]
		g.validUntil = out.GetValidUntil()[i]
		g.peer, g.guest = guests[string(g.key[:])]
		g.versions = Versions{
			Community: out.GetCommunityAclVersion(), Channel: out.GetChannelAclVersion(), ChannelID: out.GetChannelId(),
			History: out.GetHistoryId(),
		}
	}
	return nil
}
