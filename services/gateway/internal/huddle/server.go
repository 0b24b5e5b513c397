// Package huddle serves /huddle/{channel}/audio, which forwards Opus frames between the sockets of a
// voice room. The protocol is Buzz's; see docs/reference/huddles.md.
//
// Ingest owns each room's roster. Rosters and audio reach a gateway through one NATS subscription, even
// if sender and listener share that gateway. An ejection therefore takes effect before any audio that
// was sent after it, and a gateway that cannot receive ejections delivers no audio either (ADR 88).
//
// Lock order: Server.mu, then room.mu.
package huddle

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/apiary-relay/apiary/pkg/platform/bus"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/accesslog"
	"github.com/apiary-relay/apiary/services/gateway/internal/authz"
	"github.com/apiary-relay/apiary/services/gateway/internal/conn"
	"github.com/apiary-relay/apiary/services/gateway/internal/revalidate"
)

// Extension is the name under which NIP-11 advertises huddle audio.
const Extension = "huddle-audio"

const (
	// maxMessageBytes is the size above which a message closes the connection.
	maxMessageBytes = 8 << 10
	// maxFrameBytes is the size above which an audio frame is dropped.
	maxFrameBytes = 4 << 10
	// A sender has frameRate tokens per second, and a frame costs one for each started frameUnit bytes.
	// Clients send 50 frames of about 90 bytes.
	frameRate  = 100
	frameBurst = 200
	frameUnit  = 320
	// personSockets is the number of sockets' worth of tokens that a user and their agents have together.
	// All audio shares the gateway's one connection to NATS.
	personSockets = 8

	// A listener's audio queue holds 200 ms of a full room.
	queueFrames = 250
	queueBytes  = 128 << 10
	// Roster messages are never dropped. A listener that falls this far behind is disconnected.
	controlFrames = 256
	controlBytes  = 1 << 20

	// Every join stores two events, so the joins of a user and their agents are limited.
	joinsPerSecond = 0.5
	joinBurst      = 40

	// authTimeout is the time to answer the challenge. Buzz allows 5 s, which is too short for a signer
	// that asks its user.
	authTimeout = 30 * time.Second
	// renewInterval is a fifth of ingest's lease.
	renewInterval = 3 * time.Second
	// rosterTimeout limits a renewal or a departure. A lease expires if they keep failing.
	rosterTimeout = 5 * time.Second
)

// Bus carries rosters and audio. *bus.Bus implements it.
type Bus interface {
	Notify(ctx context.Context, subject string, payload []byte) error
	Listen(ctx context.Context, subject string, handle func(context.Context, bus.Msg), resync func(context.Context)) error
}

// Config holds the settings of a Server.
type Config struct {
	// Disabled refuses every socket after it has authenticated.
	Disabled bool
	// AuthWindow is the maximum clock skew of an authentication event.
	AuthWindow time.Duration
	// RPCTimeout limits an admission.
	RPCTimeout time.Duration
}

// Deps holds the dependencies of a Server. AccessLog may be nil, and so may Bus if Config.Disabled is set.
type Deps struct {
	Log         *slog.Logger
	Meter       metric.Meter
	Bus         Bus
	Ingest      ingestv1.HuddleServiceClient
	Authz       *authz.Authorizer
	AccessLog   *accesslog.Recorder
	Revocations *authz.RevocationLog
	Revalidator *revalidate.Revalidator
}

// Server serves audio sockets. It is safe for concurrent use. Its goroutines end with its last socket.
type Server struct {
	cfg Config
	Deps

	metrics *instruments
	joins   *limit.Shares
	frames  *limit.Shares

	mu    sync.Mutex
	rooms map[string]*room
}

// New returns a Server.
func New(cfg Config, deps Deps) (*Server, error) {
	m, err := newInstruments(deps.Meter)
	if err != nil {
		return nil, err
	}
	return &Server{
		cfg: cfg, Deps: deps, metrics: m, rooms: make(map[string]*room),
		joins: limit.NewShares(deps.Meter, "gateway.huddle-joins",
			limit.Rated(limit.Rate{Per: limit.PerPerson, PerSecond: joinsPerSecond, Burst: joinBurst})),
		frames: limit.NewShares(deps.Meter, "gateway.huddle-frames", limit.Rated(limit.Rate{
			Per: limit.PerPerson, PerSecond: personSockets * frameRate, Burst: personSockets * frameBurst,
		})),
	}, nil
}

// Upgrader returns a copy of base with the limits of an audio socket. Its queues do not count toward
// the budget of the Nostr connections.
func Upgrader(base conn.Upgrader) *conn.Upgrader {
	base.Config.FrameLimit = maxMessageBytes
	base.Config.QueueFrames = queueFrames
	base.Config.QueueBytes = queueBytes
	base.Config.ControlFrames = controlFrames
	base.Config.ControlBytes = controlBytes
	base.Config.Pressure = nil
	return &base
}

// attach adds an admitted peer to its room, which it starts if necessary.
func (s *Server) attach(p *peer, id string) *room {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.rooms[id]
	if r == nil {
		r = startRoom(p.ctx, s, p.community.ID, id)
		s.rooms[id] = r
		s.metrics.rooms.Add(p.ctx, 1)
	}
	r.add(p)
	s.metrics.peers.Add(p.ctx, 1)
	return r
}

// detach undoes attach. After the last peer, it waits for the room to stop.
func (s *Server) detach(p *peer, r *room) {
	s.metrics.peers.Add(p.ctx, -1)
	s.mu.Lock()
	empty := r.remove(p)
	if empty {
		delete(s.rooms, r.id)
	}
	s.mu.Unlock()
	if empty {
		s.metrics.rooms.Add(p.ctx, -1)
		r.stop()
	}
}
