package bus

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/nats-io/nats.go"
)

const (
	// pullMessages and pullBytes limit one pull request; two requests may be open. The byte limit is
	// raised if needed to fit the server's largest message plus pullHeadroom.
	pullMessages = 128
	pullBytes    = 4 << 20
	pullHeadroom = 64 << 10
	// A request expires after pullBeats heartbeats. The consumer times out after pullMissed missed
	// heartbeats.
	pullBeats  = 5
	pullMissed = 3
	// minHeartbeatTimeout avoids false timeouts on a busy machine.
	minHeartbeatTimeout = 2 * time.Second
	// pullBuffer fits all messages, heartbeats and status replies of two requests.
	pullBuffer = 2*pullMessages + 4*pullBeats
)

// Headers of JetStream status messages.
const (
	headerStatus       = "Status"
	headerDescription  = "Description"
	headerLastConsumer = "Nats-Last-Consumer"
	headerLastStream   = "Nats-Last-Stream"
	headerPending      = "Nats-Pending-Messages"
)

// errHeartbeatTimeout means that the consumer or its server no longer exists.
var errHeartbeatTimeout = errors.New("consumer heartbeat timed out")

// heartbeat reports the consumer's position on the server, in order with the messages.
type heartbeat struct {
	// sent is how many messages the consumer has sent.
	sent uint64
	// scanned is the last stream sequence that the consumer has examined.
	scanned uint64
}

// puller reads from a pull consumer. It is not safe for concurrent use.
//
// The NATS client's own iterator hides heartbeats, which are the only reliable source of an idle
// consumer's position. Stream state may come from a server that is ahead of the consumer, and the
// pending count is updated asynchronously.
type puller struct {
	conn    *nats.Conn
	sub     *nats.Subscription
	in      chan *nats.Msg
	subject string
	request []byte
	timeout time.Duration
	timer   *time.Timer
	// outstanding is the number of messages requested but not yet received.
	outstanding int
}

func (b *Bus) newPuller(stream, consumer string, beat time.Duration) (*puller, error) {
	request, err := json.Marshal(struct {
		Batch     int           `json:"batch"`
		MaxBytes  int           `json:"max_bytes"`
		Expires   time.Duration `json:"expires"`
		Heartbeat time.Duration `json:"idle_heartbeat"`
	}{pullMessages, max(pullBytes, int(b.MaxPayload())+pullHeadroom), pullBeats * beat, beat})
	if err != nil {
		return nil, fmt.Errorf("encode pull request: %w", err)
	}
	p := &puller{
		conn: b.conn, in: make(chan *nats.Msg, pullBuffer), request: request,
		timeout: max(pullMissed*beat, minHeartbeatTimeout),
		subject: "$JS.API.CONSUMER.MSG.NEXT." + stream + "." + consumer,
	}
	if p.sub, err = b.conn.ChanSubscribe(b.conn.NewInbox(), p.in); err != nil {
		return nil, fmt.Errorf("subscribe to consumer: %w", translate(err))
	}
	p.timer = time.NewTimer(p.timeout)
	return p, nil
}

func (p *puller) close() {
	p.timer.Stop()
	_ = p.sub.Unsubscribe() // fails only if the connection is closed
}

// next waits for a message or a heartbeat; exactly one of them is returned.
func (p *puller) next(ctx context.Context) (*nats.Msg, heartbeat, error) {
	p.timer.Reset(p.timeout)
	for {
		if p.outstanding <= pullMessages/2 {
			if err := p.conn.PublishRequest(p.subject, p.sub.Subject, p.request); err != nil {
				return nil, heartbeat{}, fmt.Errorf("send pull request: %w", translate(err))
			}
			p.outstanding += pullMessages
		}
		select {
		case m := <-p.in:
			status := m.Header.Get(headerStatus)
			if status == "" || len(m.Data) > 0 {
				p.outstanding--
				return m, heartbeat{}, nil
			}
			if status == "100" {
				beat, err := parseHeartbeat(m.Header)
				return nil, beat, err
			}
			if err := p.handleStatus(status, m.Header); err != nil {
				return nil, heartbeat{}, err
			}
		case <-p.timer.C:
			return nil, heartbeat{}, errHeartbeatTimeout
		case <-ctx.Done():
			return nil, heartbeat{}, context.Cause(ctx)
		}
	}
}

// handleStatus accounts for a finished pull request. Any other status is an error.
func (p *puller) handleStatus(status string, header nats.Header) error {
	description := header.Get(headerDescription)
	undelivered, err := strconv.Atoi(header.Get(headerPending))
	finished := status == "408" || status == "409" &&
		(description == "Batch Completed" || description == "Message Size Exceeds MaxBytes")
	if !finished || err != nil {
		return fmt.Errorf("consumer returned status %s %s: %w", status, description, errRestart)
	}
	p.outstanding = max(0, p.outstanding-undelivered)
	return nil
}

func parseHeartbeat(header nats.Header) (heartbeat, error) {
	sent, err := strconv.ParseUint(header.Get(headerLastConsumer), 10, 64)
	if err != nil {
		return heartbeat{}, fmt.Errorf("read heartbeat: %w", err)
	}
	scanned, err := strconv.ParseUint(header.Get(headerLastStream), 10, 64)
	if err != nil {
		return heartbeat{}, fmt.Errorf("read heartbeat: %w", err)
	}
	return heartbeat{sent: sent, scanned: scanned}, nil
}
