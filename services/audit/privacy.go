package audit

import (
	"context"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"

	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/sdk/auditlog"
	"github.com/apiary-relay/apiary/pkg/sdk/auditlog/eventhash"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	"github.com/apiary-relay/apiary/services/audit/internal/store"
)

// Every admin reads the log, and it can never be edited. So an entry about something that admins cannot read says only
// that it happened, unless it is a change of membership or an act of administration. Outside open channels, no entry
// has the ID of an event, which would confirm a guess of its content. See eventhash.Of.

// privacy is a value of the view audit.channels.
type privacy string

const (
	// erased is for a channel that is not in the view.
	erased privacy = ""
	open   privacy = "open"
	// conversation includes the chats of huddles. Their members are who talks to whom, so nothing in them is shown.
	conversation privacy = "conversation"
)

type channelRow struct {
	H       string
	Privacy privacy
}

var sqlChannels = stmt.Query2[tenant.ID, []string, channelRow](`
SELECT q.h, c.privacy FROM unnest($2::text[]) AS q (h)
CROSS JOIN LATERAL (SELECT privacy FROM audit.channels WHERE community_id = $1 AND h = q.h OFFSET 0) AS c`)

// redact removes from the records of a community what its admins may not learn. created has the JSON of
// the event for each auditlog.EventCreated record.
func (s *Service) redact(
	ctx context.Context, community tenant.ID, records []store.Record, created map[*busv1.AuditRecord][]byte,
) error {
	var named []string
	for _, r := range records {
		if h := r.GetChannel(); nostr.ValidChannelID(h) && !slices.Contains(named, h) {
			named = append(named, h)
		}
	}
	channels := map[string]privacy{}
	if len(named) > 0 {
		if err := sqlChannels(community, named).Each(ctx, s.store.DB, func(row channelRow) error {
			channels[row.H] = row.Privacy
			return nil
		}); err != nil {
			return fmt.Errorf("read channels: %w", err)
		}
	}
	for i, r := range records {
		records[i].AuditRecord = redacted(r.AuditRecord, channels[r.GetChannel()], created[r.AuditRecord])
	}
	return nil
}

// redacted returns what the log may keep of r, without changing r, which a retry reads again. p describes r's channel,
// if it has one, and raw is the event whose creation r records, if any.
func redacted(r *busv1.AuditRecord, p privacy, raw []byte) *busv1.AuditRecord {
	out := proto.CloneOf(r)
	delete(out.GetDetails(), eventhash.Detail)
	switch {
	case isPrivate(r, p):
		out = anonymous(r, raw)
	case r.GetChannel() == "", p == open:
		return out
	case r.GetObjectType() == "repository", r.GetObjectType() == "event":
		out.ObjectId = ""
	}
	out.EventId, _ = hex.DecodeString(r.GetDetails()[eventhash.Detail]) // empty if no event requested the action
	return out
}

// isPrivate reports whether r is about activity that admins cannot see. p describes r's channel, if it has one.
func isPrivate(r *busv1.AuditRecord, p privacy) bool {
	action := audit.Action(r.GetAction())
	readers := kind.Public
	if r.GetAction() == auditlog.EventCreated {
		readers = kind.Of(kindOf(r)).Readers
	}
	switch cause := r.GetDetails()["cause"]; {
	case action.Privacy() == audit.Secret, p == conversation, readers != kind.Public && readers != kind.Moderators:
		return true
	case r.GetChannel() == "", p == open, cause == "moderation":
		return false
	case p == erased: // such as the chat of a huddle in which nobody has written
		return action != audit.TrashRestored && action != audit.TrashErased &&
			(action != audit.ChannelDeleted || cause == "huddle")
	}
	return action.Privacy() != audit.Administration
}

// kindOf returns the kind of the event that an auditlog.EventCreated record is about.
func kindOf(r *busv1.AuditRecord) nostr.Kind {
	k, _ := strconv.ParseUint(r.GetDetails()["kind"], 10, 16)
	return nostr.Kind(k)
}

// anonymous returns a record with only the action of r. If r is about the creation of an event, raw is that event. The
// record then has its kind and its hash, so that whoever has the event can still prove that it was logged.
func anonymous(r *busv1.AuditRecord, raw []byte) *busv1.AuditRecord {
	out := &busv1.AuditRecord{
		Action: r.GetAction(), ObjectType: r.GetObjectType(), Details: map[string]string{"private": "true"},
	}
	if r.GetAction() == auditlog.EventCreated {
		out.Details["kind"] = r.GetDetails()["kind"]
		if ev, err := wire.DecodeEvent(raw, wire.Limits{}); err == nil { // a damaged event still gets its entry
			out.ObjectId = eventhash.Of(ev)
		}
	}
	return out
}
