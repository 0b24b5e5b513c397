package huddleload

import (
	"context"
	"encoding/binary"
	"slices"
	"sync"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/tools/internal/huddleclient"
)

const (
	frameInterval = 20 * time.Millisecond
	// A frame is as large as a header and 20 ms of Opus at 32 kbit/s. In place of audio, it has the time
	// of sending and the sender's number.
	frameBytes   = 88
	timeOffset   = 8
	senderOffset = 16

	retryDelay  = 250 * time.Millisecond
	joinTimeout = 5 * time.Second
)

// absence is a period in which a participant certainly had no access.
type absence struct{ from, until time.Duration }

type participant struct {
	run    *run
	number int
	key    *nostr.SecretKey
	name   string // the public key in hex

	// Guarded by run.mu.
	absences  []absence
	lastHeard time.Duration
}

// attend stays in the huddle until ctx is done. It reconnects through the next gateway, even after a
// refusal.
func (p *participant) attend(ctx context.Context, speaks bool) {
	for gateway := p.number; ctx.Err() == nil; gateway++ {
		joinCtx, cancel := context.WithTimeout(ctx, joinTimeout)
		conn, err := huddleclient.Join(joinCtx, huddleclient.Config{
			Relay: p.run.relay(gateway, p.key), Channel: p.run.huddle, Parent: channel, Version: 3,
		})
		cancel()
		if err != nil {
			lifecycle.Sleep(ctx, retryDelay)
			continue
		}
		var speaking sync.WaitGroup
		if speaks {
			speaking.Go(func() { p.speak(ctx, conn) })
		}
		p.listen(ctx, conn)
		conn.Close()
		speaking.Wait()
	}
}

func (p *participant) speak(ctx context.Context, conn *huddleclient.Conn) {
	ticker := time.NewTicker(frameInterval)
	defer ticker.Stop()
	frame := make([]byte, frameBytes)
	frame[senderOffset] = byte(p.number)
	for range ticker.C {
		binary.BigEndian.PutUint64(frame[timeOffset:], uint64(time.Since(p.run.start)))
		if conn.Send(ctx, frame) != nil {
			return
		}
	}
}

func (p *participant) listen(ctx context.Context, conn *huddleclient.Conn) {
	for {
		m, err := conn.Next(ctx)
		if err != nil {
			break
		}
		if m.Type == huddleclient.Audio {
			p.check(&m)
		}
	}
	p.run.mu.Lock()
	defer p.run.mu.Unlock()
	p.run.joins++
	p.run.Gaps += conn.Gaps
}

func (p *participant) check(m *huddleclient.Message) {
	r := p.run
	r.mu.Lock()
	defer r.mu.Unlock()
	r.Frames++
	if len(m.Frame) != frameBytes || int(m.Frame[senderOffset]) >= participants {
		r.Misattributed++
		return
	}
	sender := r.members[m.Frame[senderOffset]]
	sent := time.Duration(binary.BigEndian.Uint64(m.Frame[timeOffset:]))
	received := m.Received.Sub(r.start)
	// A frame that arrives after the absence may have been sent after the participant joined again.
	during := func(a absence) bool { return a.from < sent && received < a.until }
	if slices.ContainsFunc(p.absences, during) || slices.ContainsFunc(sender.absences, during) {
		r.Forbidden++
	}
	if m.PubKey != sender.name || sender == p {
		r.Misattributed++
	}
	if sent > r.faults[len(r.faults)-1]+settleTime {
		r.latencies = append(r.latencies, received-sent)
	}
	p.lastHeard = sent
}
