package session

import (
	"time"

	"github.com/coder/websocket"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/services/gateway/internal/admission"
	"github.com/apiary-relay/apiary/services/gateway/internal/metrics"
)

const (
	// loginTimeout limits an app's first wait in the login queue together with its access check. Buzz's newer app gives
	// up ten seconds after it starts to connect.
	loginTimeout = 9 * time.Second
	// minCheckTimeout is what remains for the access check of an app that has waited longer, after a refusal.
	minCheckTimeout = 2 * time.Second
)

// needsAdmission reports whether the next login is an app's first. Agents and other programs do not wait, because
// they have no screens to fill.
func (s *Session) needsAdmission(agent bool) bool { return !s.started && !agent && !s.conn.IsProgram() }

// awaitAdmission blocks the read loop until the connection may start as key. If ok is true, call done. For verify,
// see [admission.Gate.Login].
//
// A refusal closes the connection with status 1013. It must not be an OK with false, because Buzz's apps
// stop reconnecting after one or three of those.
func (s *Session) awaitAdmission(key nostr.PubKey, verify func() bool) (done func(), ok bool) {
	done, err := s.srv.Gate.Login(s.ctx, admission.Client{User: s.user(key), Network: s.client.Network()}, verify)
	if err != nil {
		s.closeGracefully(DrainTimeout, websocket.StatusTryAgainLater, fault.Frame(err), metrics.OutcomeOverloaded)
		return nil, false
	}
	s.started = true
	return done, true
}

// admitAnonymous treats the first REQ of a public community's anonymous reader as its login. It returns false
// if the connection was refused.
func (s *Session) admitAnonymous() bool {
	if !s.needsAdmission(false) {
		return true
	}
	done, ok := s.awaitAdmission(nostr.PubKey{}, func() bool { return false })
	if ok {
		done()
	}
	return ok
}

// busy counts the session's person as busy until done is called.
func (s *Session) busy() (done func()) {
	sender := s.sender(s.Principal())
	client := admission.Client{User: s.user(sender.Key), Network: s.client.Network(), Person: sender.Person()}
	return s.srv.Gate.Busy(client)
}

// user identifies the connection to the gate. Without a key, the random challenge tells it apart.
func (s *Session) user(key nostr.PubKey) admission.User {
	if key.IsZero() {
		copy(key[:], s.auth.challenge)
	}
	return admission.User{Community: s.community.ID, Key: key}
}
