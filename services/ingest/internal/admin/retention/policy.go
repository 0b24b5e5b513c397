// Package retention stores retention policies and deletes the events and files that outlive them.
// It also exports and releases the events that a legal hold has kept.
package retention

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/retention"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/communities"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/settings"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

type policyRow struct {
	Days     int32
	Channels map[int64]*channelPolicy
	// Previous is as in channelPolicy.
	Previous *int32
}

// previousDays is the period that still applies to a community or a channel, or NULL if its new one has started.
const previousDays = `CASE WHEN retention_starts_at > (SELECT public.confirmed_now()) THEN previous_retention_days END`

// sqlPolicy returns the channels that have or had their own period, and channel $2.
var sqlPolicy = stmt.Query2[tenant.ID, string, policyRow](`
SELECT retention_days AS days, `+previousDays+` AS previous, (
    SELECT json_object_agg(id, json_build_object('H', h, 'Days', coalesce(retention_days, -1),
        'Previous', `+previousDays+`))
    FROM ingest.channels WHERE community_id = $1 AND public.whole_community(community_id)
        AND (retention_days IS NOT NULL OR retention_starts_at IS NOT NULL OR h = $2)) AS channels
FROM ingest.communities WHERE id = $1`, stmt.ScansCommunity("channels"))

var sqlSetChannelPeriod = stmt.Exec3[tenant.ID, string, int32](`
UPDATE ingest.channels SET retention_days = nullif($3, -1) WHERE community_id = $1 AND h = $2`)

// never is the cutoff of history that is kept forever.
const never = math.MinInt64

// Server implements the operator's operations on retention, and the sweep. It is safe for concurrent use,
// also by multiple replicas.
type Server struct {
	DB          *events.Store
	Communities *communities.Store
	// Log, if set, receives what each sweep has deleted.
	Log *slog.Logger
}

// policy holds a community's retention periods.
type policy struct {
	community tenant.ID
	now       clock.Time
	days      int32
	previous  *int32
	channels  map[int64]*channelPolicy
}

type channelPolicy struct {
	H    string
	Days int32
	// Previous is the longer period that applies until Days starts, or nil.
	Previous *int32
}

func readPolicy(ctx context.Context, db stmt.DB, community tenant.ID, channel string) (*policy, error) {
	row, err := sqlPolicy(community, channel).One(ctx, db)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return nil, txn.ErrNoCommunity
	case err != nil:
		return nil, fmt.Errorf("read retention policy: %w", err)
	}
	now, err := clock.Now(ctx, db)
	return &policy{community: community, now: now, days: row.Days, previous: row.Previous, channels: row.Channels}, err
}

// set changes the period of a channel that was passed to readPolicy, or of the community.
func (p *policy) set(channel string, days int32) error {
	if days < retention.Default || days > retention.MaxDays {
		return fault.New(fault.Invalid, fmt.Sprintf("the period must be at most %d days", retention.MaxDays)).
			WithCode(errcode.NumberTooLarge)
	}
	if channel == "" {
		p.days = max(days, retention.Forever)
		return nil
	}
	for _, c := range p.channels {
		if c.H == channel {
			c.Days = days
			return nil
		}
	}
	return fault.New(fault.NotFound, "no channel has this ID")
}

// postpone replaces the periods that have not started with those that still apply. It returns the latter, as in
// api.Retention.InForce.
func (p *policy) postpone() map[string]int32 {
	inForce := map[string]int32{}
	if p.previous != nil {
		p.days = *p.previous
		inForce[""] = p.days
	}
	for id, c := range p.channels {
		// A channel that now follows the community can have gained a period that is longer than its previous one.
		days := p.period(id)
		if c.Previous != nil && days != retention.Forever && (*c.Previous == retention.Forever || *c.Previous > days) {
			c.Days = *c.Previous
			inForce[c.H] = c.Days
		}
	}
	return inForce
}

// period returns the number of days for which a channel's history is kept. 0 means no channel.
func (p *policy) period(channel int64) int32 {
	if c := p.channels[channel]; c != nil && c.Days != retention.Default {
		return c.Days
	}
	return p.days
}

// cutoff returns the time before which a channel's history can have expired, in Unix seconds.
func (p *policy) cutoff(channel int64) int64 {
	days := p.period(channel)
	if days == retention.Forever {
		return never
	}
	return p.now.Unix() - int64(days)*retention.Day
}

// isPastPeriod reports whether an event or a file with the given time, in Unix seconds, has outlived a
// channel's period. Unlike a comparison with cutoff, it allows for a clock that was behind at that time.
func (p *policy) isPastPeriod(at, channel int64) bool {
	return at < p.cutoff(channel) && p.now.AddDays(-int(p.period(channel))).After(time.Unix(at, 0))
}

func (p *policy) latestCutoff() int64 {
	latest := p.cutoff(0)
	for id := range p.channels {
		latest = max(latest, p.cutoff(id))
	}
	return latest
}

func (p *policy) expires(e *event) bool {
	sentAt := e.createdAt
	if e.kind.IsGiftWrap() { // senders backdate them (NIP-17)
		sentAt += int64(kind.Of(e.kind).MaxAge.Seconds())
	}
	return p.isPastPeriod(sentAt, e.channel) && !retention.Keeps(e.kind)
}

// Handle registers the operator's operations. A community's own period is one of its settings.
func (s *Server) Handle(m *httpapi.Mux) {
	m.Handle(api.GetRetention, s.Get)
	m.Handle(api.SetChannelRetention, s.SetChannel)
	m.Handle(api.PreviewRetention, s.Preview)
	m.Handle(api.ConfirmClock, s.ConfirmClock)
}

// Get implements api.GetRetention.
func (s *Server) Get(ctx context.Context, _ httpapi.Caller, in api.HostQuery) (api.Retention, error) {
	p, err := s.propose(ctx, api.RetentionChange{Host: in.Host})
	if err != nil {
		return api.Retention{}, err
	}
	out := p.describe()
	out.InForce = p.postpone()
	return out, nil
}

// SetChannel implements api.SetChannelRetention.
func (s *Server) SetChannel(ctx context.Context, c httpapi.Caller, in api.RetentionChange) (api.Retention, error) {
	if in.Channel == "" || in.Days == nil {
		return api.Retention{}, fault.New(fault.Invalid, "channel and days are required")
	}
	p, err := s.propose(ctx, in)
	if err != nil {
		return api.Retention{}, err
	}
	_, err = s.DB.Modify(ctx, p.community, c.PubKey, func(tx *txn.Tx) error {
		if err := tx.Run(ctx, "set retention", sqlSetChannelPeriod(p.community, in.Channel, *in.Days)); err != nil {
			return err
		}
		return settings.ScheduleSweep(ctx, tx, in.Channel, int(*in.Days))
	})
	if err != nil {
		return api.Retention{}, err
	}
	return s.Get(ctx, c, api.HostQuery{Host: in.Host})
}

// Preview implements api.PreviewRetention.
func (s *Server) Preview(ctx context.Context, _ httpapi.Caller, in api.RetentionChange) (api.Retention, error) {
	p, err := s.propose(ctx, in)
	if err != nil {
		return api.Retention{}, err
	}
	// The operator waits for the result, and the survey takes no lock, so it does not pause.
	found, err := s.survey(ctx, p, true, func(_ context.Context, page func() error) error { return page() })
	if err != nil {
		return api.Retention{}, err
	}
	out := p.describe()
	out.Expired = &api.Expired{Events: found.events, Files: int64(len(found.files))}
	for _, f := range found.files {
		out.Expired.FileBytes += f.size
	}
	return out, nil
}

// propose returns the policy that a change would give, without saving it.
func (s *Server) propose(ctx context.Context, in api.RetentionChange) (*policy, error) {
	community, err := s.Communities.Resolve(ctx, api.CommunityRef{Host: in.Host})
	if err != nil {
		return nil, err
	}
	if in.Channel != "" && !nostr.ValidChannelID(in.Channel) {
		return nil, fault.New(fault.Invalid, "channel must be a channel ID")
	}
	p, err := readPolicy(ctx, s.DB.Pool, community, in.Channel)
	if err != nil || in.Days == nil {
		return p, err
	}
	return p, p.set(in.Channel, *in.Days)
}

func (p *policy) describe() api.Retention {
	out := api.Retention{Days: p.days, Channels: map[string]int32{}}
	for _, c := range p.channels {
		if c.Days != retention.Default {
			out.Channels[c.H] = c.Days
		}
	}
	return out
}
