package search

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/tenant"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/search/internal/store"
)

// statuses maps report statuses to their database values.
var statuses = map[searchv1.ReportStatus]string{
	searchv1.ReportStatus_REPORT_STATUS_UNSPECIFIED: "",
	searchv1.ReportStatus_REPORT_STATUS_OPEN:        "open",
	searchv1.ReportStatus_REPORT_STATUS_RESOLVED:    "resolved",
	searchv1.ReportStatus_REPORT_STATUS_DISMISSED:   "dismissed",
	searchv1.ReportStatus_REPORT_STATUS_ESCALATED:   "escalated",
}

// moderatorRequest is implemented by all ModerationService requests.
type moderatorRequest interface {
	GetCommunity() int64
	GetActor() []byte
	GetLimit() uint32
}

// listForModerator acquires a request slot, validates req and calls read.
func listForModerator[T any](
	ctx context.Context, s *Service, req moderatorRequest,
	read func(context.Context, tenant.ID, nostr.PubKey, int) ([]T, error),
) (list []T, err error) {
	end, err := s.beginRequest(ctx, callModeration)
	if err != nil {
		return nil, err
	}
	defer func() { end(err) }()
	actors, err := parseKeys([][]byte{req.GetActor()}, 1)
	switch {
	case err != nil:
	case req.GetCommunity() <= 0:
		err = errNoCommunity
	case req.GetLimit() == 0 || req.GetLimit() > tenant.MaxModerationList:
		err = fmt.Errorf("limit must be 1 to %d", tenant.MaxModerationList)
	}
	if err != nil {
		return nil, fault.Wrap(fault.Invalid, err.Error(), err)
	}
	return read(ctx, tenant.ID(req.GetCommunity()), actors[0], int(req.GetLimit()))
}

// ListReports implements searchv1.ModerationServiceServer.
func (s *Service) ListReports(
	ctx context.Context, req *searchv1.ListReportsRequest,
) (*searchv1.ListReportsResponse, error) {
	status, known := statuses[req.GetStatus()]
	if !known {
		return nil, fault.New(fault.Invalid, "unknown report status")
	}
	list, err := listForModerator(ctx, s, req,
		func(ctx context.Context, community tenant.ID, actor nostr.PubKey, limit int) ([]store.Report, error) {
			return s.store.Reports(ctx, community, actor, s.now().Unix(), s.cfg.MaxResponseSize, status, limit)
		})
	if err != nil {
		return nil, err
	}
	resp := &searchv1.ListReportsResponse{}
	size := 0
	for _, r := range list {
		size += len(r.Event)
		if size > maxReportBytes {
			break
		}
		entry := &searchv1.ReportEntry{
			Event: r.Event, Channel: r.Channel, Action: r.Action, DecidedBy: r.DecidedBy, DecideTime: timestamp(r.DecidedAt),
		}
		for value, name := range statuses {
			if name == r.Status {
				entry.Status = value
			}
		}
		resp.Reports = append(resp.Reports, entry)
	}
	return resp, nil
}

// maxReportBytes limits the total size of the reports in a response. Older reports are omitted.
const maxReportBytes = 2 << 20

// ListActions implements searchv1.ModerationServiceServer.
func (s *Service) ListActions(
	ctx context.Context, req *searchv1.ListActionsRequest,
) (*searchv1.ListActionsResponse, error) {
	list, err := listForModerator(ctx, s, req, s.store.Actions)
	if err != nil {
		return nil, err
	}
	resp := &searchv1.ListActionsResponse{Actions: make([]*searchv1.ActionEntry, len(list))}
	for i, a := range list {
		resp.Actions[i] = &searchv1.ActionEntry{
			Action: a.Action, Actor: a.Actor, CommandId: a.CommandID, Pubkey: a.PubKey, EventId: a.EventID, ReportId: a.ReportID,
			Subject: a.Subject, Reason: a.Reason, ExpireTime: timestamp(a.ExpiresAt), DecideTime: timestamppb.New(a.DecidedAt),
		}
	}
	return resp, nil
}

// ListRestrictions implements searchv1.ModerationServiceServer.
func (s *Service) ListRestrictions(
	ctx context.Context, req *searchv1.ListRestrictionsRequest,
) (*searchv1.ListRestrictionsResponse, error) {
	list, err := listForModerator(ctx, s, req, s.store.Restrictions)
	if err != nil {
		return nil, err
	}
	resp := &searchv1.ListRestrictionsResponse{Restrictions: make([]*searchv1.RestrictionEntry, len(list))}
	for i, r := range list {
		resp.Restrictions[i] = &searchv1.RestrictionEntry{
			Pubkey: r.PubKey, Banned: r.Banned, Reason: r.Reason, DecidedBy: r.DecidedBy,
			DecideTime: timestamppb.New(r.DecidedAt), ExpireTime: timestamp(r.ExpiresAt),
		}
	}
	return resp, nil
}

// timestamp converts an optional time.
func timestamp(t *time.Time) *timestamppb.Timestamp {
	if t == nil {
		return nil
	}
	return timestamppb.New(*t)
}
