package conn_test

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/services/gateway/internal/metrics"
)

// frame returns a masked client frame with the given first header byte.
func frame(first byte, payload string) []byte {
	out := []byte{first}
	switch n := len(payload); {
	case n < 126:
		out = append(out, 0x80|byte(n))
	case n < 1<<16:
		out = append(out, 0x80|126, byte(n>>8), byte(n))
	default:
		out = append(out, 0x80|127, 0, 0, 0, 0, byte(n>>24), byte(n>>16), byte(n>>8), byte(n))
	}
	mask := [4]byte{byte(rand.N(256)), byte(rand.N(256)), byte(rand.N(256)), byte(rand.N(256))}
	out = append(out, mask[:]...)
	for i := range len(payload) {
		out = append(out, payload[i]^mask[i%4])
	}
	return out
}

func TestRead_ReassemblesFragmentsAroundPings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := config()
		cfg.FrameLimit = 20_000
		h := &handler{messages: make(chan string, 1000)}
		p := serve(t, cfg, h)
		var wire []byte
		var want []string
		pings := 0
		for i := range 150 {
			size := rand.N(300)
			if i%10 == 0 {
				size = rand.N(20_001)
			}
			body := strings.Repeat(string(rune('a'+i%26)), size)
			want = append(want, "true "+body)
			opcode := byte(opText)
			for rand.N(3) == 0 {
				cut := rand.N(len(body) + 1)
				wire = append(wire, frame(opcode, body[:cut])...)
				body, opcode = body[cut:], 0
				if rand.N(2) == 0 {
					wire = append(wire, frame(0x80|opPing, strconv.Itoa(pings))...)
					pings++
				}
			}
			wire = append(wire, frame(0x80|opcode, body)...)
		}
		go func() {
			for len(wire) > 0 {
				n := min(len(wire), 1+rand.N(3000))
				if rand.N(4) == 0 {
					n = 1
				}
				_, err := p.net.Write(wire[:n])
				if err != nil {
					return
				}
				wire = wire[n:]
			}
		}()
		for i := range pings {
			op, payload := p.read()
			require.Equal(t, byte(opPong), op)
			require.Equal(t, strconv.Itoa(i), payload)
		}
		for _, w := range want {
			require.Equal(t, w, <-h.messages)
		}
	})
}

func TestRead_AcceptsEverySizeUpToLimit(t *testing.T) {
	const limit = 3 << 20
	sizes := []int{0, limit, limit - 1}
	for size := 4 << 10; size < limit; size *= 2 {
		sizes = append(sizes, size-1, size, size+1)
	}
	synctest.Test(t, func(t *testing.T) {
		cfg := config()
		cfg.FrameLimit = limit
		p := serve(t, cfg, &handler{})
		for range 2 {
			rand.Shuffle(len(sizes), func(i, j int) { sizes[i], sizes[j] = sizes[j], sizes[i] })
			for i, size := range sizes {
				body := strings.Repeat(string(rune('a'+i%26)), size)
				p.send(frame(0x81, body))
				require.Equal(t, "true "+body, <-p.h.messages)
			}
		}
		go p.send(frame(0x81, strings.Repeat("x", limit+1)))
		require.Equal(t, fmt.Sprint("too big ", limit+1), <-p.h.messages)
		require.Equal(t, 1009, p.closeCode())
		p.write(opClose, "\x03\xf1")
	})
}

func TestRead_ResumesAfterIdlePeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := config()
		cfg.PingInterval = 0
		p := serve(t, cfg, &handler{})
		for _, pause := range []time.Duration{time.Second, time.Minute, time.Second, time.Hour} {
			<-time.After(pause)
			p.write(opText, pause.String())
			require.Equal(t, "true "+pause.String(), <-p.h.messages)
			// Pause in the middle of a frame, too.
			half := frame(0x81, "in two halves")
			_, err := p.net.Write(half[:7])
			require.NoError(t, err)
			<-time.After(pause)
			_, err = p.net.Write(half[7:])
			require.NoError(t, err)
			require.Equal(t, "true in two halves", <-p.h.messages)
		}
		<-time.After(time.Minute)
		p.net.Close()
		<-p.done
		require.Equal(t, metrics.OutcomePeer, p.conn.Cause())
	})
}

func TestRead_IncludesBytesSentWithHandshake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &handler{}
		all := frame(0x81, "early")
		p := serve(t, config(), h, all[:5]...)
		_, err := p.net.Write(all[5:])
		require.NoError(t, err)
		require.Equal(t, "true early", <-p.h.messages)
	})
}

func TestRead_EchoesCloseFrame(t *testing.T) {
	for payload, code := range map[string]int{"\x03\xe8bye": 1000, "\x0f\xa0": 4000, "\x03\xf4": 1012, "": 0} {
		synctest.Test(t, func(t *testing.T) {
			p := serve(t, config(), &handler{})
			p.write(opClose, payload)
			op, reply := p.read()
			require.Equal(t, byte(opClose), op)
			if code == 0 {
				require.Empty(t, reply)
			} else {
				require.Equal(t, payload, reply)
			}
			<-p.done
			require.Equal(t, metrics.OutcomePeer, p.conn.Cause())
		})
	}
}

func TestRead_ProtocolErrorClosesWith1002(t *testing.T) {
	text := frame(0x81, "x")
	unmasked := append([]byte{text[0], text[1] & 0x7f}, 'x')
	for name, wire := range map[string][]byte{
		"reserved bit":           append([]byte{0xc1}, text[1:]...),
		"not masked":             unmasked,
		"unknown opcode":         append([]byte{0x83}, text[1:]...),
		"stray continuation":     append([]byte{0x80}, text[1:]...),
		"message within another": append(frame(0x01, "a"), frame(0x01, "b")...),
		"fragmented ping":        append([]byte{0x09}, text[1:]...),
		"truncated close code":   frame(0x88, "\x03"),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := serve(t, config(), &handler{})
				go func() { _, _ = p.net.Write(wire) }()
				require.Equal(t, int(websocket.StatusProtocolError), p.closeCode())
				<-p.done
				require.Empty(t, p.h.messages)
			})
		})
	}
}

func TestClose_IgnoresMessagesUntilTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := serve(t, config(), &handler{})
		start := time.Now()
		p.conn.Close(websocket.StatusServiceRestart, "", metrics.OutcomeRestart)
		require.Equal(t, 1012, p.closeCode())
		for range 3 {
			p.write(opText, "still here")
			_, err := p.net.Write(frame(0x01, "and here"))
			require.NoError(t, err)
		}
		<-p.done
		require.Equal(t, 5*time.Second, time.Since(start))
		require.Empty(t, p.h.messages)
	})
}

func TestClose_CompletesFromAnyReaderState(t *testing.T) {
	half := frame(0x81, "half a message")
	for name, test := range map[string]struct {
		before func(p *peer)
		after  []byte // sent before the peer's close frame
	}{
		"at the beginning": {func(*peer) {}, nil},
		"after a message":  {func(p *peer) { p.write(opText, "x"); <-p.h.messages }, nil},
		"after a pong":     {func(p *peer) { p.write(opPong, "") }, nil},
		"idle":             {func(*peer) { <-time.After(time.Hour) }, nil},
		"idle after a pong": {func(p *peer) {
			p.write(opPong, "")
			<-time.After(time.Hour)
		}, frame(0x81, "late")},
		"within a header":  {func(p *peer) { p.send(half[:1]) }, half[1:]},
		"within a message": {func(p *peer) { p.send(half[:9]) }, half[9:]},
		"between fragments": {func(p *peer) {
			p.send(frame(0x01, "one"))
			p.write(opPong, "")
		}, frame(0x80, "two")},
		"within a fragment": {func(p *peer) {
			p.send(frame(0x01, "one"))
			p.send(frame(0x80, "fragment")[:8])
		}, frame(0x80, "fragment")[8:]},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cfg := config()
				cfg.PingInterval = 0
				p := serve(t, cfg, &handler{})
				test.before(p)
				synctest.Wait()
				start := time.Now()
				p.conn.Close(websocket.StatusServiceRestart, "", metrics.OutcomeRestart)
				require.Equal(t, 1012, p.closeCode())
				p.send(test.after)
				p.write(opPong, "")
				p.write(opClose, "\x03\xf4")
				<-p.done
				require.Zero(t, time.Since(start))
				require.Equal(t, metrics.OutcomeRestart, p.conn.Cause())
			})
		})
	}
}

func TestClose_CompletesWhileHandlerIsBlocked(t *testing.T) {
	release := make(chan struct{})
	p := serveTCP(t, &handler{onMessage: func() { <-release }})
	second := frame(0x81, "two")
	p.send(append(frame(0x81, "one"), second[:3]...))
	require.Equal(t, "true one", <-p.h.messages)
	p.conn.Close(websocket.StatusServiceRestart, "", metrics.OutcomeRestart)
	require.Equal(t, 1012, p.closeCode())
	p.send(second[3:])
	p.write(opClose, "\x03\xf4")
	p.requireEOF()
	close(release)
	<-p.done
	require.Empty(t, p.h.messages)
}

func TestRead_DropsTruncatedMessage(t *testing.T) {
	wire := slices.Concat(frame(0x01, "one"), frame(0x80|opPong, "x"), frame(0x80, "two"))
	for n := range wire {
		synctest.Test(t, func(t *testing.T) {
			p := serve(t, config(), &handler{}, wire[:n]...)
			p.net.Close()
			<-p.done
			require.Empty(t, p.h.messages, "after %d bytes", n)
		})
	}
}

func TestRead_ThrottlesUntilClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var charges []int
		p := serve(t, config(), &handler{throttle: func(n int) time.Duration {
			charges = append(charges, n)
			return time.Second
		}})
		start := time.Now()
		p.send(slices.Concat(frame(0x01, "a"), frame(0x80|opPong, "b"), frame(0x00, "c")))
		p.send(frame(0x80, "d"))
		require.Equal(t, "true acd", <-p.h.messages)
		p.conn.Close(websocket.StatusServiceRestart, "", metrics.OutcomeRestart)
		require.Equal(t, 1012, p.closeCode())
		p.write(opClose, "\x03\xf4")
		<-p.done
		require.Equal(t, []int{3 * 7, 7 + 3*1024}, charges, "each frame costs an extra KiB")
		require.Equal(t, 2*time.Second, time.Since(start))
	})
}

func TestConn_IdleMemory(t *testing.T) {
	const conns = 500
	used := func() int64 {
		runtime.GC()
		runtime.GC() // the second cycle empties the pools
		var stats runtime.MemStats
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc + stats.StackInuse)
	}
	h, before := &handler{}, used()
	for range conns {
		p := serveTCP(t, h)
		p.r = nil // exclude the client's buffer
		p.write(opText, strings.Repeat("x", 900))
		<-h.messages
	}
	perConn := (used() - before) / conns
	t.Logf("%d bytes per connection", perConn)
	require.Less(t, perConn, int64(25<<10))
}
