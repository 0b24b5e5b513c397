package live

import (
	"slices"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	fanoutv1 "github.com/apiary-relay/apiary/proto/gen/apiary/fanout/v1"
)

// A generation of receipts ends after receiptAge, or at maxReceipts units of 8 bytes. An event that
// arrives again can be as late as a retried submission, or as a replica's retries of an access check.
const (
	receiptAge  = 30 * time.Second
	maxReceipts = 1 << 21
	// receiptOverhead is the size of an event's map entry, in those units.
	receiptOverhead = 10
)

// receipts remembers which registrations got each recent ephemeral event. Such an event has no
// position, so a retried submission or a move to a replica that is behind would deliver it again.
// Live.mu guards it.
type receipts struct {
	// Each value has Registration.serial values in ascending order. Events can share one.
	recent, older map[nostr.ID][]uint64
	size          int
	since         time.Time
}

// ephemeralID returns the ID of item's event, or false if the event is stored.
func ephemeralID(item *fanoutv1.Item) (nostr.ID, bool) {
	h := item.GetDelivery().GetEnvelope().GetHeader()
	if h.GetSeq() > 0 || len(h.GetId()) != len(nostr.ID{}) {
		return nostr.ID{}, false
	}
	return nostr.ID(h.GetId()), true
}

func (rs *receipts) of(id nostr.ID) []uint64 {
	if serials, ok := rs.recent[id]; ok {
		return serials
	}
	return rs.older[id]
}

// record notes that the ephemeral events among items go to recipients, up to the first one that
// has arrived before. It returns the number of items before that one.
func (rs *receipts) record(items []*fanoutv1.Item, recipients []*Registration) int {
	var serials []uint64
	for i, item := range items {
		id, ok := ephemeralID(item)
		if !ok {
			continue
		}
		if rs.of(id) != nil {
			return i
		}
		if serials == nil {
			serials = rs.merge(nil, recipients)
		}
		rs.put(id, serials)
	}
	return len(items)
}

// recordRepeat returns the recipients that have not received item's event, and notes that they do now.
func (rs *receipts) recordRepeat(item *fanoutv1.Item, recipients []*Registration) []*Registration {
	id, _ := ephemeralID(item)
	earlier := rs.of(id)
	recipients = slices.DeleteFunc(recipients, func(r *Registration) bool {
		_, found := slices.BinarySearch(earlier, r.serial)
		return found
	})
	if len(recipients) > 0 {
		rs.put(id, rs.merge(earlier, recipients))
	}
	return recipients
}

// merge returns a new list with the serials of earlier and recipients.
func (rs *receipts) merge(earlier []uint64, recipients []*Registration) []uint64 {
	serials := append(make([]uint64, 0, len(earlier)+len(recipients)), earlier...)
	for _, r := range recipients {
		serials = append(serials, r.serial)
	}
	slices.Sort(serials)
	rs.size += len(serials)
	return serials
}

func (rs *receipts) put(id nostr.ID, serials []uint64) {
	if rs.recent == nil || rs.size >= maxReceipts {
		rs.rotate(time.Now())
	}
	rs.recent[id] = serials
	rs.size += receiptOverhead
}

// expire ends the current generation if it is old.
func (rs *receipts) expire(now time.Time) {
	if now.Sub(rs.since) >= receiptAge {
		rs.rotate(now)
	}
}

func (rs *receipts) rotate(now time.Time) {
	*rs = receipts{recent: map[nostr.ID][]uint64{}, older: rs.recent, since: now}
}
