package conn_test

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/services/gateway/internal/conn"
	"github.com/apiary-relay/apiary/services/gateway/internal/metrics"
)

func TestUpgrade_RejectsBadHandshake(t *testing.T) {
	w, r := httptest.NewRecorder(), handshake(t)
	r.Header.Del("Upgrade")
	_, err := new(conn.Upgrader).Upgrade(t.Context(), w, r, nil)
	require.Error(t, err)
	require.Equal(t, http.StatusUpgradeRequired, w.Code)
}

func TestConn_DeliversMessagesInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := serve(t, config(), &handler{})
		p.write(opText, "one")
		p.write(2, "two")
		require.Equal(t, "true one", <-p.h.messages)
		require.Equal(t, "false two", <-p.h.messages)
	})
}

func TestHeartbeat_ClosesAfterMissedPongs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := serve(t, config(), &handler{})
		start := time.Now()
		op, _ := p.read()
		require.Equal(t, byte(opPing), op)
		first := time.Since(start)
		require.GreaterOrEqual(t, first, 15*time.Second)
		require.LessOrEqual(t, first, 30*time.Second)
		for range 5 {
			p.write(opPong, "")
			start = time.Now()
			op, _ = p.read()
			require.Equal(t, byte(opPing), op)
			require.Equal(t, 30*time.Second, time.Since(start))
		}
		// Without pongs, two more pings follow. The connection closes when the next one is due.
		start = time.Now()
		for range 2 {
			op, _ = p.read()
			require.Equal(t, byte(opPing), op)
		}
		require.Equal(t, 1008, p.closeCode())
		require.Equal(t, 90*time.Second, time.Since(start))
		p.net.Close()
		<-p.done
		require.Equal(t, metrics.OutcomeNoPong, p.conn.Cause())
	})
}

func TestPing_PongKeepsQueueOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := serve(t, config(), &handler{})
		p.conn.SendControl(text("before"))
		p.write(opPing, "hello")
		op, s := p.read()
		require.Equal(t, fmt.Sprint(opText, "before"), fmt.Sprint(op, s))
		op, s = p.read()
		require.Equal(t, fmt.Sprint(opPong, "hello"), fmt.Sprint(op, s))
	})
}

func TestClose_FlushesQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := serve(t, config(), &handler{})
		for i := range 10 {
			require.True(t, p.conn.SendEvents(text(strconv.Itoa(i))))
		}
		p.conn.Close(websocket.StatusServiceRestart, "service restart", metrics.OutcomeRestart)
		p.conn.SendControl(text("too late"))
		for i := range 10 {
			_, s := p.read()
			require.Equal(t, strconv.Itoa(i), s)
		}
		require.Equal(t, 1012, p.closeCode())
		p.write(opClose, "\x03\xf4")
		p.requireEOF()
		<-p.done
		require.Equal(t, metrics.OutcomeRestart, p.conn.Cause())
		require.Error(t, p.conn.Context().Err())
	})
}

func TestClose_TimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := serve(t, config(), &handler{})
		start := time.Now()
		p.conn.SendEvents(text("unread"))
		p.conn.Close(websocket.StatusServiceRestart, "service restart", metrics.OutcomeRestart)
		<-p.done
		require.Equal(t, 10*time.Second, time.Since(start))
	})
}

func TestQueue_FullQueueRejectsOnlyEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := serve(t, config(), &handler{})
		n := 0
		for p.conn.SendEvents(text(strconv.Itoa(n))) {
			n++
		}
		require.Equal(t, 10, n)
		p.conn.NotifyWritable()
		p.conn.SendControl(text("control"))
		synctest.Wait()
		require.Zero(t, p.h.writableCalls.Load())
		for i := range n {
			_, s := p.read()
			require.Equal(t, strconv.Itoa(i), s)
		}
		_, s := p.read()
		require.Equal(t, "control", s, "control frames must not overtake events")
		synctest.Wait()
		require.Equal(t, int32(1), p.h.writableCalls.Load())
		require.True(t, p.conn.SendEvents(text("again")))
		p.conn.NotifyWritable() // already writable, so the callback is synchronous
		require.Equal(t, int32(2), p.h.writableCalls.Load())
	})
}

func TestQueue_HistoryUsesHalfOfBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := serve(t, config(), &handler{})
		sent := make(chan int, 1)
		go func() {
			n := 0
			for ; n < 40; n++ {
				if p.conn.WaitWritable(t.Context()) != nil {
					break
				}
				p.conn.SendHistory(text(strconv.Itoa(n)))
			}
			sent <- n
		}()
		synctest.Wait()
		require.True(t, p.conn.SendEvents(text("live")), "live events must still fit")
		for i := range 41 {
			_, s := p.read()
			if i == 6 {
				require.Equal(t, "live", s)
			}
		}
		require.Equal(t, 40, <-sent)
	})
}

func TestPressure_LimitsSlowClientsOnly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := config()
		cfg.QueueFrames, cfg.QueueBytes, cfg.SlowStrikes = 1000, 32_000, 1000
		cfg.Pressure = conn.NewPressure(100_000)
		frame := text(strings.Repeat("x", 496)) // and 4 bytes of header
		var slow []*peer
		taken := make([]int, 10)
		for i := range taken {
			slow = append(slow, serve(t, cfg, &handler{}))
			for slow[i].conn.SendEvents(frame) {
				taken[i]++
			}
		}
		// The first three fill their budgets, 93,000 bytes beyond their guaranteed shares. The fourth
		// crosses the shared limit.
		require.Equal(t, []int{64, 64, 64, 17, 2, 2, 2, 2, 2, 2}, taken)
		require.Equal(t, int64(100_500), cfg.Pressure.Bytes())
		require.False(t, slow[4].conn.Writable())

		reader := serve(t, cfg, &handler{})
		for range 100 {
			require.True(t, reader.conn.SendEvents(frame))
			_, payload := reader.read()
			require.Len(t, payload, 496)
			synctest.Wait()
		}
		for _, p := range slow[:3] {
			p.conn.Kill()
			<-p.done
		}
		require.Less(t, cfg.Pressure.Bytes(), int64(10_000))
		require.True(t, slow[4].conn.SendEvents(frame), "the full budget must be available again")
		for _, p := range slow[3:] {
			p.conn.Abort(websocket.StatusGoingAway, "", metrics.OutcomePeer)
			p.net.Close()
			<-p.done
		}
		require.Zero(t, cfg.Pressure.Bytes())
	})
}

func TestQueue_ControlOverflowClosesConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := serve(t, config(), &handler{})
		for range 30 {
			p.conn.SendControl(text("notice"))
		}
		<-p.done
		require.Equal(t, metrics.OutcomeStuck, p.conn.Cause())
	})
}

func TestQueue_UnreadRepliesPauseReading(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := serve(t, config(), &handler{})
		for range 12 {
			p.conn.SendControl(text("ok"))
		}
		wrote := make(chan struct{})
		go func() {
			defer close(wrote)
			for range 3 {
				p.write(opText, "more")
			}
		}()
		synctest.Wait()
		require.LessOrEqual(t, len(p.h.messages), 1)
		for range 12 {
			p.read()
		}
		<-wrote
		for range 3 {
			<-p.h.messages
		}
	})
}

func TestSlowClient_DisconnectedAfterStrikes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := serve(t, config(), &handler{})
		for p.conn.SendEvents(text("event")) {
		}
		p.conn.NotifyWritable()
		start := time.Now()
		// Read too slowly to reach the low-water mark.
		var b [1]byte
		for p.conn.Context().Err() == nil && time.Since(start) < 14500*time.Millisecond {
			_, err := p.r.Read(b[:])
			require.NoError(t, err)
			timer := time.NewTimer(4 * time.Second)
			<-timer.C
		}
		<-p.done
		require.Equal(t, metrics.OutcomeSlow, p.conn.Cause())
		require.GreaterOrEqual(t, time.Since(start), 15*time.Second)
		require.Less(t, time.Since(start), 30*time.Second)
	})
}

func TestSlowClient_CatchingUpResetsStrikes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := serve(t, config(), &handler{})
		for range 3 {
			for p.conn.SendEvents(text("event")) {
			}
			p.conn.NotifyWritable()
			timer := time.NewTimer(10 * time.Second)
			<-timer.C
			for range 10 {
				p.read()
			}
			synctest.Wait()
		}
		require.NoError(t, p.conn.Context().Err())
		require.Equal(t, int32(3), p.h.writableCalls.Load())
	})
}

func TestOversizedMessage_ClosesWith1009(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := serve(t, config(), &handler{})
		go func() {
			head := []byte{0x81, 0xff, 0, 0, 0, 0, 0, 0, 0x10, 0, 0, 0, 0, 0}
			_, _ = p.net.Write(append(head, make([]byte, 4096)...))
			_, _ = p.net.Write([]byte{0x88, 0x82, 0, 0, 0, 0, 0x03, 0xf1})
		}()
		require.Equal(t, "too big 1001", <-p.h.messages)
		require.Equal(t, "tail 3095", <-p.h.messages)
		require.Equal(t, 1009, p.closeCode())
		<-p.done
		require.Equal(t, metrics.OutcomeTooBig, p.conn.Cause())
	})
}

func TestClose_ProtocolErrorKeepsQueuedFrames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := serve(t, config(), &handler{})
		for range 15 {
			p.conn.SendControl(text("reply"))
		}
		p.conn.Close(websocket.StatusServiceRestart, "", metrics.OutcomeRestart)
		go func() { _, _ = p.net.Write([]byte{0xc1, 0x80, 0, 0, 0, 0}) }()
		synctest.Wait()
		for range 15 {
			_, payload := p.read()
			require.Equal(t, "reply", payload)
		}
		require.Equal(t, 1012, p.closeCode())
	})
}

func TestOversizedMessage_TailIsLimitedInSizeAndTime(t *testing.T) {
	head := []byte{0x81, 0xff, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0}
	t.Run("fast", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			p := serve(t, config(), &handler{})
			go func() {
				_, _ = p.net.Write(append(head, make([]byte, 20_000)...))
			}()
			require.Equal(t, "too big 1001", <-p.h.messages)
			require.Equal(t, "tail 7000", <-p.h.messages)
			require.Equal(t, 1009, p.closeCode())
			<-p.done
		})
	})
	t.Run("slow", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			p := serve(t, config(), &handler{})
			start, sent := time.Now(), make(chan struct{})
			go func() {
				tick := time.NewTicker(time.Second)
				defer tick.Stop()
				_, err := p.net.Write(append(head, make([]byte, 1001)...))
				for err == nil {
					<-tick.C
					_, err = p.net.Write(make([]byte, 1))
				}
				close(sent)
			}()
			<-p.done
			require.Equal(t, 10*time.Second, time.Since(start))
			<-sent
		})
	})
}

func TestBadFrame_PendingRepliesPrecedeClose(t *testing.T) {
	mask := []byte{0, 0, 0, 0}
	for name, tt := range map[string]struct {
		wire []byte
		code int
	}{
		"too big":              {append([]byte{0x81, 0xfe, 0x07, 0xd0, 0, 0, 0, 0}, make([]byte, 2000)...), 1009},
		"reserved bit":         {append([]byte{0xc1, 0x80}, mask...), 1002},
		"no mask":              {[]byte{0x81, 0x00}, 1002},
		"unknown opcode":       {append([]byte{0x83, 0x80}, mask...), 1002},
		"fragmented ping":      {append([]byte{0x09, 0x80}, mask...), 1002},
		"long ping":            {append([]byte{0x89, 0xfe, 0x00, 0x7e}, mask...), 1002},
		"nothing to continue":  {append([]byte{0x80, 0x80}, mask...), 1002},
		"another message":      {append(append([]byte{0x01, 0x80}, mask...), append([]byte{0x01, 0x80}, mask...)...), 1002},
		"close without a code": {append([]byte{0x88, 0x81}, append(mask, 0)...), 1002},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := &handler{}
				p := serve(t, config(), h)
				h.onAwaitReplies = func() {
					timer := time.NewTimer(time.Second)
					<-timer.C
					p.conn.SendControl(text("reply"))
				}
				go func() {
					_, _ = p.net.Write(tt.wire)
					_, _ = p.net.Write(append([]byte{0x88, 0x82, 0, 0, 0, 0}, byte(tt.code>>8), byte(tt.code)))
				}()
				_, payload := p.read()
				require.Equal(t, "reply", payload)
				require.Equal(t, tt.code, p.closeCode())
				<-p.done
			})
		})
	}
}

func TestConn_DiscardsFramesAfterDisconnect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := serve(t, config(), &handler{})
		for p.conn.SendEvents(text("event")) {
		}
		p.net.Close()
		<-p.done
		require.Error(t, p.conn.Context().Err())
		p.conn.SendControl(text("discarded"))
		require.True(t, p.conn.SendEvents(text("discarded")))
		p.conn.Close(websocket.StatusServiceRestart, "", metrics.OutcomeRestart)
		require.NoError(t, p.conn.WaitWritable(t.Context()))
	})
}

func TestConn_ReportsCloseCause(t *testing.T) {
	for name, tt := range map[string]struct {
		close func(p *peer)
		cause string
	}{
		"peer half-closes": {func(p *peer) { p.net.(*net.TCPConn).CloseWrite() }, metrics.OutcomePeer},
		"peer resets": {func(p *peer) {
			p.net.(*net.TCPConn).SetLinger(0)
			p.net.Close()
		}, metrics.OutcomePeer},
		"abort": {func(p *peer) {
			p.conn.Abort(websocket.StatusPolicyViolation, "", metrics.OutcomePolicy)
			require.Equal(p.t, 1008, p.closeCode())
			p.write(opClose, "\x03\xf0")
		}, metrics.OutcomePolicy},
		"kill": {func(p *peer) {
			p.conn.Kill()
			p.requireEOF()
		}, metrics.OutcomeRestart},
	} {
		t.Run(name, func(t *testing.T) {
			p := serveTCP(t, &handler{})
			tt.close(p)
			<-p.done
			require.Equal(t, tt.cause, p.conn.Cause())
		})
	}
}

func TestConn_RecoversFromHandlerPanic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		inReader := serve(t, config(), &handler{onMessage: func() { panic("bug") }})
		inReader.write(opText, "x")
		inFlusher := serve(t, config(), &handler{onWritable: func() { panic("bug") }})
		for inFlusher.conn.SendEvents(text("event")) {
		}
		inFlusher.conn.NotifyWritable()
		for range config().QueueFrames {
			inFlusher.read()
		}
		for _, p := range []*peer{inReader, inFlusher} {
			require.Equal(t, 1011, p.closeCode())
			<-p.done
			require.Equal(t, metrics.OutcomePanic, p.conn.Cause())
		}
	})
}
