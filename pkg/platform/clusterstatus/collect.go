package clusterstatus

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"maps"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/platform/bus"
	"github.com/apiary-relay/apiary/pkg/platform/bus/subject"
	statusv1 "github.com/apiary-relay/apiary/proto/gen/apiary/status/v1"
)

const (
	// statusWindow and diagnoseWindow are how long replicas have to acknowledge a request. The latter
	// is longer because a missing service is reported as an error.
	statusWindow   = 500 * time.Millisecond
	diagnoseWindow = 2 * time.Second
	collectTimeout = 8 * time.Second
	// maxReplicas limits the memory that a compromised service can make a collector use.
	maxReplicas = 1000
)

// reply is the latest message from a replica.
type reply struct {
	*statusv1.Report
	skew time.Duration
}

// GetStatus returns the state of all replicas that are connected to NATS. It always includes this
// replica. It requires permission to publish subject.AllStatusRequests and to subscribe to
// subject.AllStatusReplies.
func (r *Reporter) GetStatus(ctx context.Context, req *statusv1.GetStatusRequest) (*statusv1.GetStatusResponse, error) {
	byID := map[string]reply{}
	if r.bus.Connected() {
		byID = r.collect(ctx, req)
	}
	if _, ok := byID[r.id]; !ok {
		own := r.report(ctx, req)
		if r.bus.Connected() {
			own.Findings = append(own.Findings, label("nats", Error("NATS did not deliver the status request",
				`Run this release's "apiary auth keygen" and reload NATS with the new nats-users.conf.`))...)
		}
		byID[r.id] = reply{Report: own}
	}
	replies := slices.SortedFunc(maps.Values(byID), func(a, b reply) int {
		x := a.GetReplica()
		y := b.GetReplica()
		return cmp.Or(cmp.Compare(Name(x), Name(y)), cmp.Compare(x.GetId(), y.GetId()))
	})
	resp := &statusv1.GetStatusResponse{}
	for _, reply := range replies {
		resp.Replicas = append(resp.Replicas, reply.GetReplica())
		if reply.GetEmailSent() {
			resp.EmailsSent++
		}
		if len(resp.GetConsumers()) == 0 {
			resp.Consumers = reply.GetConsumers() // every ingest replica reports the whole cluster
		}
	}
	if req.GetDiagnose() {
		resp.Findings = merge(replies, Name(byID[r.id].GetReplica()))
	}
	return resp, ctx.Err()
}

// collect broadcasts req and returns the replies by replica ID.
func (r *Reporter) collect(ctx context.Context, req *statusv1.GetStatusRequest) map[string]reply {
	var listener sync.WaitGroup
	defer listener.Wait()
	ctx, cancel := context.WithTimeout(ctx, collectTimeout)
	defer cancel()
	to := subject.StatusRequest(rand.Text())
	sent := r.now()
	received := make(chan reply)
	listener.Go(func() {
		// GetStatus detects a failure to listen or send by the absence of its own reply.
		_ = r.bus.Listen(ctx, subject.StatusReply(to), func(ctx context.Context, m bus.Msg) {
			report := &statusv1.Report{}
			if proto.Unmarshal(m.Data, report) != nil || report.GetReplica() == nil {
				return
			}
			select {
			case received <- reply{report, Skew(sent, report.GetReplica().GetTime().AsTime(), r.now())}:
			case <-ctx.Done():
			}
		}, func(ctx context.Context) { _ = r.send(ctx, to, req) })
	})

	window := time.After(statusWindow)
	if req.GetDiagnose() {
		window = time.After(diagnoseWindow)
	}
	replies := map[string]reply{}
	pending := map[string]bool{}
	for (window != nil || len(pending) > 0) && len(replies) < maxReplicas {
		select {
		case reply := <-received:
			id := reply.GetReplica().GetId()
			if ack, ok := replies[id]; ok {
				reply.skew = ack.skew // the shorter round trip is more precise
			}
			replies[id] = reply
			pending[id] = true
			if reply.GetReplica().GetState() != unresponsive {
				delete(pending, id)
			}
		case <-window:
			window = nil
		case <-ctx.Done():
			return replies
		}
	}
	return replies
}

// Name returns service@host.
func Name(r *statusv1.Replica) string { return r.GetService() + "@" + r.GetHost() }

// JSON encodes a status message for the operator API and the CLI.
func JSON(m proto.Message) (json.RawMessage, error) {
	return protojson.MarshalOptions{UseProtoNames: true, EmitUnpopulated: true}.Marshal(m)
}
