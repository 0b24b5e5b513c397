package loginqueue

import (
	"context"
	"encoding/json"
	"log/slog"

	"github.com/apiary-relay/apiary/pkg/platform/bus"
	"github.com/apiary-relay/apiary/pkg/platform/bus/subject"
)

// notice is the payload of subject.LoginQueue. A load balancer can send a user's socket and HTTP requests to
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
	// noticeConnected says that the user has one, and releases their reads.
	noticeConnected = "connected"
	// noticeExpected also releases one login. The user's reads were released, or their socket is being moved.
	noticeExpected = "expected"
)

// Run handles other gateways' notices until ctx is done or the subscription fails.
func (q *Queue) Run(ctx context.Context) {
	if q.Bus == nil {
		return
	}
	err := q.Bus.Listen(ctx, subject.LoginQueue, q.receive, func(context.Context) {})
	if ctx.Err() == nil {
		q.Log.LogAttrs(ctx, slog.LevelWarn, "login queue notices unavailable", slog.Any("error", err))
	}
}

func (q *Queue) receive(ctx context.Context, m bus.Msg) {
	var n notice
	switch {
	case json.Unmarshal(m.Data, &n) != nil:
	case n.Type != noticeWanted:
		q.apply(n)
	case q.Connected(n.Community, n.Key):
		_ = q.send(ctx, notice{User: n.User, Type: noticeConnected}) // without it, the user joins the login queue
	}
}

func (q *Queue) apply(n notice) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.allow(ticketKey{User: n.User})
	if n.Type == noticeExpected {
		q.allow(ticketKey{User: n.User, login: true})
	}
}

// ask looks for a socket of u on the other gateways. While NATS is down, it assumes that there is one.
func (q *Queue) ask(ctx context.Context, u User) {
	if q.Bus != nil && q.send(ctx, notice{User: u, Type: noticeWanted}) != nil {
		q.apply(notice{User: u, Type: noticeConnected})
	}
}

// Expect lets u's next login pass on any gateway, because u's reads were released, or because this
// gateway is about to close u's socket.
func (q *Queue) Expect(ctx context.Context, u User) {
	q.announce(ctx, notice{User: u, Type: noticeExpected})
}

// LoggedIn releases the rest of u's start on all gateways.
func (q *Queue) LoggedIn(ctx context.Context, u User) {
	q.announce(ctx, notice{User: u, Type: noticeConnected})
}

// announce applies n on all gateways, including this one.
func (q *Queue) announce(ctx context.Context, n notice) {
	if q.Bus == nil || q.send(ctx, n) != nil {
		q.apply(n)
	}
}

func (q *Queue) send(ctx context.Context, n notice) error {
	payload, err := json.Marshal(n)
	if err != nil {
		return err
	}
	return q.Bus.Notify(ctx, subject.LoginQueue, payload)
}
