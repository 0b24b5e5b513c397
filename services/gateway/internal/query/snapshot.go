package query

import (
	"context"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/rpc/nostrpb"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
)

// Limits of a snapshot of read state (NIP-RS). MaxSnapshotBytes applies to the JSON array of its events.
const (
	MaxSnapshotEvents = 4096
	MaxSnapshotBytes  = 8 << 20
)

var errSnapshotTooLarge = fault.New(fault.Invalid, fmt.Sprintf(
	"the snapshot has more than %d events or %d bytes", MaxSnapshotEvents, MaxSnapshotBytes)).WithCode(errcode.TooLarge)

// ReadStateSnapshot returns all of author's events of kind 30078 at one moment, newest first, or else fails.
func (e *Executor) ReadStateSnapshot(ctx context.Context, c Caller, author nostr.PubKey) ([][]byte, error) {
	f := nostrpb.FilterToProto(&nostr.Filter{
		Kinds: []nostr.Kind{nostr.KindReadState}, Authors: []nostr.PubKey{author}, Limit: new(MaxSnapshotEvents + 1),
	})
	var events [][]byte
	size := len("[")
	first, err := e.stream(ctx, c, &searchv1.QueryRequest{Filters: []*commonv1.Filter{f}}, func(raw []byte) error {
		events = append(events, raw)
		size += len(raw) + len(",")
		if len(events) > MaxSnapshotEvents || size > MaxSnapshotBytes {
			return errSnapshotTooLarge
		}
		return nil
	})
	switch {
	case err != nil:
		return nil, err
	case first.GetTruncated():
		return nil, errSnapshotTooLarge
	case !first.GetAdmitted(): // the empty result would pass for a complete one
		return nil, fault.New(fault.Restricted, "no access to the community")
	}
	return events, nil
}
