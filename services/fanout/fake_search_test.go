package fanout

import (
	"context"
	"errors"
	"sync"

	"google.golang.org/grpc"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
)

// fakeSearch is an in-memory Search. Every key can read every topic by default.
type fakeSearch struct {
	mu        sync.Mutex
	logs      map[tenant.ID]*fakeLog
	logErr    error
	reads     []int64
	channelID int64             // of every channel
	versions  map[string]uint64 // ACL version by channel; "" is the community
	denied    map[string]map[nostr.PubKey]bool
	expiries  map[string]map[nostr.PubKey]expiry
	mods      map[nostr.PubKey]bool
	err       error
	calls     int
	epoch     int64
	gate      chan struct{} // if non-nil, checks block until it is closed
	logGate   chan struct{} // if non-nil, a log read returns only after it is closed
	blocked   int           // number of checks that reached the gate
}

// expiry inverts a key's access at a given time without changing the ACL version.
type expiry struct {
	at      int64
	allowed bool // access before that time
}

func newFakeSearch() *fakeSearch {
	return &fakeSearch{
		versions: map[string]uint64{}, denied: map[string]map[nostr.PubKey]bool{}, mods: map[nostr.PubKey]bool{},
		expiries: map[string]map[nostr.PubKey]expiry{}, logs: map[tenant.ID]*fakeLog{},
	}
}

// setExpiry schedules a change in key's access to channel.
func (s *fakeSearch) setExpiry(channel string, key nostr.PubKey, t expiry) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.expiries[channel] == nil {
		s.expiries[channel] = map[nostr.PubKey]expiry{}
	}
	s.expiries[channel][key] = t
}

// revoke denies key access to channel and returns the new ACL version.
func (s *fakeSearch) revoke(channel string, key nostr.PubKey) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.denied[channel] == nil {
		s.denied[channel] = map[nostr.PubKey]bool{}
	}
	s.denied[channel][key] = true
	s.versions[channel]++
	return s.versions[channel]
}

// deleteChannel simulates deleting a channel by clearing its version and denying the given readers.
func (s *fakeSearch) deleteChannel(channel string, readers ...nostr.PubKey) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.versions, channel)
	s.denied[channel] = map[nostr.PubKey]bool{}
	for _, key := range readers {
		s.denied[channel][key] = true
	}
}

// block blocks access checks until the returned function is called.
func (s *fakeSearch) block() (unblock func()) {
	gate := make(chan struct{})
	s.mu.Lock()
	defer s.mu.Unlock()
	s.gate, s.blocked = gate, 0
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.gate = nil
		close(gate)
	}
}

// blockedCount returns the number of checks that have arrived since block was called.
func (s *fakeSearch) blockedCount() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.blocked
}

func (s *fakeSearch) allow(channel string, key nostr.PubKey) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.denied[channel], key)
	s.versions[channel]++
	return s.versions[channel]
}

// promote and demote change a key's moderator role and return the new community ACL version.
func (s *fakeSearch) promote(key nostr.PubKey) uint64 { return s.setModerator(key, true) }
func (s *fakeSearch) demote(key nostr.PubKey) uint64  { return s.setModerator(key, false) }

func (s *fakeSearch) setModerator(key nostr.PubKey, moderator bool) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mods[key] = moderator
	s.versions[""]++
	return s.versions[""]
}

func (s *fakeSearch) fail(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.err = err
}

func (s *fakeSearch) checkCount() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.calls
}

func (s *fakeSearch) CheckAccess(
	ctx context.Context, in *searchv1.CheckAccessRequest, _ ...grpc.CallOption,
) (*searchv1.CheckAccessResponse, error) {
	s.mu.Lock()
	gate := s.gate
	if gate != nil {
		s.blocked++
	}
	s.mu.Unlock()
	if gate != nil {
		select {
		case <-gate:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calls++
	if s.err != nil {
		return nil, s.err
	}
	out := &searchv1.CheckAccessResponse{CommunityAclVersion: s.versions[""], Epoch: s.epoch}
	if in.GetChannel() != "" {
		out.ChannelId = s.channelID
		out.ChannelAclVersion = s.versions[in.GetChannel()]
	}
	for _, k := range in.GetPubkeys() {
		allowed, until := s.permission(in.GetChannel(), nostr.PubKey(k), in.GetMinTime())
		out.Allowed, out.ValidUntil = append(out.Allowed, allowed), append(out.ValidUntil, until)
		out.Moderator = append(out.Moderator, s.mods[nostr.PubKey(k)])
	}
	for _, check := range in.GetChannelChecks() {
		allowed, until := s.permission(check.GetChannel(), nostr.PubKey(in.GetPubkeys()[check.GetKey()]), in.GetMinTime())
		out.ValidUntil[check.GetKey()] = max(out.GetValidUntil()[check.GetKey()], until)
		out.ChannelPermissions = append(out.ChannelPermissions, &searchv1.ChannelPermission{
			Allowed: allowed, ChannelId: s.channelID, AclVersion: s.versions[check.GetChannel()],
		})
	}
	return out, nil
}

func (s *fakeSearch) permission(channel string, key nostr.PubKey, now int64) (allowed bool, until int64) {
	t, expires := s.expiries[channel][key]
	switch {
	case !expires:
		return !s.denied[channel][key], 0
	case now < t.at:
		return t.allowed, t.at
	}
	return !t.allowed, 0
}

var errDown = errors.New("search is down")
