// Package workflowload runs workflows on a local cluster and checks that every run completes and
// every effect happens exactly once.
package workflowload

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"
	"uuid"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/tools/internal/local"
	"github.com/apiary-relay/apiary/tools/internal/sim"
	"github.com/apiary-relay/apiary/tools/internal/summary"
)

const (
	channel = "workflows"
	// stallTimeout is how long to wait for an event before the remaining runs count as stuck.
	stallTimeout = 3 * time.Minute
)

// session is the client that owns the workflow and observes its channel.
type session struct {
	*client.Client
	key *nostr.SecretKey
	sub *client.Subscription

	mu sync.Mutex
	// effects maps each effect to the event IDs or idempotency keys that delivered it.
	effects map[string]map[string]bool
	ended   map[string]bool // by run ID
}

func newSession() *session {
	return &session{key: sim.NewKey(), effects: map[string]map[string]bool{}, ended: map[string]bool{}}
}

// open connects, allows webhooks, and creates the channel and the workflow. The connection lasts
// until the cluster stops.
func (s *session) open(ctx context.Context, cluster *local.Cluster, definition string) (err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute+stallTimeout)
	defer cancel()
	cfg := client.Config{URL: "ws://localhost", Addr: cluster.Plan.Gateways[0].Address, Key: s.key}
	err = new(sdk.Backoff).Retry(ctx, sdk.IsTemporary, func() (err error) {
		s.Client, err = client.Connect(ctx, cfg)
		return err
	})
	if err != nil {
		return err
	}
	if err := cluster.AddAdmin(ctx, s.key.PubKey()); err != nil {
		return err
	}
	admin := sdk.New(sdk.Config{URL: "http://localhost", Addr: cluster.Plan.Gateways[0].Address, Key: s.key})
	defer admin.Close()
	if _, err := api.UpdateSettings.Call(ctx, admin, api.Settings{OutgoingWebhooks: new(true)}); err != nil {
		return err
	}
	if err := s.send(ctx, nostr.KindCreateChannel, "", nostr.Tag{"name", channel}); err != nil {
		return err
	}
	if err := s.send(ctx, nostr.KindWorkflow, definition, nostr.Tag{"d", uuid.New().String()}); err != nil {
		return err
	}
	s.sub, err = s.Subscribe(ctx, sdk.Tagged('h', []string{channel}, nostr.KindChat, nostr.KindApprovalRequested,
		nostr.KindWorkflowCompleted, nostr.KindWorkflowFailed, nostr.KindWorkflowCanceled))
	return err
}

// send publishes an event in the channel, and retries temporary rejections.
func (s *session) send(ctx context.Context, kind nostr.Kind, content string, tags ...nostr.Tag) error {
	ev := sim.NewEvent(s.key, kind, content, append(nostr.Tags{{"h", channel}}, tags...)...)
	ctx, cancel := context.WithTimeout(ctx, stallTimeout)
	defer cancel()
	whileConnected := func(err error) bool { return !errors.Is(err, client.ErrClosed) && sdk.IsTemporary(err) }
	err := new(sdk.Backoff).Retry(ctx, whileConnected, func() error {
		_, err := s.Publish(ctx, ev)
		return err
	})
	if err != nil {
		return fmt.Errorf("publish kind %d: %w", ev.Kind, err)
	}
	return nil
}

// record notes that an effect was delivered under id. Repeating an ID is not a double effect.
func (s *session) record(effect, id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.effects[effect] == nil {
		s.effects[effect] = map[string]bool{}
	}
	s.effects[effect][id] = true
}

// observe records events until it has seen the given totals or stallTimeout passes without an
// event. It passes each approval request to onApproval.
func (s *session) observe(ctx context.Context, ended, effects int, onApproval func(ref string)) error {
	for !s.reached(ended, effects) {
		waitCtx, cancel := context.WithTimeout(ctx, stallTimeout)
		ev, err := s.sub.Next(waitCtx)
		cancel()
		if err != nil {
			return fmt.Errorf("wait for workflow events: %w", err)
		}
		run, _ := ev.Tags.First("run")
		switch {
		case ev.PubKey == s.key.PubKey(): // a trigger
		case ev.Kind == nostr.KindChat:
			s.record(ev.Content, ev.ID.String())
		case ev.Kind == nostr.KindApprovalRequested:
			s.record("approval "+run, ev.ID.String())
			onApproval(ev.DTag())
		default:
			s.ended[run] = true
		}
	}
	return nil
}

func (s *session) reached(ended, effects int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.ended) >= ended && len(s.effects) >= effects
}

// result is the RESULT line.
type result struct {
	Runs   int `json:"runs"`
	Ended  int `json:"ended"`
	Stuck  int `json:"stuck"`
	Double int `json:"double_effects"`
	Lost   int `json:"lost_effects"`
}

// report prints a table and the RESULT line. It fails unless each run and effect happened once.
func (s *session) report(out io.Writer, runs, effects int) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := result{Runs: runs, Ended: len(s.ended), Stuck: runs - len(s.ended), Lost: effects - len(s.effects)}
	for _, ids := range s.effects {
		r.Double += len(ids) - 1
	}
	table := summary.NewTable("RUNS", "ENDED", "STUCK", "DOUBLE EFFECTS", "LOST EFFECTS")
	table.Add(r.Runs, r.Ended, r.Stuck, r.Double, r.Lost)
	err := summary.Print(out, r, table)
	if r.Stuck != 0 || r.Double != 0 || r.Lost != 0 {
		return errors.New("some runs or effects did not happen exactly once")
	}
	return err
}
