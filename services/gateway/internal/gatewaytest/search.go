package gatewaytest

import (
	"context"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/platform/rpc"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
)

// Search is a fake search service. Access its fields inside WithLock. Unless Allow is set, every
// key may access the open community and none may access the closed one.
type Search struct {
	Names      Names
	OnReadPage func(*searchv1.ReadPageRequest) *searchv1.ReadPageResponse // must be set before use
	searchv1.UnimplementedSearchServiceServer

	mu            sync.Mutex
	Hosts         map[string]*searchv1.ResolveCommunityResponse
	Down          bool
	ResolveCalls  int
	OnQuery       func(*searchv1.QueryRequest, func(*searchv1.QueryResponse) error) error
	QueryWait     func() time.Duration // how long the next query waits for a database connection
	OnCount       func(*searchv1.CountRequest) (uint64, error)
	HLL           []byte // returned with every count
	MinACLVersion uint64 // from the last CheckAccess request
	Allow         func(pubkey []byte) bool
	// NowClosed makes CheckAccess answer as if OpenCommunity had been closed.
	NowClosed    bool
	BeforeCheck  func() // runs before CheckAccess decides; may block
	AfterCheck   func() // runs after CheckAccess decides, before it responds; may block
	AfterResolve func() // runs before ResolveCommunity responds; may block
	// StaleHosts simulates a lagging replica. Its entries override Hosts unless the request requires a
	// newer ACL version.
	StaleHosts map[string]*searchv1.ResolveCommunityResponse
	queries    []*searchv1.QueryRequest
	AccessErr  error
	Archived   map[tenant.ID]bool      // by community ID
	Owners     map[string]nostr.PubKey // by agent public key
	Guests     []*searchv1.Guest       // returned with every access check
}

// ResolveCommunity implements searchv1.SearchServiceServer.
func (s *Search) ResolveCommunity(
	_ context.Context, req *searchv1.ResolveCommunityRequest,
) (*searchv1.ResolveCommunityResponse, error) {
	defer s.runHook(func() func() { return s.AfterResolve })
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ResolveCalls++
	if s.Down {
		return nil, fault.New(fault.Overloaded, "")
	}
	c := s.Hosts[req.GetHost()]
	if stale := s.StaleHosts[req.GetHost()]; stale != nil &&
		(req.GetCommunity() != stale.GetCommunity() || req.GetMinAclVersion() <= stale.GetAclVersion()) {
		c = stale
	}
	if c == nil {
		return nil, fault.New(fault.NotFound, "")
	}
	return proto.CloneOf(c), nil
}

// Query implements searchv1.SearchServiceServer.
func (s *Search) Query(req *searchv1.QueryRequest, stream searchv1.SearchService_QueryServer) error {
	ctx, reportWork := rpc.MeterWork(stream)
	defer reportWork()
	rpc.NoteWait(ctx, s.wait(ctx))
	return s.query(req, func(resp *searchv1.QueryResponse) error {
		reportWork()
		return stream.Send(resp)
	})
}

func (s *Search) wait(ctx context.Context) (d time.Duration) {
	s.WithLock(func() {
		if s.QueryWait != nil {
			d = s.QueryWait()
		}
	})
	if d > 0 {
		lifecycle.Sleep(ctx, d)
	}
	return d
}

func (s *Search) query(req *searchv1.QueryRequest, send func(*searchv1.QueryResponse) error) error {
	s.mu.Lock()
	hook := s.OnQuery
	s.queries = append(s.queries, req)
	s.mu.Unlock()
	if hook != nil {
		return hook(req, send)
	}
	return send(&searchv1.QueryResponse{Position: Position(0)})
}

// Count implements searchv1.SearchServiceServer.
func (s *Search) Count(_ context.Context, req *searchv1.CountRequest) (*searchv1.CountResponse, error) {
	s.mu.Lock()
	hook := s.OnCount
	hll := s.HLL
	s.mu.Unlock()
	if hook == nil {
		return &searchv1.CountResponse{Hll: hll}, nil
	}
	n, err := hook(req)
	return &searchv1.CountResponse{Count: n, Hll: hll}, err
}

// CheckAccess implements searchv1.SearchServiceServer.
func (s *Search) CheckAccess(
	_ context.Context, req *searchv1.CheckAccessRequest,
) (*searchv1.CheckAccessResponse, error) {
	s.mu.Lock()
	check := s.BeforeCheck
	s.mu.Unlock()
	if check != nil {
		check()
	}
	defer s.runHook(func() func() { return s.AfterCheck })
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.AccessErr != nil {
		return nil, s.AccessErr
	}
	s.MinACLVersion = req.GetMinCommunityAclVersion()
	resp := &searchv1.CheckAccessResponse{CommunityNotFound: s.Archived[tenant.ID(req.GetCommunity())]}
	resp.Guests = s.Guests
	for _, k := range req.GetPubkeys() {
		allowed := req.GetCommunity() == OpenCommunity
		if s.Allow != nil {
			allowed = s.Allow(k)
		}
		resp.Allowed = append(resp.Allowed, allowed)
		if !allowed && req.GetCommunity() == OpenCommunity && !s.NowClosed { // only a ban denies access to an open community
			resp.Banned = append(resp.Banned, k)
		}
		if owner, ok := s.Owners[string(k)]; ok {
			resp.Agents = append(resp.Agents, &searchv1.Agent{Pubkey: k, Owner: owner[:]})
		}
	}
	return resp, nil
}

// runHook reads a hook under the lock and calls it after unlocking.
func (s *Search) runHook(get func() func()) {
	s.mu.Lock()
	hook := get()
	s.mu.Unlock()
	if hook != nil {
		hook()
	}
}

// WithLock calls f with the fake locked.
func (s *Search) WithLock(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

// Queries returns all Query requests so far.
func (s *Search) Queries() []*searchv1.QueryRequest {
	s.mu.Lock()
	defer s.mu.Unlock()
	return append([]*searchv1.QueryRequest(nil), s.queries...)
}

// ReadPage implements searchv1.SearchServiceServer.
func (s *Search) ReadPage(_ context.Context, req *searchv1.ReadPageRequest) (*searchv1.ReadPageResponse, error) {
	return s.OnReadPage(req), nil
}

// ResolveName implements searchv1.SearchServiceServer.
func (s *Search) ResolveName(
	_ context.Context, req *searchv1.ResolveNameRequest,
) (*searchv1.ResolveNameResponse, error) {
	n := &s.Names
	n.mu.Lock()
	defer n.mu.Unlock()
	n.Calls++
	key := n.Keys[req.GetName()+"@"+req.GetHost()]
	switch {
	case n.Down:
		return nil, fault.New(fault.Overloaded, "")
	case key == nil:
		return nil, fault.New(fault.NotFound, "")
	}
	return &searchv1.ResolveNameResponse{Pubkey: key}, nil
}

// SetHistory makes every query return position and envs.
func (h *Harness) SetHistory(position *commonv1.Position, envs ...*commonv1.Envelope) {
	h.Search.WithLock(func() {
		h.Search.OnQuery = func(_ *searchv1.QueryRequest, send func(*searchv1.QueryResponse) error) error {
			if err := send(&searchv1.QueryResponse{Position: position}); err != nil {
				return err
			}
			for _, e := range envs {
				if err := send(&searchv1.QueryResponse{Events: [][]byte{e.GetRaw()}}); err != nil {
					return err
				}
			}
			return nil
		}
	})
}

// Names is the NIP-05 directory of the fake search service.
type Names struct {
	mu    sync.Mutex
	Keys  map[string][]byte // by name@host
	Calls int
	Down  bool
}

// WithLock calls f with the fake locked.
func (n *Names) WithLock(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
}

// timeline finds nothing unread, and completes each ID with zeros.
type timeline struct {
	searchv1.UnimplementedTimelineServiceServer
}

func (timeline) CountUnread(context.Context, *searchv1.CountUnreadRequest) (*searchv1.CountUnreadResponse, error) {
	return &searchv1.CountUnreadResponse{}, nil
}

func (timeline) CompleteID(_ context.Context, req *searchv1.CompleteIDRequest) (*searchv1.CompleteIDResponse, error) {
	id, err := nostr.ParseID((req.GetPrefix() + nostr.ID{}.String())[:2*len(nostr.ID{})])
	return &searchv1.CompleteIDResponse{Ids: [][]byte{id[:]}}, err
}
