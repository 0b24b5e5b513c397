// Package presence reports the keys connected to this gateway to ingest, which tracks online users
// for the cluster.
//
// Reports expire unless they are refreshed, so a crashed gateway needs no cleanup. They are batched
// and sent one at a time, which bounds the load on ingest regardless of connection churn.
//
// The gateway also learns its users' statuses, so that it can answer a heartbeat that changes nothing.
package presence

import (
	"container/list"
	"context"
	"log/slog"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
)

// Client is the part of ingestv1.PresenceServiceClient that a Roster uses.
type Client interface {
	ReportSessions(ctx context.Context, in *ingestv1.ReportSessionsRequest, opts ...grpc.CallOption) (
		*ingestv1.ReportSessionsResponse, error)
}

// Config configures a Roster.
type Config struct {
	// Gateway identifies this process.
	Gateway string
	// BatchSize is the maximum number of keys per report.
	BatchSize int
	// MinInterval is the minimum time between reports.
	MinInterval time.Duration
	// DisconnectDelay is how long a closed connection still counts. Gateways report independently, so
	// without it a disconnect could overtake the same user's earlier connect at another gateway.
	DisconnectDelay time.Duration
	// RetryDelay is the delay after a failed report.
	RetryDelay time.Duration
	// Timeout limits one report.
	Timeout time.Duration
	// Refresh is the refresh interval until ingest has returned its TTL.
	Refresh time.Duration
}

// refreshesPerTTL leaves time to retry a failed refresh before the record expires.
const refreshesPerTTL = 3

// earlyRefresh is the part of the refresh interval by which a user is reported early to share a report.
const earlyRefresh = 12

// userKey is a public key in a community.
type userKey struct {
	community tenant.ID
	pubkey    nostr.PubKey
}

// user is a key that is connected or whose disconnect has not been reported yet.
//
//	Join ──▶ changed ──▶ in flight ──▶ reported ──refresh due──▶ in flight
//	            ▲            │             │
//	            └────────────┴─────────────┘ report failed, or user connected or disconnected
type user struct {
	userKey
	conns int
	// list is the list that contains elem. Both are nil while a report is in flight.
	list *list.List
	elem *list.Element
	// dirty is set if the user connected or disconnected while a report was in flight.
	dirty      bool
	reportedAt time.Time
	// status is the one that ingest holds, or empty if that is unknown. announcedAt is the time of the
	// latest known announcement, in Unix milliseconds.
	status      string
	announcedAt int64
}

// Roster counts connections per key and reports changes. It is safe for concurrent use.
type Roster struct {
	cfg    Config
	client Client
	log    *slog.Logger

	mu       sync.Mutex
	users    map[userKey]*user
	changed  list.List // of *user, in order of the change
	reported list.List // of *user, by the time of the last report
	refresh  time.Duration
	draining bool
	wake     chan struct{} // wakes Run
}

// New returns an empty Roster. Call Run to start reporting.
func New(cfg Config, client Client, log *slog.Logger) *Roster {
	return &Roster{
		cfg: cfg, client: client, log: log, users: make(map[userKey]*user), refresh: cfg.Refresh,
		wake: make(chan struct{}, 1),
	}
}

// Join records that a connection has authenticated pubkey. It does not block.
func (r *Roster) Join(community tenant.ID, pubkey nostr.PubKey) {
	r.mu.Lock()
	defer r.mu.Unlock()
	k := userKey{community, pubkey}
	u := r.users[k]
	if u == nil {
		u = &user{userKey: k, list: &r.changed}
		u.elem = r.changed.PushBack(u)
		r.users[k] = u
	}
	u.conns++
	if u.conns == 1 {
		r.changeLocked(u)
	}
}

// Connected reports whether pubkey has a connection, or had one within Config.DisconnectDelay.
func (r *Roster) Connected(community tenant.ID, pubkey nostr.PubKey) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	u := r.users[userKey{community, pubkey}]
	return u != nil && u.conns > 0
}

// Leave undoes one Join after Config.DisconnectDelay. It does not block.
func (r *Roster) Leave(community tenant.ID, pubkey nostr.PubKey) {
	if r.cfg.DisconnectDelay == 0 {
		r.leave(community, pubkey)
		return
	}
	time.AfterFunc(r.cfg.DisconnectDelay, func() { r.leave(community, pubkey) })
}

func (r *Roster) leave(community tenant.ID, pubkey nostr.PubKey) {
	r.mu.Lock()
	defer r.mu.Unlock()
	u := r.users[userKey{community, pubkey}]
	if u == nil || u.conns == 0 {
		return
	}
	u.conns--
	if u.conns == 0 {
		r.changeLocked(u)
	}
}

// StartDraining stops reporting disconnects. A draining gateway calls it so that its users stay
// online while they reconnect to another gateway.
func (r *Roster) StartDraining() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.draining = true
}

// changeLocked schedules a report for u.
func (r *Roster) changeLocked(u *user) {
	if u.list == nil {
		u.dirty = true
		return
	}
	if u.list == &r.reported {
		r.moveLocked(u, &r.changed)
	}
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// moveLocked moves u to the end of a list, or out of its list if to is nil.
func (r *Roster) moveLocked(u *user, to *list.List) {
	if u.list != nil {
		u.list.Remove(u.elem)
	}
	u.list = to
	u.elem = nil
	if to != nil {
		u.elem = to.PushBack(u)
	}
}

// Run reports until ctx ends.
func (r *Roster) Run(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.wake:
		case <-timer.C:
		}
		timer.Reset(r.report(ctx))
	}
}

// report sends at most one report and returns the delay until the next call.
func (r *Roster) report(ctx context.Context) time.Duration {
	batch, next := r.nextBatch(time.Now())
	if len(batch) == 0 {
		return next
	}
	sessions := make([]*ingestv1.Session, len(batch))
	for i, e := range batch {
		sessions[i] = &ingestv1.Session{Community: int64(e.community), Pubkey: e.pubkey[:], Disconnected: e.disconnected}
	}
	callCtx, cancel := context.WithTimeout(ctx, r.cfg.Timeout)
	defer cancel()
	resp, err := r.client.ReportSessions(callCtx,
		&ingestv1.ReportSessionsRequest{Gateway: r.cfg.Gateway, Sessions: sessions})
	if err != nil && ctx.Err() == nil {
		r.log.LogAttrs(ctx, slog.LevelWarn, "presence report failed, retrying", slog.Int("keys", len(batch)),
			slog.Any(telemetry.KeyError, err))
	}
	r.requeue(batch, err == nil, time.Now(), resp)
	pause := r.cfg.MinInterval
	if err != nil {
		pause = r.cfg.RetryDelay
	}
	select { // ignore wake, so that changes accumulate into one batch
	case <-ctx.Done():
	case <-time.After(pause):
	}
	return 0
}

// entry is a user's state in one report.
type entry struct {
	*user
	disconnected bool
}

// nextBatch removes the users for the next report from their lists: first changed users, then those
// due for a refresh. If there are none, next is the time until the next refresh.
func (r *Roster) nextBatch(now time.Time) (batch []entry, next time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for e := r.changed.Front(); e != nil && len(batch) < r.cfg.BatchSize; e = r.changed.Front() {
		u := userOf(e)
		r.moveLocked(u, nil)
		// Report a disconnect even if the connect was never reported, because publishing a status also
		// creates a record.
		if disconnected := u.conns == 0; !disconnected || !r.draining {
			batch = append(batch, entry{u, disconnected})
		} else {
			delete(r.users, u.userKey)
		}
	}
	for e := r.reported.Front(); e != nil && len(batch) < r.cfg.BatchSize; e = r.reported.Front() {
		u := userOf(e)
		if wait := u.reportedAt.Add(r.refresh).Sub(now); wait > r.refresh/earlyRefresh || wait > 0 && len(batch) == 0 {
			return batch, wait
		}
		r.moveLocked(u, nil)
		batch = append(batch, entry{u, false})
	}
	return batch, r.refresh
}

// requeue returns users to their lists after a report. A failed report may still have been applied.
func (r *Roster) requeue(batch []entry, ok bool, now time.Time, resp *ingestv1.ReportSessionsResponse) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if ttl := resp.GetTtl().AsDuration(); ok && ttl > 0 {
		r.refresh = ttl / refreshesPerTTL
	}
	for _, e := range batch {
		u := e.user
		dirty := e.dirty
		u.dirty = false
		u.reportedAt = now
		u.status = "" // unless the response has one
		switch {
		case !ok || dirty:
			r.moveLocked(u, &r.changed)
		case e.disconnected:
			delete(r.users, u.userKey)
		default:
			r.moveLocked(u, &r.reported)
		}
	}
	r.learnLocked(resp.GetAnnouncements())
}

func userOf(e *list.Element) *user {
	u, _ := e.Value.(*user)
	return u
}
