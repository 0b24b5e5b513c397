package search

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"slices"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/services/search/internal/store"
)

// windowSlack is the number of matches that a window can gain between pages, from backdated events
// or edits. Beyond that the window is partial.
const windowSlack = 100

// textCursor is a position in search results. Matches are ranked within windows of consecutive
// matches. The cursor fixes the current window's bounds and the time used for scoring, so that new
// and deleted messages do not move other hits between pages. It grants no access.
type textCursor struct {
	RankedAt int64
	// After is the position that precedes the window, or zero on the first page.
	After hitKey
	// Oldest is the end of the window, and Last is the last hit returned from it. Both are zero at the
	// start of a window.
	Oldest, Last hitKey
	// AnyWord is true if the first page fell back to matching any word.
	AnyWord bool
}

// hitKey is the sort key of a hit.
type hitKey struct {
	Score     float64
	CreatedAt int64
	ID        nostr.ID
}

func keyOf(h store.Hit) hitKey { return hitKey{h.Score, h.CreatedAt, h.ID} }

func byTime(a, b hitKey) int {
	return cmp.Or(cmp.Compare(b.CreatedAt, a.CreatedAt), bytes.Compare(a.ID[:], b.ID[:]))
}

func byScore(a, b hitKey) int { return cmp.Or(cmp.Compare(b.Score, a.Score), byTime(a, b)) }

// parseTextCursor decodes a cursor. An empty string is the first page, ranked at now.
func parseTextCursor(text string, now int64) (textCursor, error) {
	c := textCursor{RankedAt: now}
	if text == "" {
		return c, nil
	}
	data, err := base64.RawURLEncoding.DecodeString(text)
	if err == nil {
		_, err = binary.Decode(data, binary.BigEndian, &c)
	}
	if err != nil {
		return c, fault.Wrap(fault.Invalid, "cursor must be the next_cursor of a previous response", err)
	}
	return c, nil
}

// window holds the hits that a client has yet to receive from one ranking window.
type window struct {
	cursor textCursor
	hits   []store.Hit // in order of score, or newest first if the window is partial
	more   bool        // older matches may follow the window
	// partialEnd is set if a later page has read only the start of its window, because the window has grown or the
	// budget has run out. The rest may have hits of earlier pages, so the next cursor must keep Oldest and Last.
	partialEnd *hitKey
	// stoppedAt is the result of textScan.stoppedAt if the window ends there.
	stoppedAt int64
}

func (w *window) isEmpty() bool { return len(w.hits) == 0 && !w.more }

// newWindow builds a window of up to size hits from the matches after c.After that scan has found, newest first.
func newWindow(c textCursor, hits []store.Hit, size int, scan *textScan) window {
	n := min(size, len(hits))
	resumed := !c.Oldest.ID.IsZero()
	for resumed && n > 0 && byTime(keyOf(hits[n-1]), c.Oldest) > 0 {
		n--
	}
	w := window{more: n < len(hits) || !scan.done}
	switch {
	case resumed && n < len(hits) && byTime(keyOf(hits[n]), c.Oldest) <= 0:
		w.partialEnd = new(keyOf(hits[n-1]))
	case resumed && !scan.done && byTime(scan.position, c.Oldest) < 0:
		w.partialEnd = new(scan.position)
		w.stoppedAt = scan.stoppedAt()
	case n == len(hits) && w.more && (!resumed || byTime(scan.position, c.Oldest) == 0):
		c.Oldest = scan.position
		w.stoppedAt = scan.stoppedAt()
	case n > 0:
		c.Oldest = keyOf(hits[n-1])
	}
	if n > 0 && c.After.ID.IsZero() { // leave out messages that arrive after the first page
		c.After = hitKey{CreatedAt: hits[0].CreatedAt + 1, ID: lastID}
	}
	w.cursor = c
	w.hits = slices.DeleteFunc(hits[:n], func(h store.Hit) bool { return resumed && byScore(keyOf(h), c.Last) <= 0 })
	if w.partialEnd == nil {
		sortByScore(w.hits)
	}
	return w
}

func sortByScore(hits []store.Hit) {
	slices.SortFunc(hits, func(a, b store.Hit) int { return byScore(keyOf(a), keyOf(b)) })
}

// cursorAfter returns the cursor that follows the first n hits, or "" if no matches remain.
func (w *window) cursorAfter(n int) string {
	c := w.cursor
	switch {
	case w.partialEnd != nil && n < len(w.hits):
		c.After = keyOf(w.hits[n-1])
	case w.partialEnd != nil:
		c.After = *w.partialEnd
	case n < len(w.hits):
		c.Last = keyOf(w.hits[n-1])
	case w.more:
		c = textCursor{RankedAt: c.RankedAt, After: c.Oldest, AnyWord: c.AnyWord}
	default:
		return ""
	}
	data, _ := binary.Append(nil, binary.BigEndian, c) // cannot fail for a fixed-size value
	return base64.RawURLEncoding.EncodeToString(data)
}
