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
}

// Values of notice.Type.
const (
	// noticeWanted asks whether the user has a socket on any gateway.
	noticeWanted = "wanted"
	// noticeConnected says that the user has one, and admits their reads.
	noticeConnected = "connected"
	// noticeExpected also admits one login. The user's reads were admitted, or their socket is being moved.
	noticeExpected = "expected"
)

// Run handles other gateways' notices until ctx is done or the subscription fails.
func (g *Gate) Run(ctx context.Context) {
	if g.Bus == nil {
		return
	}
	err := g.Bus.Listen(ctx, subject.Admission, g.receive, func(context.Context) {})
	if ctx.Err() == nil {
		g.Log.LogAttrs(ctx, slog.LevelWarn, "admission notices unavailable", slog.Any("error", err))
	}
}

func (g *Gate) receive(ctx context.Context, m bus.Msg) {
	var n notice
	switch {
	case json.Unmarshal(m.Data, &n) != nil:
	case n.Type != noticeWanted:
		g.apply(n)
	case g.Connected(n.Community, n.Key):
		_ = g.send(ctx, notice{User: n.User, Type: noticeConnected}) // without it, the user joins the login queue
	}
}

func (g *Gate) apply(n notice) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.allow(ticketKey{User: n.User})
	if n.Type == noticeExpected {
		g.allow(ticketKey{User: n.User, login: true})
	}
}

// ask looks for a socket of u on the other gateways. While NATS is down, it assumes that there is one.
func (g *Gate) ask(ctx context.Context, u User) {
	if g.Bus != nil && g.send(ctx, notice{User: u, Type: noticeWanted}) != nil {
		g.apply(notice{User: u, Type: noticeConnected})
	}
}

// Expect lets u's next login pass on any gateway, because u's reads were admitted, or because this
// gateway is about to close u's socket.
func (g *Gate) Expect(ctx context.Context, u User) {
	g.announce(ctx, notice{User: u, Type: noticeExpected})
}

// LoggedIn admits the rest of u's start on all gateways.
func (g *Gate) LoggedIn(ctx context.Context, u User) {
	g.announce(ctx, notice{User: u, Type: noticeConnected})
}

// announce applies n on all gateways, including this one.
func (g *Gate) announce(ctx context.Context, n notice) {
	if g.Bus == nil || g.send(ctx, n) != nil {
		g.apply(n)
	}
}

func (g *Gate) send(ctx context.Context, n notice) error {
	payload, err := json.Marshal(n)
	if err != nil {
		return err
	}
	return g.Bus.Notify(ctx, subject.Admission, payload)
}
