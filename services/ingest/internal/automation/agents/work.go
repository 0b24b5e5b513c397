package agents

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

const (
	// workPage limits the notices and the approvals that one step handles in a community.
	workPage = 32
	// workPause keeps a busy community from making Work run once per commit.
	workPause = 25 * time.Millisecond
	// Retention is how long a turn is kept, with the output of its steps.
	// A prompt that has waited so long is dropped.
	Retention = 7 * 24 * time.Hour
)

var sqlPrune = stmt.Exec2[clock.Time, int](`
DELETE FROM ingest.turns WHERE ctid = ANY (ARRAY(
    SELECT ctid FROM ingest.turns WHERE public.by_deadline(created_at) AND created_at < $1
        AND NOT public.is_backdated(created_at, $1)
    ORDER BY created_at LIMIT $2 FOR UPDATE SKIP LOCKED))`, stmt.Uses("turns_age"),
	stmt.CrossesCommunities("turns"))

// isOverdue is true if turn t has a notice to post, or has lost its last attempt. The index turns_overdue
// repeats maxAttempts.
var isOverdue = `(t.state = 'ending' OR t.state = 'open' AND t.attempts >= ` + strconv.Itoa(maxAttempts) +
	` AND NOT ` + isLeased("t.id") + `)`

// sqlDue returns each community that has hosted agents, with what is due there.
var sqlDue = stmt.Query0[due](`
SELECT c.community_id AS community,
    c.seq < (SELECT h.seq FROM commitlog.heads h WHERE h.community_id = c.community_id) AS messages,
    EXISTS (SELECT FROM ingest.hosted_agents a WHERE a.community_id = c.community_id AND `+isProfileDue+` OFFSET 0)
        AS profiles,
    EXISTS (SELECT FROM ingest.turns t WHERE t.community_id = c.community_id AND `+isOverdue+` OFFSET 0)
        AS notices,
    EXISTS (SELECT FROM ingest.turn_approvals t
        WHERE t.community_id = c.community_id AND t.status = 'pending' AND `+decision+` <> 'pending' OFFSET 0)
        AS approvals
FROM ingest.prompt_cursors c
WHERE EXISTS (SELECT FROM ingest.hosted_agents a WHERE a.community_id = c.community_id OFFSET 0)
    AND EXISTS (SELECT FROM ingest.communities_by_id(c.community_id) WHERE archived_at IS NULL)`,
	stmt.Uses("hosted_agents_pkey", "hosted_agents_due", "turns_overdue", "turn_approvals_pending"),
	stmt.Scans("prompt_cursors"), stmt.WallClock("a turn can be prompted again"))

var sqlOverdue = stmt.Query2[tenant.ID, int, *turn](
	selectTurns+isOverdue+` LIMIT $2`,
	stmt.Uses("turns_overdue", "turn_approvals_turn"))

// due is a row of sqlDue.
type due struct {
	Community                              tenant.ID
	Messages, Profiles, Notices, Approvals bool
}

// Committed fires Due if this replica has added to the log of a community with hosted agents. It does not
// block.
func (s *Server) Committed(published events.Published) {
	hosting := *s.hosting.Load()
	for community := range published {
		if hosting[community] {
			s.Due.Fire()
		}
	}
}

// Work is a lifecycle.Step. It queues new prompts, publishes agents' profiles and notices, and
// applies decided approvals. Every replica can run it.
func (s *Server) Work(ctx context.Context) (more bool, err error) {
	list, err := sqlDue().All(ctx, s.DB.Pool)
	if err != nil {
		return false, fmt.Errorf("find agents' work: %w", err)
	}
	hosting := map[tenant.ID]bool{}
	for _, d := range list {
		hosting[d.Community] = true
	}
	s.hosting.Store(&hosting)
	for _, d := range list {
		for _, step := range []struct {
			isDue bool
			run   func(context.Context, tenant.ID) error
		}{
			{d.Profiles, s.publishProfiles}, {d.Messages, s.scan}, {d.Notices, s.postNotices}, {d.Approvals, s.settle},
		} {
			if step.isDue {
				failure := step.run(ctx, d.Community) // a community that is moving must not delay the others
				more = more || failure == nil
				err = errors.Join(err, failure)
			}
		}
	}
	if len(list) > 0 {
		lifecycle.Sleep(ctx, workPause)
	}
	return more, err
}

func (s *Server) postNotices(ctx context.Context, community tenant.ID) error {
	var list []*turn
	err := s.DB.Precheck(ctx, community, nostr.PubKey{}, func(r txn.Reader) (err error) {
		list, err = sqlOverdue(r.Community, workPage).All(ctx, r.Conn)
		return err
	})
	for _, t := range list {
		t.Notice = cmp.Or(t.Notice, abandoned)
		err = errors.Join(err, s.postNotice(ctx, t))
	}
	return err
}

// settle takes each decided approval one step further.
func (s *Server) settle(ctx context.Context, community tenant.ID) error {
	list, err := sqlDecided(community, workPage).All(ctx, s.DB.Pool)
	for _, d := range list {
		step := s.announce
		if d.Outcome == granted && d.Event != nil {
			step = s.apply
		}
		err = errors.Join(err, ignoreMoved(step(ctx, community, &d)))
	}
	return err
}

// Prune deletes up to limit turns that began before the given time, and returns their number.
func (s *Server) Prune(ctx context.Context, before clock.Time, limit int) (int, error) {
	return s.DB.Prune(ctx, "prune turns", sqlPrune(before, limit))
}
