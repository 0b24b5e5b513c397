package search

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/search/internal/fulltext"
	"github.com/apiary-relay/apiary/services/search/internal/plan"
)

var vocabulary = []string{"bees", "wax", "hive", "queen", "honey", "dance"}

// drawContent fills the indexed events with random words.
func (m *model) drawContent(t *rapid.T) {
	text := rapid.SliceOfN(rapid.SampledFrom(vocabulary), 0, 6)
	kept := m.events[:0]
	seen := map[nostr.ID]bool{}
	for _, e := range m.events {
		if fulltext.IsIndexed(e.Kind) {
			e.Content = strings.Join(text.Draw(t, "content"), " ")
			e.ID = e.ComputeID()
		}
		if !seen[e.ID] {
			kept = append(kept, e)
		}
		seen[e.ID] = true
	}
	m.events = kept
}

// index adds the model's events to the full-text index.
func (m *model) index(ctx context.Context, t *rapid.T, s *Service, r access.Reader) {
	t.Helper()
	var docs []*nostr.Event
	for _, e := range m.events {
		if fulltext.IsIndexed(e.Kind) {
			docs = append(docs, e)
		}
	}
	require.NoError(t, s.store.Index(ctx, r.Community, "", docs...))
	require.NoError(t, s.store.Index(ctx, r.Community, "", docs...), "indexing must be idempotent")
}

// drawQuery generates a query and its parsed form: an OR of groups, each an AND of terms.
func drawQuery(t *rapid.T) (query string, groups [][]string) {
	var parts []string
	for range rapid.IntRange(1, 2).Draw(t, "groups") {
		var group []string
		for range rapid.IntRange(1, 2).Draw(t, "terms") {
			term := rapid.SampledFrom(vocabulary).Draw(t, "word")
			switch rapid.IntRange(0, 4).Draw(t, "term") {
			case 0:
				if len(group) > 0 {
					term = "-" + term
				}
			case 1:
				term = `"` + term + " " + rapid.SampledFrom(vocabulary).Draw(t, "next") + `"`
			case 2:
				term = strings.ToUpper(term)
			}
			group = append(group, term)
		}
		groups = append(groups, group)
		parts = append(parts, strings.Join(group, " "))
	}
	query = strings.Join(parts, " or ")
	if rapid.Bool().Draw(t, "extension") {
		query += " language:en"
	}
	return query, groups
}

// matchesQuery is the reference implementation of full-text matching.
func matchesQuery(e *nostr.Event, groups [][]string) bool {
	text := " " + strings.Join(strings.Fields(fulltext.Text(e)), " ") + " "
	return slices.ContainsFunc(groups, func(group []string) bool {
		return !slices.ContainsFunc(group, func(term string) bool {
			word, negated := strings.CutPrefix(strings.ToLower(term), "-")
			return strings.Contains(text, " "+strings.Trim(word, `"`)+" ") == negated
		})
	})
}

// A search returns the readable events that match both the query and the filter, ordered by rank.
func TestFullText_AgreesWithModel(t *testing.T) {
	s, db := newService(t, testConfig())
	rapid.Check(t, func(rt *rapid.T) {
		m := drawModel(rt)
		m.drawContent(rt)
		r := access.Reader{
			Keys: rapid.SliceOfNDistinct(rapid.SampledFrom(users), 0, 2, rapid.ID).Draw(rt, "reader"), Now: s.now().Unix(),
		}
		m.store(rt, db, &r)
		m.index(t.Context(), rt, s, r)
		for range 4 {
			f := drawFilter(rt, m)
			if rapid.Bool().Draw(rt, "words only") {
				f = &nostr.Filter{Limit: f.Limit}
			}
			query, groups := drawQuery(rt)
			plain := *f
			f.Search = query
			var want []*nostr.Event
			for _, e := range m.events {
				if fulltext.IsIndexed(e.Kind) && !f.MatchesNothing && matches(&plain, e) && m.visible(e, r) &&
					matchesQuery(e, groups) {
					want = append(want, e)
				}
			}
			ranks := rank(want, query)
			slices.SortFunc(want, func(a, b *nostr.Event) int {
				return cmp.Or(cmp.Compare(ranks[b.ID], ranks[a.ID]), newestFirst(a, b))
			})
			n, err := s.count(t.Context(), r, []*nostr.Filter{f})
			require.NoError(rt, err)
			require.Equal(rt, len(want), n)

			_, found, rest, err := s.query(t.Context(), r, []*nostr.Filter{f}, nil)
			require.NoError(rt, err)
			require.Empty(rt, rest)
			got := []nostr.ID{}
			for e := range join(found, merge(rest)) {
				got = append(got, e.ID)
			}
			ids := []nostr.ID{}
			for _, e := range want[:min(len(want), s.limit(f))] {
				ids = append(ids, e.ID)
			}
			require.Equal(rt, ids, got, query)
		}
	})
}

// rank is the reference implementation of scoring.
func rank(events []*nostr.Event, query string) map[nostr.ID]float64 {
	ranks := map[nostr.ID]float64{}
	for _, e := range events {
		doc := fulltext.Document(e)
		for _, phrase := range fulltext.Parse(query, false).Scored() {
			n := float64(strings.Count(doc, phrase))
			ranks[e.ID] += n / (n + 0.6 + 0.004*float64(len(doc)))
		}
		ranks[e.ID] *= 1 + 0.5/(1+math.Max(float64(testNow-e.CreatedAt), 0)/(30*86400))
	}
	return ranks
}

// Search results precede other results, without duplicates. Deleted events are omitted even while
// they remain in the index, and queries without terms match nothing.
func TestFullText_CombinedWithOtherFilters(t *testing.T) {
	s, db := newService(t, testConfig())
	c := serve(t, s)
	community, other := db.Community(t, "open"), db.Community(t, "open")
	message := func(at int64, text string) *nostr.Event {
		return nostrtest.Event(t, "alice", nostrtest.Kind(nostr.KindChat), nostrtest.Content(text),
			nostrtest.CreatedAt(nostrtest.Epoch+at))
	}
	best, good, plain, deleted, foreign := message(1, "bees bees bees"), message(2, "bees and wax"), message(3, "wax"),
		message(4, "bees"), message(5, "bees")
	db.Insert(t, community, best, good, plain, deleted)
	db.Insert(t, other, foreign)
	require.NoError(t, s.store.Index(t.Context(), community, "", best, good, plain, deleted))
	require.NoError(t, s.store.Index(t.Context(), other, "", foreign))
	db.Exec(t, `DELETE FROM ingest.events WHERE id = $1`, deleted.ID[:])

	require.Equal(t, rawJSON(best, good, plain),
		queryEvents(t, c, queryFor(community, principal(), nostr.Filter{}, nostr.Filter{Search: "bees"})))
	require.Equal(t, rawJSON(best), queryEvents(t, c,
		queryFor(community, principal(), nostr.Filter{Search: "bees", Limit: limitOf(1)})))
	require.Equal(t, rawJSON(plain, good),
		queryEvents(t, c, queryFor(community, principal(), nostr.Filter{Search: "wax"}, nostr.Filter{Search: "wax bees"})))
	for _, query := range []string{" ", "language:en", "--", `""`, "!", "'!t2'", "honey"} {
		require.Empty(t, queryEvents(t, c, queryFor(community, principal(), nostr.Filter{Search: query})), query)
	}
	rows, err := s.db.Query(t.Context(), `SHOW enable_bitmapscan`)
	require.NoError(t, err)
	setting, err := pgx.CollectExactlyOneRow(rows, pgx.RowTo[string])
	require.NoError(t, err)
	require.Equal(t, "off", setting, "the setting must not outlive the search")
}

// Worst-case texts must not exceed Postgres's tsvector limits.
func TestFullText_IndexesLargeTexts(t *testing.T) {
	s, db := newService(t, testConfig())
	community := db.Community(t, "open")
	var b strings.Builder
	for i := 0; b.Len() < fulltext.MaxBytes; i++ {
		for n := i; ; n /= 26 {
			b.WriteByte('a' + byte(n%26))
			if n < 26 {
				break
			}
		}
		b.WriteString(".io/x-")
		b.WriteByte('0' + byte(i%10))
		b.WriteByte(' ')
	}
	for i, text := range []string{
		b.String(), strings.Repeat("x", fulltext.MaxBytes), strings.Repeat("é ", fulltext.MaxBytes/3-1) + "end",
		strings.Repeat("ﷺ ", fulltext.MaxBytes/4),
	} {
		e := nostrtest.Event(t, "alice", nostrtest.Kind(nostr.KindChat), nostrtest.Content(text),
			nostrtest.CreatedAt(nostrtest.Epoch+int64(i)))
		db.Insert(t, community, e)
		require.NoError(t, s.store.Index(t.Context(), community, "", e))
	}
	_, found, _, err := s.query(t.Context(), access.Reader{Community: community, Now: testNow},
		[]*nostr.Filter{{Search: `"é é end"`}}, nil)
	require.NoError(t, err)
	require.Len(t, found[0], 1)
}

func TestFullText_Prefix(t *testing.T) {
	s, db := newService(t, testConfig())
	community := db.Community(t, "open")
	texts := []string{"bees and beetles", "a beehive", "honey", "it's a bee's"}
	for i, text := range texts {
		e := nostrtest.Event(t, "alice", nostrtest.Kind(30023), nostrtest.CreatedAt(int64(100-i)), nostrtest.Tag("d", text),
			nostrtest.Content(text))
		db.Insert(t, community, e)
		require.NoError(t, s.store.Index(t.Context(), community, "", e))
	}
	for search, want := range map[string][]string{
		"bee":             {texts[0], texts[1], texts[3]},
		"beet":            {texts[0]},
		"beehive":         {texts[1]},
		"and bee":         {texts[0]},
		"bee -hon":        {texts[3]},
		`hon -"bees and"`: {},
		`"a beeh`:         {texts[1]},
		"nothing":         {},
		"-":               {},
		"'":               {},
		"it's":            {texts[3]},
	} {
		f := &nostr.Filter{Search: search}
		_, found, _, err := s.query(t.Context(), access.Reader{Community: community, Now: testNow}, []*nostr.Filter{f},
			[]plan.Page{{Prefix: true}})
		require.NoError(t, err, search)
		got := []string{}
		for _, events := range found {
			for i := range events {
				e, err := wire.DecodeEvent(events[i].Raw, wire.Limits{})
				require.NoError(t, err)
				got = append(got, e.Content)
			}
		}
		require.ElementsMatch(t, want, got, search)
	}
}
