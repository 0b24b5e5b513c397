package search

import (
	"context"

	"github.com/apiary-relay/apiary/pkg/fault"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/search/internal/store"
)

// ReadJournal implements searchv1.JournalServiceServer.
func (s *Service) ReadJournal(
	ctx context.Context, req *searchv1.ReadJournalRequest,
) (resp *searchv1.ReadJournalResponse, err error) {
	end, err := s.beginRequest(ctx, callJournal)
	if err != nil {
		return nil, err
	}
	defer func() { end(err) }()
	after := store.Position{Epoch: req.GetAfter().GetEpoch(), Sequence: req.GetAfter().GetSequence()}
	upto := store.Position{Epoch: req.GetUpto().GetEpoch(), Sequence: req.GetUpto().GetSequence()}
	if after.Compare(upto) >= 0 || (after.Epoch != upto.Epoch && upto.Sequence != 0) {
		return nil, fault.New(fault.Invalid,
			"upto must be a later sequence in the same epoch, or sequence 0 of a later epoch")
	}
	page, err := s.store.Journal(ctx, req.GetPartition(), after, upto)
	if err != nil {
		return nil, err
	}
	resp = &searchv1.ReadJournalResponse{}
	for _, m := range page {
		if m.Batch != nil {
			resp.Messages = append(resp.Messages, &searchv1.JournalMessage{Epoch: m.Epoch, Sequence: m.Sequence, Batch: m.Batch})
		}
	}
	if n := len(page); n > 0 && page[n-1].Position != upto {
		resp.Next = &commonv1.Position{Epoch: page[n-1].Epoch, Sequence: page[n-1].Sequence}
	}
	return resp, nil
}
