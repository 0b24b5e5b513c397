package buzz

import (
	"bufio"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/services/apiary/internal/importer"
)

// Limits of the events that are looked up at a time.
const (
	lookupEvents = 5000
	lookupBytes  = 8 << 20
)

// isOpen is true for a report without a final decision.
const isOpen = `status IN ('open', 'processing')`

// dependentKinds are meaningless without the event that they refer to.
var dependentKinds = []nostr.Kind{
	nostr.KindReaction, nostr.KindMessageEdit, nostr.KindMessagePin, nostr.KindMessageBookmark,
	nostr.KindMessageReminder, nostr.KindForumVote,
}

// eachEvent calls visit for the live events that match an SQL condition, with the channel that Buzz
// stores each one in.
func (im *copier) eachEvent(ctx context.Context, condition string, visit func(*nostr.Event, string) error) error {
	var id, pubkey, sig []byte
	var row nostr.Event
	var tags [][]string
	var number int32
	var channel string
	return im.each(ctx, "events", `
SELECT id, pubkey, sig, extract(epoch FROM created_at)::bigint, kind, tags, content, coalesce(channel_id::text, '')
FROM events WHERE community_id = $1 AND deleted_at IS NULL AND `+condition,
		[]any{&id, &pubkey, &sig, &row.CreatedAt, &number, &tags, &row.Content, &channel}, func() error {
			ev := row
			ev.Kind = nostr.Kind(number)
			copy(ev.ID[:], id) // a malformed field fails verification later
			copy(ev.PubKey[:], pubkey)
			copy(ev.Sig[:], sig)
			for _, tag := range tags {
				ev.Tags = append(ev.Tags, tag)
			}
			tags = nil // the next scan must not reuse it
			return visit(&ev, channel)
		})
}

// eraseDeleted erases the events that Buzz has deleted or replaced since an earlier run, those of
// deleted users, and the reports that it has closed.
func (im *copier) eraseDeleted(ctx context.Context) error {
	var batch [][]byte
	flush := func() error {
		stored, err := im.to.Stored(ctx, batch)
		if err != nil {
			return err
		}
		var ids [][]byte
		for i, id := range batch {
			if stored[i] {
				ids = append(ids, id)
			}
		}
		batch = nil
		erased, err := im.records.erase(ctx, ids)
		im.to.Report.Of("events").Removed += erased
		return err
	}
	add := func(id nostr.ID) error {
		if batch = append(batch, id[:]); len(batch) < lookupEvents {
			return nil
		}
		return flush()
	}
	var id []byte
	var number int32
	var deleted bool
	im.deleted = map[nostr.ID]bool{}
	var erased []string
	for key := range im.state.erased {
		erased = append(erased, key.String())
	}
	if err := im.each(ctx, "deleted events", fmt.Sprintf(`
SELECT id, kind, deleted FROM events,
    LATERAL (SELECT deleted_at IS NOT NULL OR encode(pubkey, 'hex') = ANY ('{%s}'::text[]) AS deleted) AS e
WHERE community_id = $1 AND length(id) = 32 AND (deleted OR kind = %d)`, strings.Join(erased, ","), nostr.KindWorkflow),
		[]any{&id, &number, &deleted}, func() error {
			rules := kind.Of(nostr.Kind(number))
			if isRelayState(rules) || !deleted && im.state.workflows[nostr.ID(id)] {
				return nil
			}
			if rules.Class == kind.Regular {
				im.deleted[nostr.ID(id)] = true
			}
			return add(nostr.ID(id))
		}); err != nil {
		return err
	}
	if err := im.eachReport(ctx, "NOT "+isOpen, func(ev *nostr.Event) error { return add(ev.ID) }); err != nil {
		return err
	}
	return flush()
}

// isRelayState reports whether a kind describes state that this relay signs for itself.
func isRelayState(rules kind.Rules) bool {
	return rules.Sender == kind.Relay && rules.Class != kind.Regular
}

// copyEvents imports the live events that are not stored yet.
func (im *copier) copyEvents(ctx context.Context) error {
	r, w := io.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		w.CloseWithError(im.writeEvents(ctx, w))
	}()
	err := im.to.Load(ctx, importer.Source{Keys: im.keys, Complete: true}, r, 0)
	_ = r.Close()
	<-done
	return err
}

func (im *copier) writeEvents(ctx context.Context, w io.Writer) error {
	out := bufio.NewWriter(w)
	var ids, lines [][]byte
	size := 0
	flush := func() error {
		stored, err := im.to.Stored(ctx, ids)
		for i := 0; i < len(ids) && err == nil; i++ {
			if stored[i] {
				im.to.Report.Of("events").Unchanged++
			} else {
				_, err = out.Write(lines[i])
			}
		}
		ids = nil
		lines = nil
		size = 0
		return err
	}
	add := func(ev *nostr.Event) error {
		line := append(ev.AppendJSON(nil), '\n')
		ids = append(ids, ev.ID[:])
		lines = append(lines, line)
		size += len(line)
		if len(ids) < lookupEvents && size < lookupBytes {
			return nil
		}
		return flush()
	}
	if err := im.eachEvent(ctx, "true", func(ev *nostr.Event, channel string) error {
		if isRelayState(kind.Of(ev.Kind)) || im.isHandled(ev) {
			return nil
		}
		if reason := im.omits(ev, channel); reason != "" {
			im.to.Report.Skip("events", ev.ID.String(), reason)
			return nil
		}
		return add(ev)
	}); err != nil {
		return err
	}
	if err := im.eachReport(ctx, isOpen, add); err != nil {
		return err
	}
	return errors.Join(flush(), out.Flush())
}

// isHandled reports whether the report covers ev under another type of item, or an earlier run has dealt with it.
func (im *copier) isHandled(ev *nostr.Event) bool {
	if r := im.state.scheduled[ev.ID]; r != nil {
		return im.records.isCurrent(r) // the relay erases the instruction when it sends the message
	}
	return ev.Kind == nostr.KindGitState && slices.Contains(im.keys, ev.PubKey)
}

// omits returns the reason for not importing ev, which Buzz stores in channel, or "".
func (im *copier) omits(ev *nostr.Event, channel string) string {
	h, tagged := ev.Channel()
	rules := kind.Of(ev.Kind)
	if rules.Scope == kind.Global {
		h = ""
	}
	// These follow their target into its channel, and are not stored without it.
	inherits := !tagged && (ev.Kind == nostr.KindReaction || ev.Kind == nostr.KindDeletion)
	switch {
	case im.state.channels[cmp.Or(channel, h)] != "":
		return im.state.channels[cmp.Or(channel, h)]
	case im.state.erased[ev.PubKey]:
		return "its author was deleted"
	case im.sharesWithheld(ev, channel):
		return "its link would share a file with readers who cannot download it from Buzz"
	case !rules.Known: // Buzz restricts the readers of some kinds, and accepts only those that it knows
		return fmt.Sprintf("this release does not know who may read kind %d", ev.Kind)
	case rules.Sender == kind.Unsupported:
		return fmt.Sprintf("this release does not support kind %d", ev.Kind)
	case channel != "" && channel != h && !inherits && rules.Readers != kind.Author:
		return "Buzz keeps it in a channel, but here it would be readable outside"
	case ev.Kind == nostr.KindWorkflow && !im.state.workflows[ev.ID]:
		return "the workflow was deleted or skipped"
	case ev.Kind == nostr.KindSendLater && im.state.scheduled[ev.ID] == nil:
		return "the message is no longer scheduled, was skipped, or waits for --final"
	case im.state.hidesRepository(ev):
		return "here it would not have the readers of its repository"
	case !slices.Contains(dependentKinds, ev.Kind):
		return ""
	}
	for tag := range ev.Tags.All("e") {
		if id, err := nostr.ParseID(tag.Value()); err == nil && im.deleted[id] {
			return "it refers to a deleted message"
		}
	}
	return ""
}

// eachReport calls visit with a kind 1984 event (NIP-56) for each report that matches an SQL condition.
// Buzz discards the reporter's event, so a key that is derived from the row's random ID signs a new one.
func (im *copier) eachReport(ctx context.Context, condition string, visit func(*nostr.Event) error) error {
	var id, reporter, event, user, file, reportType, note string
	var createdAt int64
	return im.each(ctx, "reports", `
SELECT id::text, encode(reporter_pubkey, 'hex'), coalesce(encode(target_event_id, 'hex'), ''),
    coalesce(encode(target_pubkey, 'hex'), ''), coalesce(encode(target_blob_sha256, 'hex'), ''), report_type,
    coalesce(note, ''), floor(extract(epoch FROM created_at))::bigint
FROM moderation_reports WHERE community_id = $1 AND `+condition,
		[]any{&id, &reporter, &event, &user, &file, &reportType, &note, &createdAt}, func() error {
			ev := &nostr.Event{
				Kind: nostr.KindReport, CreatedAt: createdAt, Content: "Reported in Buzz by " + reporter + ". " + note,
			}
			for _, tag := range []nostr.Tag{{"e", event, reportType}, {"p", user, reportType}, {"x", file, reportType}} {
				if tag.Value() != "" {
					ev.Tags = append(ev.Tags, tag)
				}
			}
			secret := sha256.Sum256([]byte("report " + id))
			key, err := nostr.ParseSecretKey(hex.EncodeToString(secret[:]))
			if err != nil {
				return err
			}
			if err := ev.Sign(key); err != nil {
				return err
			}
			return visit(ev)
		})
}
