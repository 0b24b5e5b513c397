// Package mixedload uploads files and runs workflows through a relay that may be restarting, and
// checks that none were lost or repeated.
package mixedload

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"io"
	"strconv"
	"sync/atomic"
	"time"
	"uuid"

	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/tools/internal/sim"
)

const (
	// Each upload and run takes longer than the interval, so some are always in flight.
	interval   = 2 * time.Second
	uploadTime = 3 * time.Second
	definition = `
name: Echo
trigger: {on: message_posted}
steps:
  - {id: wait, action: delay, duration: 5s}
  - {id: echo, action: send_message, text: "{{trigger.text}}"}`

	fileSize       = 64 << 10
	attemptTimeout = 30 * time.Second
	retryTimeout   = 3 * time.Minute
	// pageSeconds is a time span whose events fit in one query.
	pageSeconds = 120
)

// Result counts operations and violations.
type Result struct {
	// Rounds is the number of uploads, and also of workflow runs.
	Rounds int
	// Retries is the number of requests that failed and were repeated.
	Retries int
	// Missed counts files and workflow replies that were lost, and Duplicated counts extra replies.
	Missed, Duplicated int
}

type session struct {
	*client.HTTPClient
	key     *nostr.SecretKey
	channel string
	start   int64 // Unix seconds
	retries atomic.Int64
}

// Run generates load until stop is closed and then verifies its effects. The community at host must
// be open, and the relay at address must have a signing key.
func Run(ctx context.Context, stop <-chan struct{}, host, address string) (Result, error) {
	key := sim.NewKey()
	s := &session{key: key, channel: uuid.New().String(), start: time.Now().Unix()}
	s.HTTPClient = client.NewHTTP(client.Config{URL: "http://" + host, Addr: address, Key: key})
	defer s.Close()
	if err := s.send(ctx, nostr.KindCreateChannel, "", nostr.Tag{"name", s.channel}); err != nil {
		return Result{}, fmt.Errorf("create channel: %w", err)
	}
	if err := s.send(ctx, nostr.KindWorkflow, definition, nostr.Tag{"d", s.channel}); err != nil {
		return Result{}, fmt.Errorf("save workflow: %w", err)
	}
	var files []blossom.Hash
	var inFlight errgroup.Group
	for {
		// The prefix keeps random text from looking like an executable, which media rejects.
		text := strconv.Itoa(len(files))
		file := bytes.Repeat([]byte("file "+rand.Text()[:11]), fileSize/16)
		files = append(files, sha256.Sum256(file))
		inFlight.Go(func() error { return s.send(ctx, nostr.KindChat, text) })
		inFlight.Go(func() error { return s.upload(ctx, file) })
		select {
		case <-time.After(interval):
		case <-stop:
			if err := inFlight.Wait(); err != nil {
				return Result{}, err
			}
			return s.verify(ctx, files)
		}
	}
}

func (s *session) retry(ctx context.Context, request func(context.Context) error) error {
	retrying, cancel := context.WithTimeout(ctx, retryTimeout)
	defer cancel()
	delays := sdk.Backoff{OnRetry: func(error, time.Duration) { s.retries.Add(1) }}
	return delays.Retry(retrying, func(error) bool { return true }, func() error {
		ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
		defer cancel()
		return request(ctx)
	})
}

func (s *session) send(ctx context.Context, kind nostr.Kind, content string, tags ...nostr.Tag) error {
	event := sim.NewEvent(s.key, kind, content, append(nostr.Tags{{"h", s.channel}}, tags...)...)
	return s.retry(ctx, func(ctx context.Context) error {
		_, err := s.Publish(ctx, event)
		return err
	})
}

// pause is an empty reader that takes uploadTime to read.
type pause struct{}

func (pause) Read([]byte) (int, error) {
	lifecycle.Sleep(context.Background(), uploadTime)
	return 0, io.EOF
}

func (s *session) upload(ctx context.Context, file []byte) error {
	return s.retry(ctx, func(ctx context.Context) error {
		body := io.MultiReader(bytes.NewReader(file[:fileSize/2]), pause{}, bytes.NewReader(file[fileSize/2:]))
		_, err := s.Upload(ctx, blossom.Upload, body, fileSize, sha256.Sum256(file))
		return err
	})
}

func (s *session) verify(ctx context.Context, files []blossom.Hash) (Result, error) {
	result := Result{Rounds: len(files), Retries: int(s.retries.Load())}
	var replies map[string]int
	for deadline := time.Now().Add(retryTimeout); len(replies) < len(files) && time.Now().Before(deadline); {
		lifecycle.Sleep(ctx, interval)
		if err := s.retry(ctx, func(ctx context.Context) (err error) {
			replies, err = s.countReplies(ctx)
			return err
		}); err != nil {
			return result, fmt.Errorf("read workflow replies: %w", err)
		}
	}
	for i, want := range files {
		n := replies[strconv.Itoa(i)]
		result.Missed += max(1-n, 0)
		result.Duplicated += max(n-1, 0)
		got, err := s.hash(ctx, want)
		if err != nil {
			return result, fmt.Errorf("download acknowledged upload %s: %w", want, err)
		}
		if got != want {
			result.Missed++
		}
	}
	return result, nil
}

// countReplies returns the number of workflow messages by their text.
func (s *session) countReplies(ctx context.Context) (map[string]int, error) {
	counts := map[string]int{}
	for since := s.start - pageSeconds; since < time.Now().Unix()+pageSeconds; since += pageSeconds {
		events, err := s.Query(ctx, nostr.Filter{
			Kinds: []nostr.Kind{nostr.KindChat}, Tags: []nostr.TagCondition{{Name: 'h', Values: []string{s.channel}}},
			Since: new(since), Until: new(since + pageSeconds - 1),
		})
		if err != nil {
			return nil, err
		}
		for i := range events {
			if events[i].PubKey != s.key.PubKey() {
				counts[events[i].Content]++
			}
		}
	}
	return counts, nil
}

// hash downloads a file and returns the hash of its content.
func (s *session) hash(ctx context.Context, name blossom.Hash) (hash blossom.Hash, err error) {
	err = s.retry(ctx, func(ctx context.Context) error {
		body, _, err := s.Download(ctx, name.String())
		if err != nil {
			return err
		}
		defer body.Close()
		data, err := io.ReadAll(body)
		hash = sha256.Sum256(data)
		return err
	})
	return hash, err
}
