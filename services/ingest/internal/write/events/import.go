package events

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strconv"

	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

// withholdImported decides whether to store an imported deletion. One that erased nothing and has
// no h tag may come from a private channel.
func (e *entry) withholdImported() {
	e.withheld = e.withheld || len(e.erase) == 0 && e.Channel == "" && !e.Import.PublicSource
	if e.withheld {
		e.replay = policy.Withheld
	}
}

// auditImport writes one record for all stored events, with the SHA-256 of their sorted IDs.
func (t *transaction) auditImport(stored []*entry) {
	if len(stored) == 0 {
		return
	}
	digest := sha256.New()
	byID := func(a, b *entry) int { return bytes.Compare(a.Event.ID[:], b.Event.ID[:]) }
	for _, e := range slices.SortedFunc(slices.Values(stored), byID) {
		digest.Write(e.Event.ID[:])
	}
	object := audit.Community().With("events", strconv.Itoa(len(stored))).With("digest",
		hex.EncodeToString(digest.Sum(nil)))
	t.records = append(t.records, audit.NewRecord(stored[0].Community, nostr.PubKey{}, nil, audit.HistoryImported, object))
}
