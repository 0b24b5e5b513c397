// Package retention stores retention policies and deletes the events and files that outlive them.
package retention

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/postgres"
	"github.com/apiary-relay/apiary/pkg/retention"
	"github.com/apiary-relay/apiary/pkg/rpc"
	"github.com/apiary-relay/apiary/pkg/tenant"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/audit"
	"github.com/apiary-relay/apiary/services/ingest/internal/communities"
	"github.com/apiary-relay/apiary/services/ingest/internal/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

const (
	// Returns the channels that have their own period, and channel $2. Index: channels_pkey.
	sqlPolicy = `
SELECT extract(epoch FROM now())::bigint, retention_days, (
    SELECT json_object_agg(id, json_build_object('H', h, 'Days', coalesce(retention_days, -1)))
    FROM ingest.channels WHERE community_id = $1 AND (retention_days IS NOT NULL OR h = $2))
FROM ingest.communities WHERE id = $1`

	// The delay gives the operator time to correct a mistake.
	sqlSetPeriod = `
WITH channel AS (UPDATE ingest.channels SET retention_days = nullif($3, -1) WHERE community_id = $1 AND h = $2)
UPDATE ingest.communities SET retention_due_at = clock_timestamp() + interval '1 hour',
    retention_days = CASE WHEN $2 = '' THEN greatest($3, 0) ELSE retention_days END
WHERE id = $1`
)

// never is the cutoff of history that is kept forever.
const never = math.MinInt64

// Server implements ingestv1.RetentionServiceServer and the sweep. It is safe for concurrent use,
// also by multiple replicas.
type Server struct {
	ingestv1.UnimplementedRetentionServiceServer

	DB          *events.Store
	Communities *communities.Store
}

// policy holds a community's retention periods.
type policy struct {
	community int64
	now       int64 // by the database's clock, in Unix seconds
	days      int32
	channels  map[int64]*struct {
		H    string
		Days int32
	}
}

func readPolicy(ctx context.Context, db postgres.Querier, community int64, channel string) (*policy, error) {
	p := &policy{community: community}
	switch err := db.QueryRow(ctx, sqlPolicy, community, channel).Scan(&p.now, &p.days, &p.channels); {
	case errors.Is(err, pgx.ErrNoRows):
		return nil, txn.ErrNoCommunity
	case err != nil:
		return nil, fmt.Errorf("read retention policy: %w", err)
	}
	return p, nil
}

// set changes the period of a channel that was passed to readPolicy, or of the community.
func (p *policy) set(channel string, days int32) error {
	if days < retention.Default || days > retention.MaxDays {
		return fault.New(fault.Invalid, fmt.Sprintf("the period must be at most %d days", retention.MaxDays))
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

// cutoff returns the time before which a channel's history has expired. 0 means no channel.
func (p *policy) cutoff(channel int64) int64 {
	days := p.days
	if c := p.channels[channel]; c != nil && c.Days != retention.Default {
		days = c.Days
	}
	if days == retention.Forever {
		return never
	}
	return p.now - int64(days)*retention.Day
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
	return sentAt < p.cutoff(e.channel) && !retention.Keeps(e.kind)
}

// UpdateRetention implements ingestv1.RetentionServiceServer.
func (s *Server) UpdateRetention(
	ctx context.Context, req *ingestv1.UpdateRetentionRequest,
) (*ingestv1.UpdateRetentionResponse, error) {
	p, err := s.update(ctx, req)
	if errors.Is(err, txn.ErrNoCommunity) {
		return nil, fault.New(fault.NotFound, "no community has this host")
	} else if err != nil {
		return nil, err
	}
	resp := &ingestv1.UpdateRetentionResponse{Days: p.days, ChannelDays: map[string]int32{}}
	for _, c := range p.channels {
		if c.Days != retention.Default {
			resp.ChannelDays[c.H] = c.Days
		}
	}
	if req.GetDryRun() {
		found, err := s.survey(ctx, p)
		if err != nil {
			return nil, err
		}
		resp.Events = found.events
		resp.Files = int64(len(found.files))
		for _, f := range found.files {
			resp.FileBytes += f.size
		}
	}
	return resp, nil
}

func (s *Server) update(ctx context.Context, req *ingestv1.UpdateRetentionRequest) (*policy, error) {
	host, err := tenant.NormalizeHost(req.GetHost())
	if err != nil {
		return nil, fault.Wrap(fault.Invalid, "invalid hostname", err)
	}
	community, err := s.Communities.CommunityByHost(ctx, host)
	if err != nil {
		return nil, err
	}
	channel := req.GetChannel()
	days := req.GetDays()
	p, err := readPolicy(ctx, s.DB.Pool, community, channel)
	if err != nil || req.Days == nil {
		return p, err
	}
	if err := p.set(channel, days); err != nil || req.GetDryRun() {
		return p, err
	}
	_, err = s.DB.Modify(ctx, community, rpc.Operator(ctx), func(tx *txn.Tx) error {
		tx.Audit(audit.RetentionUpdated, audit.Community().In(channel).With("days", strconv.Itoa(int(days))))
		_, err := tx.Conn.Exec(ctx, sqlSetPeriod, community, channel, days)
		return err
	})
	return p, err
}
