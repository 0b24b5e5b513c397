package slack

import (
	"bufio"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"os"
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
)

// stored is a message that the community already has.
type stored struct {
	CreatedAt int64
	// Source is a hash of the conversation's ID and the ts.
	Source [16]byte
	ID     nostr.ID
	Files  uint8
}

var storedBytes = int64(binary.Size(stored{}))

// ledger finds the messages of earlier runs by their identity in Slack. Event IDs would not do,
// because they change with an edit, a renamed user or a file that could not be copied. It is a file
// of stored records, ordered by CreatedAt.
type ledger struct {
	file  *os.File
	count int64
	// channels holds the IDs of the channels that have any event.
	channels map[string]bool
	// hasAuthors is set if one of the export's authors has any event, such as a profile.
	hasAuthors bool
}

// IsRepeated reports whether Recall has found anything that an earlier run has imported.
func (im *Import) IsRepeated() bool { return im.ledger.hasAuthors }

func sourceHash(conversationAndTS string) [16]byte {
	sum := sha256.Sum256([]byte(conversationAndTS))
	return [16]byte(sum[:])
}

// Recall records the messages that earlier runs imported, in a temporary file that the caller owns.
// It sets im.Covered.Until to the time of the newest. It fails if the workspace was imported with
// another seed, because everything would then be imported twice.
func (im *Import) Recall(file *os.File, scan Scan) error {
	ours := map[nostr.PubKey]bool{}
	for id := range im.Export.authors {
		ours[im.Key(id)] = true
	}
	im.ledger = ledger{file: file, channels: map[string]bool{}}
	w := bufio.NewWriter(file)
	var foreign *nostr.Event
	var foreignUntil int64
	if err := scan(func(raw []byte) error {
		ev, err := wire.DecodeEvent(raw, wire.Limits{})
		if err != nil {
			return err
		}
		if h, ok := ev.Channel(); ok && !im.ledger.channels[h] {
			im.ledger.channels[strings.Clone(h)] = true
		}
		im.ledger.hasAuthors = im.ledger.hasAuthors || ours[ev.PubKey]
		if ev.Kind != nostr.KindChat {
			return nil
		}
		team, source, _ := strings.Cut(sourceOf(ev), "/")
		if !ours[ev.PubKey] { // anyone can write the tag
			if team == im.Export.Team {
				foreign = ev
				foreignUntil = ev.CreatedAt
			}
			return nil
		}
		im.ledger.count++
		if team == im.Export.Team {
			im.Covered.Until = ev.CreatedAt
		}
		return binary.Write(w, binary.BigEndian,
			stored{ev.CreatedAt, sourceHash(source), ev.ID, uint8(ev.Tags.Count("imeta"))})
	}); err != nil {
		return err
	}
	if foreign != nil && im.ledger.count == 0 {
		im.Covered.Until = foreignUntil
		return fmt.Errorf("%w, as event %s shows", ErrOtherSeed, foreign.ID)
	}
	return w.Flush()
}

// sourceOf returns the TEAM/CONVERSATION/TS of an imported message, or "".
func sourceOf(ev *nostr.Event) string {
	for tag := range ev.Tags.All(originTag) {
		if len(tag) > 2 && tag[1] == sourceName {
			return tag[2]
		}
	}
	return ""
}

func (l ledger) read(i int64) (s stored, err error) {
	b := make([]byte, storedBytes)
	if _, err := l.file.ReadAt(b, i*storedBytes); err != nil {
		return s, fmt.Errorf("read the list of imported messages: %w", err)
	}
	_, err = binary.Decode(b, binary.BigEndian, &s)
	return s, err
}

// find returns a message's record, or the zero value.
func (l ledger) find(c *conversation, ts timestamp) (stored, error) {
	return l.search(ts, c.id+"/"+ts.String())
}

func (l ledger) search(ts timestamp, conversationAndTS string) (stored, error) {
	if l.count == 0 {
		return stored{}, nil
	}
	low := int64(0)
	for high := l.count; low < high; {
		middle := (low + high) / 2
		s, err := l.read(middle)
		switch {
		case err != nil:
			return stored{}, err
		case s.CreatedAt < ts.unix():
			low = middle + 1
		default:
			high = middle
		}
	}
	source := sourceHash(conversationAndTS)
	for i := low; i < l.count; i++ {
		s, err := l.read(i)
		if err != nil || s.CreatedAt != ts.unix() {
			return stored{}, err
		}
		if s.Source == source {
			return s, nil
		}
	}
	return stored{}, nil
}
