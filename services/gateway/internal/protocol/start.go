package protocol

import (
	"time"

	"github.com/coder/websocket"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/services/gateway/internal/loginqueue"
	"github.com/apiary-relay/apiary/services/gateway/internal/metrics"
)

const (
	// loginTimeout limits an app's first wait in the login queue together with its access check. Buzz's newer app gives
	// up ten seconds after it starts to connect.
	loginTimeout = 9 * time.Second
	// minCheckTimeout is what remains for the access check of an app that has waited longer, after a refusal.
	minCheckTimeout = 2 * time.Second
)

// mustQueue reports whether the next login is an app's first. Agents and other programs do not wait, because
// they have no screens to fill.
func (s *Socket) mustQueue(agent bool) bool { return !s.started && !agent && !s.conn.IsProgram() }

// waitInQueue blocks the read loop until the connection may start as key. If ok is true, call done. For verify,
// see [loginqueue.Queue.Login].
//
// A refusal closes the connection with status 1013. It must not be an OK with false, because Buzz's apps
// stop reconnecting after one or three of those.
func (s *Socket) waitInQueue(key nostr.PubKey, verify func() bool) (done func(), ok bool) {
	done, err := s.srv.LoginQueue.Login(s.ctx, loginqueue.Client{User: s.user(key), Network: s.client.Network()}, verify)
	if err != nil {
		s.closeGracefully(DrainTimeout, websocket.StatusTryAgainLater, fault.Frame(err), metrics.OutcomeOverloaded)
		return nil, false
	}
	s.started = true
	return done, true
}

// queueAnonymous treats the first REQ of a public community's anonymous reader as its login. It returns false
// if the connection was refused.
func (s *Socket) queueAnonymous() bool {
	if !s.mustQueue(false) {
		return true
	}
	done, ok := s.waitInQueue(nostr.PubKey{}, func() bool { return false })
	if ok {
		done()
	}
	return ok
}

// busy counts the socket's person as busy until done is called.
func (s *Socket) busy() (done func()) {
	sender := s.sender(s.Principal())
	client := loginqueue.Client{User: s.user(sender.Key), Network: s.client.Network(), Person: sender.Person()}
	return s.srv.LoginQueue.Busy(client)
}

// user identifies the connection to the login queue. Without a key, the random challenge tells it apart.
func (s *Socket) user(key nostr.PubKey) loginqueue.User {
	if key.IsZero() {
		copy(key[:], s.auth.challenge)
	}
	return loginqueue.User{Community: s.community.ID, Key: key}
}
