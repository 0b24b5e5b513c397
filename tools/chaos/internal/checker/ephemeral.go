package checker

import "slices"

// expectedEphemeral reports whether a healthy relay would have delivered an ephemeral event: the
// subscription was live when it was sent, and the reader kept access.
func (c *check) expectedEphemeral(s *Subscription, r access, e *event) bool {
	return r.throughout(e.sent, c.now) && slices.ContainsFunc(s.periods, func(p *Period) bool {
		return p.eose <= e.sent && e.sent < min(p.closed, p.ended)
	})
}
