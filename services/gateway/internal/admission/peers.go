package admission

import (
	"context"
	"encoding/json"
	"log/slog"

	"github.com/apiary-relay/apiary/pkg/platform/bus"
	"github.com/apiary-relay/apiary/pkg/platform/bus/subject"
)

// notice is the payload of subject.Admission. A load balancer can send a user's socket and HTTP requests to
// different gateways, and the user must not wait at each. Gateways send notices only about users who
// log in, wait or move. A notice grants no access.
type notice struct {
	User
	Type string `json:"type"`
	// Login is set in a noticeConnected if the socket is new, so that the user's app is starting.
	Login bool `json:"login,omitempty"`
}

// Values of notice.Type.
const (
	// noticeWanted asks whether the user has a socket on any gateway.
	noticeWanted = "wanted"
	// noticeConnected says that the user has one, and admits their reads.
	noticeConnected = "connected"
	// noticeExpected also admits one login. The user's reads have had their turn, or their socket is being moved.
	noticeExpected = "expected"
)

// Run handles other gateways' notices until ctx is done or the subscription fails.
func (g *Gate) Run(ctx context.Context, log *slog.Logger) {
	if g.bus == nil {
		return
	}
	err := g.bus.Listen(ctx, subject.Admission, g.receive, func(context.Context) {})
	if ctx.Err() == nil {
		log.LogAttrs(ctx, slog.LevelWarn, "admission notices unavailable", slog.Any("error", err))
	}
}

func (g *Gate) receive(ctx context.Context, m bus.Msg) {
	var n notice
	switch {
	case json.Unmarshal(m.Data, &n) != nil:
	case n.Type != noticeWanted:
		g.apply(n)
	case g.connected(n.Community, n.Key):
		_ = g.send(ctx, notice{User: n.User, Type: noticeConnected}) // without it, the user waits for a turn
	}
}

func (g *Gate) apply(n notice) {
	if n.Login {
		g.strain.noteLogin(n.User)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.allow(purpose{User: n.User})
	if n.Type == noticeExpected {
		g.allow(purpose{User: n.User, login: true})
	}
}

// ask looks for a socket of u on the other gateways. While NATS is down, it assumes that there is one.
func (g *Gate) ask(ctx context.Context, u User) {
	if g.bus != nil && g.send(ctx, notice{User: u, Type: noticeWanted}) != nil {
		g.apply(notice{User: u, Type: noticeConnected})
	}
}

// Expect lets u's next login pass on any gateway, because u's reads have had their turn, or because this
// gateway is about to close u's socket.
func (g *Gate) Expect(ctx context.Context, u User) {
	g.announce(ctx, notice{User: u, Type: noticeExpected})
}

// LoggedIn admits the rest of u's start on all gateways, and exempts it from shedding.
func (g *Gate) LoggedIn(ctx context.Context, u User) {
	g.strain.noteLogin(u) // the notice may return after the first request
	g.announce(ctx, notice{User: u, Type: noticeConnected, Login: true})
}

// announce applies n on all gateways, including this one.
func (g *Gate) announce(ctx context.Context, n notice) {
	if g.bus == nil || g.send(ctx, n) != nil {
		g.apply(n)
	}
}

func (g *Gate) send(ctx context.Context, n notice) error {
	payload, err := json.Marshal(n)
	if err != nil {
		return err
	}
	return g.bus.Notify(ctx, subject.Admission, payload)
}
