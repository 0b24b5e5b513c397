package store

import (
	"github.com/apiary-relay/apiary/pkg/placement"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
)

// NewHeader returns what the header of an event says before the database is asked: everything but
// access versions and the transaction.
func NewHeader(c *policy.Candidate, partitions uint32) *commonv1.Header {
	return &commonv1.Header{
		Id:          c.Event.ID[:],
		Pubkey:      c.Event.PubKey[:],
		CreatedAt:   c.Event.CreatedAt,
		Kind:        uint32(c.Event.Kind),
		Community:   c.Community,
		Channel:     c.Channel,
		Partition:   placement.Partition(c.Community, c.Channel, partitions),
		Traceparent: c.Traceparent,
	}
}
