package store

import (
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"time"

	"golang.org/x/mod/sumdb/tlog"
	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/sdk/auditlog"
	auditv1 "github.com/apiary-relay/apiary/proto/gen/apiary/audit/v1"
)

// block is a row of audit.blocks: the entries of one append.
type block struct {
	FirstSeq int64
	// Size is the size of the log after the append.
	Size int64
	// PrunedBefore and Actions repeat what SQL needs to know about the entries.
	PrunedBefore *int64
	Actions      []string
	Entries      []byte
}

// encodeBlock returns the block for consecutive entries. There must be at least one.
func encodeBlock(entries []auditlog.Entry) (block, error) {
	stored := &auditv1.Block{Prev: entries[0].Prev[:], Entries: make([]*auditv1.BlockEntry, len(entries))}
	for i := range entries {
		e := &entries[i]
		actor, _ := hex.DecodeString(e.Actor) // Record.entry encoded both
		eventID, _ := hex.DecodeString(e.EventID)
		stored.Entries[i] = &auditv1.BlockEntry{
			Time: e.Time.UnixMicro(), Action: e.Action, Actor: actor, ObjectType: e.ObjectType,
			ObjectId: commitlog.Pack([]byte(e.ObjectID)), Channel: e.Channel, EventId: eventID, Details: e.Details,
			Nonce: e.Nonce, Hash: e.Hash[:],
		}
	}
	b := block{FirstSeq: entries[0].Seq, Size: entries[0].Seq + int64(len(entries))}
	b.Actions, b.PrunedBefore = summarize(entries)
	var err error
	if b.Entries, err = proto.Marshal(stored); err != nil {
		return block{}, fmt.Errorf("encode entries: %w", err)
	}
	return b, nil
}

// summarize returns the columns actions and pruned_before.
func summarize(entries []auditlog.Entry) (actions []string, prunedBefore *int64) {
	for i := range entries {
		e := &entries[i]
		if e.Action != auditlog.EventCreated {
			actions = append(actions, e.Action)
		}
		if e.Action == auditlog.LogPruned {
			if before, err := strconv.ParseInt(e.Details["before"], 10, 64); err == nil {
				prunedBefore = &before
			}
		}
	}
	slices.Sort(actions)
	return slices.Compact(actions), prunedBefore
}

// decode returns the entries of b, or ErrCorrupt. No hash covers the other columns, so it checks
// them: a change to one could otherwise hide entries from a filter without failing verification.
func (b *block) decode(log string) ([]auditlog.Entry, error) {
	corrupt := func() error { return fmt.Errorf("%w: entry %d: its block was modified", ErrCorrupt, b.FirstSeq) }
	var stored auditv1.Block
	if proto.Unmarshal(b.Entries, &stored) != nil || int64(len(stored.GetEntries())) != b.Size-b.FirstSeq {
		return nil, corrupt()
	}
	entries := make([]auditlog.Entry, len(stored.GetEntries()))
	var prev tlog.Hash
	copy(prev[:], stored.GetPrev())
	for i, s := range stored.GetEntries() {
		objectID, err := commitlog.Unpack(s.GetObjectId())
		if err != nil {
			return nil, corrupt()
		}
		entries[i] = auditlog.Entry{
			Log: log, Seq: b.FirstSeq + int64(i), Prev: prev, Time: time.UnixMicro(s.GetTime()), Action: s.GetAction(),
			Actor: hex.EncodeToString(s.GetActor()), ObjectType: s.GetObjectType(), ObjectID: string(objectID),
			Channel: s.GetChannel(), EventID: hex.EncodeToString(s.GetEventId()), Details: s.GetDetails(),
			Nonce: s.GetNonce(),
		}
		copy(entries[i].Hash[:], s.GetHash())
		prev = entries[i].Hash
	}
	actions, before := summarize(entries)
	if !slices.Equal(actions, b.Actions) || (before == nil) != (b.PrunedBefore == nil) ||
		before != nil && *before != *b.PrunedBefore {
		return nil, corrupt()
	}
	return entries, nil
}
