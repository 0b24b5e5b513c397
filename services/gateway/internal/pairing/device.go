package pairing

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/coder/websocket"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/bus"
	"github.com/apiary-relay/apiary/pkg/platform/bus/subject"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/services/gateway/internal/conn"
	"github.com/apiary-relay/apiary/services/gateway/internal/metrics"
	"github.com/apiary-relay/apiary/services/gateway/internal/wsframe"
)

var (
	errEvent       = fault.New(fault.Invalid, "a pairing event must have kind 24134 and one p tag")
	errFilter      = fault.New(fault.Invalid, `pairing allows one subscription, to {"kinds":[24134],"#p":[<pubkey>]}`)
	errInterrupted = fault.New(fault.Overloaded, "pairing was interrupted, try again")
)

// device is the conn.Handler of a pairing connection. It has at most one subscription.
type device struct {
	bus       Bus
	conn      *conn.Conn
	community tenant.ID

	received  int
	subID     string
	cancel    context.CancelFunc // nil without a subscription
	listener  sync.WaitGroup
	delivered int // owned by the listener goroutine
}

func (*device) OnTooBig([]byte) func([]byte) bool { return nil }
func (*device) AwaitReplies()                     {}
func (*device) OnWritable()                       {}

func (d *device) OnMessage(_ bool, msg []byte) {
	if !d.count(&d.received) {
		return
	}
	switch f, err := wire.Decode(msg, wire.DefaultLimits()); {
	case err != nil:
		d.send(wire.AppendNotice(nil, fault.FrameText(fault.Invalid, err.Error())))
	case f.Label == wire.LabelEvent:
		if err := d.publish(f.RawEvent); err != nil {
			d.send(wire.WithCode(wire.AppendOK(nil, f.EventID, false, fault.Frame(err)), d.conn.ErrorCode(err)))
		} else {
			d.send(wire.AppendOK(nil, f.EventID, true, ""))
		}
	case f.Label == wire.LabelReq:
		if err := d.subscribe(f.SubID, f.Filters); err != nil {
			d.send(wire.WithCode(wire.AppendClosed(nil, f.SubID, fault.Frame(err)), d.conn.ErrorCode(err)))
		}
	case f.Label != wire.LabelClose:
		d.send(wire.AppendNotice(nil, fault.FrameText(fault.Unsupported, "pairing does not use "+f.Label.String())))
	case f.SubID == d.subID:
		d.unsubscribe()
	}
}

// count increments a message counter. Past the limit, it closes the connection and returns false.
func (d *device) count(n *int) bool {
	*n++
	if *n > maxMessages {
		d.conn.Close(websocket.StatusPolicyViolation, fmt.Sprintf("too many pairing messages (maximum %d)", maxMessages),
			metrics.OutcomeAuth)
	}
	return *n <= maxMessages
}

func (d *device) send(msg []byte) {
	d.conn.SendControl(wsframe.Build(len(msg), func(b []byte) []byte { return append(b, msg...) }))
}

// publish forwards an event to its recipient. It does not check created_at: a new device's clock
// may be wrong, and the one-time keys already prevent replay in another session.
func (d *device) publish(raw []byte) error {
	ev, err := wire.DecodeEvent(raw, wire.DefaultLimits())
	if err == nil {
		err = ev.Verify()
	}
	if err != nil {
		return fault.Wrap(fault.Invalid, err.Error(), err)
	}
	p, _ := ev.Tags.First("p")
	recipient, err := nostr.ParsePubKey(p)
	if err != nil || ev.Kind != nostr.KindPairing || ev.Tags.Count("p") != 1 {
		return errEvent
	}
	if d.bus.Notify(d.conn.Context(), subject.Pairing(d.community, recipient), raw) != nil {
		return errInterrupted
	}
	return nil
}

func (d *device) subscribe(id string, filters []nostr.Filter) error {
	if id == d.subID {
		d.unsubscribe()
	}
	f := &filters[0]
	p, _ := f.Tag('p')
	if d.cancel != nil || len(filters) != 1 || len(p) != 1 || !slices.Equal(f.Kinds, []nostr.Kind{nostr.KindPairing}) {
		return errFilter
	}
	recipient, err := nostr.ParsePubKey(p[0])
	if err != nil {
		return errFilter
	}
	ctx, cancel := context.WithCancel(d.conn.Context())
	d.subID = id
	d.cancel = cancel
	d.listener.Go(func() { d.listen(ctx, id, recipient, f) })
	return nil
}

// listen delivers events until ctx is done. It closes the connection if any may have been lost.
func (d *device) listen(ctx context.Context, id string, recipient nostr.PubKey, f *nostr.Filter) {
	interrupt := func() { d.conn.Close(websocket.StatusTryAgainLater, errInterrupted.Message, metrics.OutcomeRestart) }
	deliver := func(_ context.Context, m bus.Msg) {
		if ev, err := wire.DecodeEvent(m.Data, wire.DefaultLimits()); err == nil && f.Match(ev) && d.count(&d.delivered) {
			d.send(wire.AppendEvent(nil, id, m.Data))
		}
	}
	active := false
	err := d.bus.Listen(ctx, subject.Pairing(d.community, recipient), deliver, func(context.Context) {
		if active {
			interrupt()
			return
		}
		active = true
		d.send(wire.AppendEOSE(nil, id))
	})
	if err != nil && ctx.Err() == nil {
		interrupt()
	}
}

func (d *device) unsubscribe() {
	if d.cancel != nil {
		d.cancel()
		d.listener.Wait()
		d.subID = ""
		d.cancel = nil
	}
}
