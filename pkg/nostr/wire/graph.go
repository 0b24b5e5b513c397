package wire

import (
	"math"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// graph consumes the value of the _graph extension.
func (d *filterDecoder) graph() bool {
	const usage = "_graph must be [pubkey, depth, edge, direction]"
	if d.peek() != '[' {
		return d.fail(usage)
	}
	g := &nostr.Graph{}
	names := []*string{2: &g.Edge, 3: &g.Direction}
	ok := d.array(func(i int) bool {
		switch {
		case i == 0:
			return d.hex(g.Seed[:], "_graph pubkey")
		case i == 1:
			depth, ok := d.int64("_graph depth", math.MinInt32, math.MaxInt32)
			g.Depth = int(depth)
			return ok
		case i >= len(names) || d.peek() != '"':
			return d.fail(usage)
		}
		t, ok := d.str()
		if ok {
			*names[i] = string(d.bytes(t))
		}
		return ok
	})
	if !ok {
		return false
	}
	if err := g.Validate(); err != nil {
		return d.fail(err.Error())
	}
	d.f.Graph = g
	return true
}
