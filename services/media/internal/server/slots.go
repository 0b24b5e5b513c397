package server

import (
	"context"
	"fmt"
	"time"

	"github.com/dustin/go-humanize"
	"go.opentelemetry.io/otel/metric"

	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
)

// reservedBytesDivisor gives the fraction of a community's bytes up to which an address may draw on
// the reserve. It takes 16 addresses to empty the reserve.
const reservedBytesDivisor = 64

// scopeNouns names the scopes of the limits in messages to clients.
var scopeNouns = map[string]string{
	limit.PerPerson.Name: "person", limit.PerAddress.Name: "IP address",
	limit.PerCommunity.Name: "community", limit.Total.Name: "server",
}

// uploadSlots limits concurrent uploads so that no person, IP address or community can monopolize the
// slots, the spool or the image decoder.
type uploadSlots struct {
	uploads, spool, decoding *limit.Shares
}

// newUploadSlots divides maxUploads slots and a spool of maxBytes. Every share of the spool has at least
// minBytes.
//
// The last quarter of the replica's slots, and of a community's slots and bytes, is reserved for those
// who use almost none. Without it, two addresses could fill a community's share and four the replica.
func newUploadSlots(meter metric.Meter, maxUploads, maxBytes, minBytes int64) *uploadSlots {
	half := maxBytes / 2
	communityBytes := max(half, minBytes)
	return &uploadSlots{
		uploads: limit.NewShares(meter, "media.uploads", limit.Capped(
			limit.Cap{Per: limit.PerPerson, Max: maxUploads / 8, Light: 1},
			limit.Cap{Per: limit.PerAddress, Max: maxUploads / 4, Light: 1},
			limit.Cap{Per: limit.PerCommunity, Max: maxUploads / 2, Reserve: maxUploads / 8},
			limit.Cap{Per: limit.Total, Max: maxUploads, Reserve: maxUploads / 4},
		)),
		spool: limit.NewShares(meter, "media.spool", limit.Capped(
			limit.Cap{Per: limit.PerPerson, Max: max(maxBytes/8, minBytes)},
			limit.Cap{Per: limit.PerAddress, Max: max(maxBytes/4, minBytes), Light: half / reservedBytesDivisor},
			limit.Cap{Per: limit.PerCommunity, Max: communityBytes, Reserve: min(half/4, communityBytes-minBytes)},
		)),
		decoding: limit.NewShares(meter, "media.image-decoders", limit.Capped(
			limit.Cap{Per: limit.PerPerson, Max: 1},
			limit.Cap{Per: limit.PerAddress, Max: 1},
			limit.Cap{Per: limit.PerCommunity, Max: 1},
		)),
	}
}

// slot is the usage of one upload.
type slot struct {
	slots         *uploadSlots
	quotaOwner    limit.QuotaOwner
	upload, bytes *limit.Permit
}

func (s *uploadSlots) acquire(quotaOwner limit.QuotaOwner) (*slot, error) {
	upload, refusal := s.uploads.TryAcquire(quotaOwner, 1)
	if refusal == nil {
		return &slot{slots: s, quotaOwner: quotaOwner, upload: upload, bytes: s.spool.Open(quotaOwner)}, nil
	}
	maximum := fmt.Sprintf("%d per %s", refusal.Max, scopeNouns[refusal.Scope])
	if refusal.Reserved {
		maximum = "1 per person and IP address while the server is busy"
	}
	return nil, fault.New(fault.RateLimited, "too many concurrent uploads (maximum "+maximum+")").After(time.Second)
}

func (sl *slot) release() {
	sl.bytes.Release()
	sl.upload.Release()
}

// Write counts p against the slot's shares of the spool, or returns fault.RateLimited.
func (sl *slot) Write(p []byte) (int, error) {
	refusal := sl.bytes.Grow(int64(len(p)))
	if refusal == nil {
		return len(p), nil
	}
	message := fmt.Sprintf("too much data in concurrent uploads (maximum %s per %s)",
		humanize.IBytes(uint64(refusal.Max)), scopeNouns[refusal.Scope])
	if refusal.Reserved {
		message = "too much data in the community's concurrent uploads"
	}
	return 0, fault.New(fault.RateLimited, message).After(10 * time.Second)
}

// decode runs fn once no other upload of the same person, IP address or community is decoding. Each
// therefore has at most one image in the next queue, and its backlog cannot starve the others.
func (sl *slot) decode(ctx context.Context, fn func() error) error {
	held, err := sl.slots.decoding.Acquire(ctx, sl.quotaOwner, 1)
	if err != nil {
		return err
	}
	defer held.Release()
	return fn()
}
