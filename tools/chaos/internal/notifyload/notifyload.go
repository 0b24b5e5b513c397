// Package notifyload mentions the members of a private channel while replicas are killed and members
// are removed, and checks what their push service receives.
//
// A notification is expected unless its recipient is removed before it can be delivered. It is
// forbidden if it goes to someone whom the message does not mention, if the message was sent after
// the removal, or if it arrives later after the removal than a request can be in flight. To leave
// jobs waiting at a removal, the push service refuses that member's requests from shortly before it
// until that time has passed. A notification is repeated if its tag arrives again.
package notifyload

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/tools/chaos/internal/inject"
	"github.com/apiary-relay/apiary/tools/internal/local"
	"github.com/apiary-relay/apiary/tools/internal/pushdevice"
	"github.com/apiary-relay/apiary/tools/internal/sim"
	"github.com/apiary-relay/apiary/tools/internal/summary"
)

const (
	channel  = "alerts"
	members  = 20
	removals = 6

	mentionInterval = 30 * time.Millisecond
	// pushLatency widens the window in which a kill lands between a send and its commit.
	pushLatency = 100 * time.Millisecond
	// inFlight is the longest time from an access check to the end of its request: a job's timeout.
	inFlight = 15 * time.Second
	// stallTimeout limits each retried request, and the wait for the last jobs.
	stallTimeout = 4 * time.Minute
)

const sqlBusy = `
SELECT EXISTS (SELECT FROM workflow.river_job WHERE kind IN ('route', 'push') AND finalized_at IS NULL)
    OR EXISTS (SELECT FROM commitlog.cursors c JOIN commitlog.heads h USING (community_id)
        WHERE c.consumer = 'workflow' AND c.seq < h.seq)`

type member struct {
	key    nostr.PubKey
	device *pushdevice.Device

	// The session's lock guards these.
	leaving   bool
	removedAt time.Time
}

// mention is one message. The session's lock guards it.
type mention struct {
	to           *member
	afterRemoval bool
	received     int
}

// result is the RESULT line.
type result struct {
	Expected  int `json:"expected"`
	Missed    int `json:"missed"`
	Forbidden int `json:"forbidden"`
	Repeated  int `json:"repeated"`
}

type session struct {
	cluster *local.Cluster
	owner   *sdk.Client
	members []*member

	mu        sync.Mutex
	mentions  map[string]*mention // by event ID
	forbidden int
}

// Run sends count mentions and prints the RESULT line. It fails if any is missed or forbidden.
func Run(ctx context.Context, cluster *local.Cluster, count int, out io.Writer) error {
	s := &session{cluster: cluster, mentions: map[string]*mention{}}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /{member}", s.receive)
	service := httptest.NewServer(mux)
	defer service.Close()
	s.owner = s.newUser()
	defer s.owner.Close()
	if err := s.prepare(ctx, service.URL); err != nil {
		return fmt.Errorf("prepare: %w", err)
	}
	start := time.Now()
	stopKilling := inject.KillWorkers(ctx, cluster)
	err := s.send(ctx, count)
	fmt.Fprintf(out, "%d kills and %d removals in %s\n", stopKilling(), removals, time.Since(start).Round(time.Second))
	if err == nil {
		err = s.awaitJobs(ctx)
	}
	return errors.Join(err, s.report(out))
}

func (s *session) newUser() *sdk.Client {
	return sdk.New(sdk.Config{URL: "http://localhost", Addr: s.cluster.Plan.Gateways[0].Address, Key: sim.NewKey()})
}

// retry repeats a request whatever its error, because each is idempotent.
func retry[T any](ctx context.Context, request func() (T, error)) error {
	ctx, cancel := context.WithTimeout(ctx, stallTimeout)
	defer cancel()
	return new(sdk.Backoff).Retry(ctx, func(error) bool { return true }, func() error {
		_, err := request()
		return err
	})
}

// publish signs ev at its first attempt, so every retry sends the same event.
func (s *session) publish(ctx context.Context, ev *nostr.Event) error {
	return retry(ctx, func() (sdk.Receipt, error) { return s.owner.Publish(ctx, ev) })
}

func (s *session) prepare(ctx context.Context, serviceURL string) error {
	create := &nostr.Event{Kind: nostr.KindCreateChannel, Tags: nostr.Tags{{"h", channel}, {"name", channel}, {"private"}}}
	if err := s.publish(ctx, create); err != nil {
		return err
	}
	for i := range members {
		user := s.newUser()
		m := &member{key: user.PubKey(), device: pushdevice.New()}
		s.members = append(s.members, m)
		subscription := m.device.Subscription(serviceURL + "/" + strconv.Itoa(i))
		err := retry(ctx, func() (any, error) { return api.AddDevice.Call(ctx, user, subscription) })
		user.Close()
		if err := errors.Join(err, s.publish(ctx, sdk.AddMember(channel, m.key, "member"))); err != nil {
			return err
		}
	}
	return nil
}

func (s *session) send(ctx context.Context, count int) error {
	g, ctx := errgroup.WithContext(ctx)
	for i, m := range s.members[:removals] {
		g.Go(func() error {
			lifecycle.Sleep(ctx, time.Duration(count*(i+1)/(removals+2))*mentionInterval)
			return s.remove(ctx, m)
		})
	}
	for i := 0; i < count && lifecycle.Sleep(ctx, mentionInterval); i++ {
		to := s.members[i%members]
		ev := sdk.Mention(sdk.NewMessage(channel, strconv.Itoa(i)), to.key)
		g.Go(func() error {
			if err := s.owner.Sign(ev); err != nil {
				return err
			}
			s.mu.Lock()
			s.mentions[ev.ID.String()] = &mention{to: to, afterRemoval: !to.removedAt.IsZero()}
			s.mu.Unlock()
			return s.publish(ctx, ev)
		})
	}
	return g.Wait()
}

func (s *session) remove(ctx context.Context, m *member) error {
	s.mu.Lock()
	m.leaving = true
	s.mu.Unlock()
	lifecycle.Sleep(ctx, 3*members*mentionInterval)
	err := s.publish(ctx, sdk.RemoveMember(channel, m.key))
	s.mu.Lock()
	defer s.mu.Unlock()
	m.removedAt = time.Now()
	return err
}

// receive is the push service.
func (s *session) receive(w http.ResponseWriter, r *http.Request) {
	i, _ := strconv.Atoi(r.PathValue("member"))
	to := s.members[i]
	push, err := to.device.Read(r.Body)
	if err != nil { // the sender was killed, or the notification will count as missed
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	status := s.record(to, push.Tag)
	lifecycle.Sleep(r.Context(), pushLatency)
	if status == http.StatusServiceUnavailable {
		w.Header().Set("Retry-After", strconv.Itoa(int(2*inFlight.Seconds())))
	}
	w.WriteHeader(status)
}

func (s *session) record(to *member, tag string) (status int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	m := s.mentions[tag]
	switch {
	case m == nil || m.to != to || m.afterRemoval || !to.removedAt.IsZero() && time.Since(to.removedAt) > inFlight:
		s.forbidden++
	case to.leaving:
		return http.StatusServiceUnavailable
	default:
		m.received++
	}
	return http.StatusCreated
}

// awaitJobs waits until nothing is left that could still send a notification.
func (s *session) awaitJobs(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, stallTimeout)
	defer cancel()
	db, err := pgx.Connect(ctx, s.cluster.State().DatabaseURL)
	if err != nil {
		return err
	}
	defer func() { _ = db.Close(ctx) }()
	for busy := true; busy; lifecycle.Sleep(ctx, time.Second) {
		if err := db.QueryRow(ctx, sqlBusy).Scan(&busy); err != nil {
			return fmt.Errorf("wait for notification jobs: %w", err)
		}
	}
	return nil
}

func (s *session) report(out io.Writer) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := result{Forbidden: s.forbidden}
	for _, m := range s.mentions {
		r.Repeated += max(m.received-1, 0)
		if m.to.leaving && m.received == 0 {
			continue
		}
		r.Expected++
		if m.received == 0 {
			r.Missed++
		}
	}
	err := summary.Print(out, r)
	if r.Missed != 0 || r.Forbidden != 0 {
		return errors.New("some notifications were missed or forbidden")
	}
	return err
}
