package search

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/search/internal/store"
)

// The budget can take each page's scan a different distance, so a later page may see only the start of its window.
func TestWindow_ReturnsEachHitOnce(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		all := make([]store.Hit, 20)
		for i := range all {
			score := rapid.Float64Range(0, 1).Draw(t, "score")
			all[i] = store.Hit{CreatedAt: int64(1000 - 10*i), ID: nostr.ID{1, byte(i)}, Score: score}
		}
		var got []store.Hit
		cursor := ""
		for more := true; more; more = cursor != "" {
			c, err := parseTextCursor(cursor, testNow)
			require.NoError(t, err)
			hits := slices.DeleteFunc(slices.Clone(all), func(h store.Hit) bool {
				return !c.After.ID.IsZero() && byTime(keyOf(h), c.After) <= 0
			})
			reach := rapid.IntRange(1, len(all)).Draw(t, "reach")
			scan := &textScan{s: new(Service), done: reach >= len(hits)}
			if !scan.done {
				hits = hits[:reach]
				scan.position = hitKey{CreatedAt: hits[reach-1].CreatedAt - 5, ID: lastID}
			}
			w := newWindow(c, hits, rapid.IntRange(1, len(all)).Draw(t, "size"), scan)
			page := w.hits[:min(2, len(w.hits))]
			got = append(got, page...)
			cursor = w.cursorAfter(len(page))
		}
		require.ElementsMatch(t, all, got)
	})
}
