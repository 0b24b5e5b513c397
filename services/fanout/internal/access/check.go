package access

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/grpc"

	"github.com/apiary-relay/apiary/pkg/nostr"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
)

// MaxKeys is the maximum number of keys in a Request.
const MaxKeys = 4096

// ErrInvalidResponse indicates that search returned incomplete or already expired results.
var ErrInvalidResponse = errors.New("incomplete or expired response")

// Checker is the subset of searchv1.SearchServiceClient that Check uses.
type Checker interface {
	CheckAccess(ctx context.Context, in *searchv1.CheckAccessRequest,
		opts ...grpc.CallOption) (*searchv1.CheckAccessResponse, error)
}

// Request is an access check for Keys on one topic, as of versions Min or later.
type Request struct {
	Community int64
	Channel   string
	Keys      []nostr.PubKey
	Min       Versions
	// Peer is copied from the Topic.
	Peer nostr.PubKey
}

// Result is the outcome of an access check. Allowed, Moderator and ValidUntil are parallel to Keys.
type Result struct {
	Keys      []nostr.PubKey
	Allowed   []bool
	Moderator []bool
	// Guests holds the keys that are guests, and whether each one shares a channel with Request.Peer.
	Guests map[nostr.PubKey]bool
	// ValidUntil holds each verdict's expiry time, which is after Min.Time, or 0 for no expiry.
	ValidUntil []int64
	// Versions holds the versions that search read. The state is never older than requested, but
	// Versions does not cover Min if the channel was deleted or the database history has changed. A
	// channel recreated with the same ID starts above all of its earlier versions.
	Versions Versions
	// Min is copied from the request.
	Min Versions
}

// Check performs one access check, without retries.
func Check(ctx context.Context, c Checker, req Request) (Result, error) {
	in := &searchv1.CheckAccessRequest{
		Community:              req.Community,
		Channel:                req.Channel,
		Pubkeys:                make([][]byte, len(req.Keys)),
		MinCommunityAclVersion: req.Min.Community,
		MinChannelAclVersion:   req.Min.Channel,
		MinTime:                req.Min.Time,
	}
	for i := range req.Keys {
		in.Pubkeys[i] = req.Keys[i][:]
	}
	if !req.Peer.IsZero() {
		in.Peers = [][]byte{req.Peer[:]}
	}
	out, err := c.CheckAccess(ctx, in)
	if err != nil {
		return Result{}, fmt.Errorf("check access: %w", err)
	}
	moderator := out.GetModerator()
	if len(moderator) == 0 {
		moderator = make([]bool, len(req.Keys)) // older replicas omit this field; fail closed
	}
	until := out.GetValidUntil()
	if len(until) == 0 {
		until = make([]int64, len(req.Keys)) // older replicas omit this field; ingest bumps the version after expiry
	}
	expired := func(at int64) bool { return !req.Min.beforeExpiry(at) }
	if len(out.GetAllowed()) != len(req.Keys) || len(moderator) != len(req.Keys) || len(until) != len(req.Keys) ||
		slices.ContainsFunc(until, expired) {
		return Result{}, fmt.Errorf("check access for %d keys: %w", len(req.Keys), ErrInvalidResponse)
	}
	at := Versions{
		Community: out.GetCommunityAclVersion(), Channel: out.GetChannelAclVersion(), History: out.GetHistoryId(),
	}
	var guests map[nostr.PubKey]bool
	for _, g := range out.GetGuests() {
		if len(g.GetPubkey()) != len(nostr.PubKey{}) {
			return Result{}, fmt.Errorf("check access: invalid guest key: %w", ErrInvalidResponse)
		}
		if guests == nil {
			guests = make(map[nostr.PubKey]bool, len(out.GetGuests()))
		}
		guests[nostr.PubKey(g.GetPubkey())] = len(g.GetPeers()) > 0
	}
	return Result{
		Guests: guests,
		Keys:   req.Keys, Allowed: out.GetAllowed(), Moderator: moderator, ValidUntil: until, Versions: at, Min: req.Min,
	}, nil
}
