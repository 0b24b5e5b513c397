package huddle

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"
	"uuid"

	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/bus"
	"github.com/apiary-relay/apiary/pkg/platform/bus/subject"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/wsframe"
)

// retryDelay is the pause after a failed renewal or subscription.
const retryDelay = 500 * time.Millisecond

// room is this gateway's part of a huddle.
type room struct {
	srv          *Server
	id           string
	community    tenant.ID
	audioSubject string
	cancel       context.CancelFunc
	running      sync.WaitGroup
	wake         chan struct{} // requests a renewal

	mu     sync.Mutex
	local  map[*peer]struct{}
	roster *busv1.HuddleRoster
	byID   map[uuid.UUID]*busv1.HuddlePeer // the roster's peers
	// gaps counts the times that the subscription started or may have lost a message, and checked is its
	// value at the start of the latest successful renewal. While they differ, the roster may lack an
	// ejection.
	gaps, checked int
}

func startRoom(ctx context.Context, srv *Server, community tenant.ID, id string) *room {
	ctx, cancel := context.WithCancel(ctx)
	r := &room{
		srv: srv, id: id, community: community, audioSubject: subject.HuddleAudio(id), cancel: cancel,
		wake: make(chan struct{}, 1), local: make(map[*peer]struct{}),
	}
	r.running.Go(func() { r.listen(ctx) })
	r.running.Go(func() { r.keepRenewing(ctx) })
	return r
}

func (r *room) stop() {
	r.cancel()
	r.running.Wait()
}

func (r *room) add(p *peer) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.local[p] = struct{}{}
}

// remove reports whether p was the last local peer.
func (r *room) remove(p *peer) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.local, p)
	return len(r.local) == 0
}

func (r *room) currentLocked() bool { return r.gaps > 0 && r.checked == r.gaps }

func (r *room) listen(ctx context.Context) {
	for {
		err := r.srv.Bus.Listen(ctx, subject.Huddle(r.id), r.handle, r.resync)
		if ctx.Err() != nil {
			return
		}
		r.srv.Log.LogAttrs(ctx, slog.LevelWarn, "huddle subscription failed, retrying", slog.Any(telemetry.KeyError, err))
		lifecycle.Sleep(ctx, retryDelay)
	}
}

// resync suspends the audio until a renewal has confirmed the roster.
func (r *room) resync(context.Context) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.gaps++
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

func (r *room) handle(ctx context.Context, m bus.Msg) {
	if m.Subject == r.audioSubject {
		r.deliver(ctx, m.Data)
		return
	}
	roster := &busv1.HuddleRoster{}
	if proto.Unmarshal(m.Data, roster) != nil {
		r.resync(ctx)
		return
	}
	r.apply(roster)
}

// deliver queues a frame for every local peer except its sender. It drops the frame for a listener
// whose queue is full.
func (r *room) deliver(ctx context.Context, payload []byte) {
	var admission uuid.UUID
	n := copy(admission[:], payload)
	r.mu.Lock()
	defer r.mu.Unlock()
	sender := r.byID[admission]
	if sender == nil || !r.currentLocked() || len(payload) > n+maxFrameBytes {
		return
	}
	var frame wsframe.Frame
	var delivered, dropped int
	for p := range r.local {
		if !p.greeted || p.admission == admission || p.closing.Load() {
			continue
		}
		if frame.Size() == 0 { // all peers of a room use the same protocol
			frame = audioFrame(p.protocol, sender, payload[n:])
		}
		if p.conn.SendEvents(frame) {
			delivered++
		} else {
			dropped++
		}
	}
	count(ctx, r.srv.metrics.sent, delivered, frameDelivered)
	count(ctx, r.srv.metrics.sent, dropped, frameSlowClient)
}

// apply adopts a roster unless the room has a later one, and brings the local peers up to date.
func (r *room) apply(roster *busv1.HuddleRoster) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.applyLocked(roster)
}

func (r *room) applyLocked(roster *busv1.HuddleRoster) {
	var frames []wsframe.Frame
	if roster.GetRevision() > r.roster.GetRevision() {
		frames = changes(r.roster, roster)
		r.setRosterLocked(roster)
	}
	for p := range r.local {
		self := r.byID[p.admission]
		switch {
		case p.closing.Load():
		case self == nil && p.joinedAt <= r.roster.GetRevision():
			dismiss(p, r.roster)
		case p.greeted:
			for _, f := range frames {
				p.conn.SendControl(f)
			}
		case self != nil && r.currentLocked():
			p.conn.SendControl(rosterFrame("joined", r.roster.GetRevision(), self, r.roster.GetPeers()))
			p.greeted = true
			close(p.ready)
		}
	}
}

func (r *room) setRosterLocked(roster *busv1.HuddleRoster) {
	r.roster = roster
	r.byID = make(map[uuid.UUID]*busv1.HuddlePeer, len(roster.GetPeers()))
	for _, p := range roster.GetPeers() {
		if id, err := uuid.Parse(p.GetAdmission()); err == nil {
			r.byID[id] = p
		}
	}
}

// dismiss closes the socket of a peer that is no longer in the roster.
func dismiss(p *peer, roster *busv1.HuddleRoster) {
	switch {
	case roster.GetEnded():
		p.eject(roomEnded)
	case slices.Contains(roster.GetRemoved(), p.admission.String()):
		p.eject(removed)
	default:
		p.dropOut()
	}
}

func (r *room) keepRenewing(ctx context.Context) {
	timer := time.NewTimer(renewInterval)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.wake:
		case <-timer.C:
		}
		timer.Reset(renewInterval)
		if err := r.renew(ctx); err != nil && ctx.Err() == nil {
			r.srv.metrics.renewFailures.Add(ctx, 1)
			r.srv.Log.LogAttrs(ctx, slog.LevelWarn, "failed to renew huddle, retrying", slog.Any(telemetry.KeyError, err))
			timer.Reset(retryDelay)
		}
	}
}

// renew extends the leases of the local peers, and recovers any roster that was lost.
func (r *room) renew(ctx context.Context) error {
	req := &ingestv1.RenewHuddleRequest{Community: int64(r.community), Room: r.id}
	r.mu.Lock()
	gaps := r.gaps
	known := r.roster
	for p := range r.local {
		if !p.closing.Load() {
			req.Admissions = append(req.Admissions, p.admission.String())
		}
	}
	r.mu.Unlock()

	ctx, cancel := context.WithTimeout(ctx, rosterTimeout)
	defer cancel()
	resp, err := r.srv.Ingest.RenewHuddle(ctx, req)
	if err != nil {
		return err
	}
	roster := resp.GetRoster()

	r.mu.Lock()
	defer r.mu.Unlock()
	r.checked = gaps
	if contradicts(roster, known) {
		// The room has finished, or the database has lost history and will issue the revisions again.
		for p := range r.local {
			dismiss(p, roster)
		}
		r.setRosterLocked(roster)
	}
	r.applyLocked(roster)
	return nil
}

// contradicts reports whether current cannot follow from a roster that was known before current was read.
func contradicts(current, known *busv1.HuddleRoster) bool {
	if current.GetRevision() != known.GetRevision() {
		return current.GetRevision() < known.GetRevision()
	}
	return len(missing(known.GetPeers(), current.GetPeers())) > 0
}
