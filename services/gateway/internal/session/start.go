package session

import (
	"github.com/coder/websocket"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/services/gateway/internal/admission"
	"github.com/apiary-relay/apiary/services/gateway/internal/metrics"
)

// awaitTurn blocks the read loop until the connection may start as key. A connection waits only once. Agents
// and other programs do not wait, because they have no screens to fill. If ok is true, call done.
//
// A refusal closes the connection with status 1013. It must not be an OK with false, because Buzz's desktop
// app stops reconnecting after three of those.
func (s *Session) awaitTurn(key nostr.PubKey, agent bool) (done func(), ok bool) {
	client := s.admissionClient(key)
	if s.started || agent || s.conn.IsProgram() {
		return s.srv.Gate.Busy(client), true
	}
	done, err := s.srv.Gate.Login(s.ctx, client)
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
	if s.started {
		return true
	}
	done, ok := s.awaitTurn(nostr.PubKey{}, false)
	if ok {
		done()
	}
	return ok
}

// busy counts the session as busy until done is called.
func (s *Session) busy() (done func()) {
	return s.srv.Gate.Busy(s.admissionClient(s.sender(s.Principal()).Key))
}

// admissionClient identifies the connection to the gate. Without a key, the random challenge tells it apart.
func (s *Session) admissionClient(key nostr.PubKey) admission.Client {
	if key.IsZero() {
		copy(key[:], s.auth.challenge)
	}
	return admission.Client{User: admission.User{Community: s.community.ID, Key: key}, Network: s.client.Network()}
}
