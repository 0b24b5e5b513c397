package access

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/grpc"

	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
)

// MaxKeys is the maximum number of permissions in one check.
const MaxKeys = 4096

// ErrInvalidResponse indicates that search returned incomplete or already expired results.
var ErrInvalidResponse = errors.New("incomplete or expired response")

// Checker is the subset of searchv1.SearchServiceClient that Topic.Check uses.
type Checker interface {
	CheckAccess(ctx context.Context, in *searchv1.CheckAccessRequest,
		opts ...grpc.CallOption) (*searchv1.CheckAccessResponse, error)
}

// Check updates permissions with the state at versions v or later, in one call without retries. On error
// it changes none of them.
func (t *Topic) Check(ctx context.Context, c Checker, v Versions, permissions []*Permission) error {
	in := &searchv1.CheckAccessRequest{
		Community:              int64(t.Community),
		Channel:                t.Channel,
		Pubkeys:                make([][]byte, len(permissions)),
		MinCommunityAclVersion: v.Community,
		MinChannelAclVersion:   v.Channel,
		MinTime:                v.Time,
	}
	for i, p := range permissions {
		in.Pubkeys[i] = p.key[:]
	}
	if !t.Peer.IsZero() {
		in.Peers = [][]byte{t.Peer[:]}
	}
	out, err := check(ctx, c, in, v)
	if err != nil {
		return err
	}
	for i, checkResult := range checkResults(in, out) {
		permissions[i].checkResult = checkResult
	}
	return nil
}

// check calls search, and verifies that the response has a permission for each key that is valid at v.
func check(
	ctx context.Context, c Checker, in *searchv1.CheckAccessRequest, v Versions,
) (*searchv1.CheckAccessResponse, error) {
	out, err := c.CheckAccess(ctx, in)
	if err != nil {
		return nil, fmt.Errorf("check access: %w", err)
	}
	n := len(in.GetPubkeys())
	if len(out.GetAllowed()) != n || len(out.GetModerator()) != n || len(out.GetValidUntil()) != n ||
		len(out.GetChannelPermissions()) != len(in.GetChannelChecks()) ||
		slices.ContainsFunc(out.GetValidUntil(), func(at int64) bool { return !v.beforeExpiry(at) }) {
		return nil, fmt.Errorf("check access for %d keys: %w", n, ErrInvalidResponse)
	}
	return out, nil
}

// checkResults returns the result of each requested key on the requested topic.
func checkResults(in *searchv1.CheckAccessRequest, out *searchv1.CheckAccessResponse) []checkResult {
	guests := make(map[string]bool, len(out.GetGuests()))
	for _, p := range out.GetGuests() {
		guests[string(p.GetPubkey())] = len(p.GetPeers()) > 0
	}
	list := make([]checkResult, len(in.GetPubkeys()))
	for i, key := range in.GetPubkeys() {
		peer, guest := guests[string(key)]
		list[i] = checkResult{
			known: true, allowed: out.GetAllowed()[i], moderator: out.GetModerator()[i], guest: guest, peer: peer,
			validUntil: out.GetValidUntil()[i],
			versions: Versions{
				Community: out.GetCommunityAclVersion(), Channel: out.GetChannelAclVersion(), ChannelID: out.GetChannelId(),
				Epoch: out.GetEpoch(),
			},
		}
	}
	return list
}
