package nostr

import (
	"errors"
	"fmt"
)

// Values of Graph.Edge.
const (
	// GraphPubKeyPubKey links a key to the keys in its follow list.
	GraphPubKeyPubKey = "pp"
	// GraphPubKeyEvent links a key to its events (out) and to the events that mention it (in).
	GraphPubKeyEvent = "pe"
	// GraphEventEvent links an event to the targets of its e tags, starting from the seed's events.
	GraphEventEvent = "ee"
)

// Values of Graph.Direction.
const (
	GraphOut  = "out"
	GraphIn   = "in"
	GraphBoth = "both"
)

// MaxGraphDepth is the maximum of Graph.Depth.
const MaxGraphDepth = 16

// KindGraphResult is the kind of the response to a graph query. Channel metadata has the same kind,
// but a graph result has no d tag.
const KindGraphResult Kind = 39000

// Graph is the _graph filter extension of the orly and torly relays. On the wire, it is an array of
// the fields in this order.
type Graph struct {
	Seed      PubKey
	Depth     int
	Edge      string
	Direction string
}

// Validate returns an error, suitable for clients, if a field is out of range.
func (g *Graph) Validate() error {
	switch {
	case g.Depth < 1 || g.Depth > MaxGraphDepth:
		return fmt.Errorf("_graph depth must be between 1 and %d", MaxGraphDepth)
	case g.Edge != GraphPubKeyPubKey && g.Edge != GraphPubKeyEvent && g.Edge != GraphEventEvent:
		return errors.New("_graph edge must be pp, pe or ee")
	case g.Direction != GraphOut && g.Direction != GraphIn && g.Direction != GraphBoth:
		return errors.New("_graph direction must be out, in or both")
	}
	return nil
}
