package presence

import (
	"context"
	"log/slog"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/bus"
	"github.com/apiary-relay/apiary/pkg/platform/bus/subject"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
)

// HasStatus reports whether ingest holds this status for a connected user. It returns false if in doubt.
// It is out of date while the notice of a change is in transit, or until the next report if that is lost.
func (r *Roster) HasStatus(community tenant.ID, pubkey nostr.PubKey, status string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	u := r.users[userKey{community, pubkey}]
	// If reports have stalled, the user's record may expire.
	return u != nil && status != "" && u.status == status && time.Since(u.reportedAt) < (refreshesPerTTL-1)*r.refresh
}

// Follow applies ingest's notices of changed statuses until ctx is done or the subscription fails. b may be nil.
func (r *Roster) Follow(ctx context.Context, b bus.Broadcaster) {
	if b == nil {
		return
	}
	err := b.Listen(ctx, subject.Presence, r.receive, r.forgetStatuses)
	if ctx.Err() == nil {
		r.log.LogAttrs(ctx, slog.LevelWarn, "presence notices unavailable", slog.Any(telemetry.KeyError, err))
	}
}

func (r *Roster) receive(_ context.Context, m bus.Msg) {
	var notice ingestv1.Announcements
	if proto.Unmarshal(m.Data, &notice) != nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.learnLocked(notice.GetAnnouncements())
}

// forgetStatuses handles the loss of notices.
func (r *Roster) forgetStatuses(context.Context) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, u := range r.users {
		u.status = ""
	}
}

// learnLocked records announcements. Notices and responses can overtake each other, and so can ingest's
// replicas. If an announcement contradicts one that is no older, the status is unknown.
func (r *Roster) learnLocked(announcements []*ingestv1.Announcement) {
	for _, a := range announcements {
		k := userKey{community: tenant.ID(a.GetCommunity())}
		copy(k.pubkey[:], a.GetPubkey())
		switch u := r.users[k]; {
		case u == nil:
		case a.GetAnnouncedAt() > u.announcedAt, a.GetAnnouncedAt() == u.announcedAt && u.status == "":
			u.status = a.GetStatus()
			u.announcedAt = a.GetAnnouncedAt()
		case a.GetStatus() != u.status:
			u.status = ""
		}
	}
}
