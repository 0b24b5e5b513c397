package search

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/services/search/internal/store"
)

// maxReportBytes limits the total size of the reports in a response. Older reports are omitted.
const maxReportBytes = 2 << 20

// reportTypes lists the report types that NIP-56 defines.
var reportTypes = []string{"nudity", "malware", "profanity", "illegal", "spam", "impersonation", "other"}

func (s *Service) listReports(ctx context.Context, c httpapi.Caller, in api.ReportQuery) ([]api.Report, error) {
	found, err := s.store.Reports(ctx, c.Community, c.PubKey, s.now().Unix(), s.cfg.MaxResponseSize, in.Status, in.Size())
	if err != nil {
		return nil, err
	}
	list := []api.Report{}
	size := 0
	for _, r := range found {
		size += len(r.Event)
		if size > maxReportBytes {
			break
		}
		report, err := newReport(r)
		if err != nil {
			return nil, err
		}
		list = append(list, report)
	}
	return list, nil
}

func newReport(stored store.Report) (api.Report, error) {
	ev, err := wire.DecodeEvent(stored.Event, wire.Limits{})
	if err != nil {
		return api.Report{}, fault.Internal(err)
	}
	r := api.Report{
		ID: ev.ID, EventID: ev.ID, Reporter: ev.PubKey, TargetKind: "pubkey", Type: "other",
		Channel: orNull(stored.Channel), Note: orNull(ev.Content), Status: stored.Status, Action: stored.Action,
		ResolvedBy: hexOrNull(stored.DecidedBy), ResolvedAt: wholeSeconds(stored.DecidedAt),
		CreatedAt: time.Unix(ev.CreatedAt, 0).UTC(),
	}
	// Later targets take precedence. An event comes last because kind 9044 acts on it.
	for _, target := range []struct{ tag, kind string }{{"p", "pubkey"}, {"x", "blob"}, {"e", "event"}} {
		for t := range ev.Tags.All(target.tag) {
			r.TargetKind = target.kind
			r.Target = t.Value()
			if len(t) > 2 && slices.Contains(reportTypes, t[2]) {
				r.Type = t[2]
			}
			break
		}
	}
	return r, nil
}

func (s *Service) listActions(
	ctx context.Context, c httpapi.Caller, in api.ModerationQuery,
) ([]api.ModerationAction, error) {
	found, err := s.store.Actions(ctx, c.Community, c.PubKey, in.Size())
	list := make([]api.ModerationAction, len(found))
	for i, a := range found {
		list[i] = api.ModerationAction{
			ID: actionID(a), Action: a.Action, Actor: hexOrNull(a.Actor), PubKey: hexOrNull(a.PubKey),
			EventID: hexOrNull(a.EventID), CommandID: hex.EncodeToString(a.CommandID), ReportID: hex.EncodeToString(a.ReportID),
			Subject: a.Subject, Reason: orNull(a.Reason), ExpiresAt: wholeSeconds(a.ExpiresAt),
			CreatedAt: *wholeSeconds(&a.DecidedAt),
		}
	}
	return list, err
}

// actionID derives a stable ID for a log entry. The database key would reveal how active other
// communities are.
func actionID(a store.Action) string {
	sum := sha256.Sum256(fmt.Appendln(nil, a.DecidedAt.UTC(), a.Action, a.CommandID, a.PubKey, a.EventID, a.Subject))
	return hex.EncodeToString(sum[:16])
}

func (s *Service) listRestrictions(
	ctx context.Context, c httpapi.Caller, in api.ModerationQuery,
) ([]api.Restriction, error) {
	found, err := s.store.Restrictions(ctx, c.Community, c.PubKey, in.Size())
	list := []api.Restriction{}
	for _, r := range found {
		key := nostr.PubKey(r.PubKey)
		i := slices.IndexFunc(list, func(other api.Restriction) bool { return other.PubKey == key })
		if i < 0 {
			i = len(list)
			list = append(list, api.Restriction{
				PubKey: key, Role: r.Role, Rank: r.Rank, Actor: hexOrNull(r.DecidedBy), UpdatedAt: *wholeSeconds(&r.DecidedAt),
			})
		}
		if r.Banned {
			list[i].Banned = true
			list[i].BanReason = orNull(r.Reason)
			list[i].BanExpiresAt = wholeSeconds(r.ExpiresAt)
			list[i].Removed = r.KeptSince == nil
			if r.KeptSince != nil && r.ExpiresAt == nil {
				list[i].RemovalAt = wholeSeconds(new(r.KeptSince.Add(api.RemovalDelay)))
			}
		} else {
			list[i].MuteReason = orNull(r.Reason)
			list[i].MutedUntil = wholeSeconds(r.ExpiresAt)
		}
	}
	return list, err
}

func orNull(text string) *string {
	if text == "" {
		return nil
	}
	return &text
}

func hexOrNull(b []byte) *string { return orNull(hex.EncodeToString(b)) }

// wholeSeconds returns an optional time in the form of Buzz's responses.
func wholeSeconds(t *time.Time) *time.Time {
	if t == nil {
		return nil
	}
	return new(t.UTC().Truncate(time.Second))
}
