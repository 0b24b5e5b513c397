package mattermost

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"
)

const maxFrameBytes = 1 << 20

// peerSocket is a WebSocket of Mattermost's web app. It is safe for concurrent use.
type peerSocket struct {
	conn     *websocket.Conn
	listener listener
	lastSeq  atomic.Int64
	// answers has a channel for the status of each action that is awaited, by its sequence number.
	answers sync.Map
	// done is closed when the connection has ended, and err says why.
	done chan struct{}
	err  error
}

// peerFrame is an event, or the answer to an action.
type peerFrame struct {
	Event  string
	Status string
	Seq    int64 `json:"seq_reply"`
	Data   struct {
		// Post and Reaction hold JSON.
		Post, Reaction string
		UserID         string `json:"user_id"`
		ShouldAck      bool   `json:"should_ack"`
	}
}

// dialPeer waits for the server's greeting. l can be nil.
func dialPeer(ctx context.Context, b *browser, l listener) (*peerSocket, error) {
	options := &websocket.DialOptions{
		HTTPClient: b.http, HTTPHeader: b.header(), CompressionMode: websocket.CompressionContextTakeover,
	}
	url := b.base + "/websocket?connection_id=&sequence_number=0&posted_ack=true"
	conn, _, err := websocket.Dial(ctx, url, options) //nolint:bodyclose // websocket.Dial closes the body
	if err != nil {
		return nil, err
	}
	conn.SetReadLimit(maxFrameBytes)
	if _, _, err := conn.Read(ctx); err != nil {
		conn.CloseNow()
		return nil, err
	}
	s := &peerSocket{conn: conn, listener: l, done: make(chan struct{})}
	go func() {
		defer close(s.done)
		s.err = s.read(context.WithoutCancel(ctx))
	}()
	return s, nil
}

func (s *peerSocket) close() {
	s.conn.Close(websocket.StatusGoingAway, "")
	<-s.done
}

func (s *peerSocket) read(ctx context.Context) error {
	for {
		_, data, err := s.conn.Read(ctx)
		if err != nil {
			return err
		}
		var frame peerFrame
		_ = json.Unmarshal(data, &frame) // other events can have other types, and a malformed one counts as lost
		if answer, ok := s.answers.LoadAndDelete(frame.Seq); ok {
			answer.(chan string) <- frame.Status
		}
		if s.listener != nil {
			s.receive(ctx, &frame)
		}
	}
}

func (s *peerSocket) receive(ctx context.Context, frame *peerFrame) {
	var subject struct {
		ID, Message string
		UserID      string `json:"user_id"`
		PostID      string `json:"post_id"`
	}
	switch {
	case frame.Event == "posted" && json.Unmarshal([]byte(frame.Data.Post), &subject) == nil:
		s.listener(subject.UserID, subject.Message)
		if frame.Data.ShouldAck {
			ack := object{"post_id": subject.ID, "user_agent": "bench", "status": "not_sent"}
			_ = s.notify(ctx, "posted_notify_ack", ack) // the next read fails too
		}
	case frame.Event == "reaction_added" && json.Unmarshal([]byte(frame.Data.Reaction), &subject) == nil:
		s.listener(subject.UserID, reactionTo(subject.PostID))
	case frame.Event == "typing":
		s.listener(frame.Data.UserID, typing)
	}
}

func (s *peerSocket) write(ctx context.Context, seq int64, action string, data object) error {
	return wsjson.Write(ctx, s.conn, object{"action": action, "seq": seq, "data": data})
}

// notify sends an action, and ignores its answer.
func (s *peerSocket) notify(ctx context.Context, action string, data object) error {
	return s.write(ctx, s.lastSeq.Add(1), action, data)
}

// request sends an action, and waits for its answer.
func (s *peerSocket) request(ctx context.Context, action string, data object) error {
	seq := s.lastSeq.Add(1)
	answer := make(chan string, 1)
	s.answers.Store(seq, answer)
	if err := s.write(ctx, seq, action, data); err != nil {
		return err
	}
	select {
	case status := <-answer:
		if status != "OK" {
			return fmt.Errorf("%s: the status is %s", action, status)
		}
		return nil
	case <-s.done:
		return fmt.Errorf("%s: %w", action, s.err)
	case <-ctx.Done():
		return fmt.Errorf("%s: %w", action, ctx.Err())
	}
}
