package store

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	"github.com/apiary-relay/apiary/pkg/testkit/prereq"
	"github.com/apiary-relay/apiary/services/search/internal/fixture"
	"github.com/apiary-relay/apiary/services/search/internal/plan"
)

// node is a node of EXPLAIN's output.
type node struct {
	Type     string   `json:"Node Type"`
	Relation string   `json:"Relation Name"`
	Index    string   `json:"Index Name"`
	Parent   string   `json:"Parent Relationship"`
	SortKey  []string `json:"Sort Key"`
	Filter   string   `json:"Filter"`
	Rows     float64  `json:"Actual Rows"`
	Loops    float64  `json:"Actual Loops"`
	Removed  float64  `json:"Rows Removed by Filter"`
	Hit      int      `json:"Shared Hit Blocks"`
	Read     int      `json:"Shared Read Blocks"`
	Plans    []node   `json:"Plans"`
}

// planLimit is the row limit for all test cases.
const planLimit = 20

// hexOf formats an ID or key as a tag value.
func hexOf(b [32]byte) string { return nostr.ID(b).String() }

func feedKinds(f kind.Feeds) []nostr.Kind {
	return kind.List(func(r kind.Rules) bool { return r.Feeds&f != 0 })
}

func tag(name byte, values ...string) nostr.TagCondition {
	return nostr.TagCondition{Name: name, Values: values}
}

// planCases returns filters that cover every driver.
func planCases() []planCase {
	authors := []nostr.PubKey{fixture.Author(1), fixture.Author(2), fixture.Author(50)}
	channels := make([]string, 100) // only the first 20 exist
	for i := range channels {
		channels[i] = "c" + strconv.Itoa(i+1)
	}
	return []planCase{
		{"ids", 3, nostr.Filter{IDs: []nostr.ID{fixture.EventID(1), fixture.EventID(59_000), fixture.EventID(60_001)}}},
		{"address", 15, nostr.Filter{Kinds: []nostr.Kind{0, 30023}, Authors: authors}},
		{"tag", 1, nostr.Filter{Tags: []nostr.TagCondition{tag('p', hexOf(fixture.Author(3)))}}},
		{
			"tag_many", 2, nostr.Filter{
				Tags: []nostr.TagCondition{tag('e', hexOf(fixture.EventID(0)), hexOf(fixture.EventID(30_000)))},
			},
		},
		{"tag_in_channel", 1, nostr.Filter{
			Kinds: []nostr.Kind{9}, Tags: []nostr.TagCondition{
				tag('h', "c1"), tag('e', hexOf(fixture.EventID(0))), tag('p', hexOf(fixture.Author(3))),
			},
		}},
		{"tag_and_tag", 1, nostr.Filter{Tags: []nostr.TagCondition{
			tag('e', hexOf(fixture.EventID(0))), tag('p', hexOf(fixture.Author(3)), hexOf(fixture.Author(4))),
		}}},
		{"channel", 3, nostr.Filter{Kinds: []nostr.Kind{9}, Tags: []nostr.TagCondition{tag('h', "c1", "c4", "none")}}},
		{"channel_all", 1, nostr.Filter{Tags: []nostr.TagCondition{tag('h', "c1")}}},
		{"authors", 3, nostr.Filter{Authors: authors, Kinds: []nostr.Kind{1, 7, 9}}},
		{"authors_kinds", 3, nostr.Filter{Authors: authors, Kinds: []nostr.Kind{7}}},
		{"channel_authors", 3, nostr.Filter{Authors: authors, Tags: []nostr.TagCondition{tag('h', "c1")}}},
		{"kinds", 2, nostr.Filter{Kinds: []nostr.Kind{7, 9}}},
		{"time", 1, nostr.Filter{}},
		{"text", 16, nostr.Filter{Search: "bees"}},      // includes the sample of 1,000 documents, and each segment
		{"text_common", 4, nostr.Filter{Search: "wax"}}, // one ranking window out of 6,000 matches
		{
			"feed_mentions", 1, nostr.Filter{
				Kinds: feedKinds(kind.Mentions), Tags: []nostr.TagCondition{tag('p', hexOf(fixture.Author(3)))},
			},
		},
		{
			"feed_needs_action", 1, nostr.Filter{
				Kinds: feedKinds(kind.NeedsAction), Tags: []nostr.TagCondition{tag('p', hexOf(fixture.Author(3)))},
			},
		},
		{"feed_activity", 6, nostr.Filter{Kinds: feedKinds(kind.Activity)}},
		{"window", 1, nostr.Filter{Kinds: []nostr.Kind{9}, Tags: []nostr.TagCondition{tag('h', "c2")}}},
		{"channel_stepped", 4, nostr.Filter{Kinds: []nostr.Kind{9}, Tags: []nostr.TagCondition{tag('h', channels...)}}},
	}
}

type planCase struct {
	name   string
	values int // number of driver values, which scales the allowed row count
	filter nostr.Filter
}

// statement is a query to explain. See planCase for values.
type statement struct {
	name   string
	values int
	plan   plan.Plan
}

// statements returns the queries for planCases and the thread queries.
func statements(t *testing.T) []statement {
	t.Helper()
	var list []statement
	cases := planCases()
	for i := range cases {
		list = append(list, statement{cases[i].name, cases[i].values, cases[i].plan(t)})
	}
	root := fixture.EventID(0)
	r := access.Reader{Community: fixture.Seeded, Keys: []nostr.PubKey{fixture.Author(2)}, Now: fixture.End}
	for name, f := range map[string]*nostr.Filter{
		"resume": {}, "resume_channel": {Tags: []nostr.TagCondition{tag('h', "c2")}},
	} {
		p, _ := plan.Resume(f, r, plan.Window{Entries: 100, Rows: planLimit, Bytes: 1 << 20})
		list = append(list, statement{name, 2, p})
	}
	for _, c := range []struct {
		name string
		page Page
	}{
		{"thread", Page{Root: root, Depth: 100, Limit: planLimit}},
		{"thread_newest", Page{
			Root: root, Depth: 100, Channel: "c1", Kinds: []nostr.Kind{9}, NewestFirst: true, Limit: planLimit,
		}},
		{"thread_shallow", Page{Root: root, Depth: 2, Limit: planLimit}},
		{"thread_shallow_newest", Page{Root: root, Depth: 2, NewestFirst: true, Limit: planLimit}},
	} {
		sql, args := c.page.statement(r, planLimit+1, MaxPageBytes).Command.SQL()
		list = append(list, statement{c.name, 1, plan.Plan{SQL: sql, Args: args}})
	}
	return list
}

// logScans matches the scans of events and tags in a normalized plan.
var logScans = regexp.MustCompile(` on event.*`)

// Each statement must have its golden plan on both empty and populated tables. It must read few
// rows beyond its limit, allowing for hidden events and the row that ends a tie.
func TestPlans_MatchGolden(t *testing.T) {
	prereq.Slow(t)
	s := New(pgtest.New(t), time.Minute, time.Minute, nil)
	db := fixture.New(t.Context(), s.pool)
	before := map[string]string{}
	for _, c := range statements(t) {
		tree := s.explain(t, c.plan, true)
		before[c.name] = tree.normalize()
		require.Empty(t, tree.filteredKeys(), "%s on empty tables", c.name)
	}
	db.Exec(t, `ANALYZE`)
	for _, c := range statements(t) {
		tree := s.explain(t, c.plan, true)
		require.Equal(t, logScans.FindAllString(before[c.name], -1), logScans.FindAllString(tree.normalize(), -1),
			"%s after ANALYZE found the tables empty", c.name)
	}
	db.Seed(t, 60_000)
	plans := s.planComparer(t)
	for _, c := range statements(t) {
		t.Run(c.name, func(t *testing.T) {
			tree := s.explain(t, c.plan, true)
			plans.requireGolden(t, c.name, tree.normalize())
			require.Empty(t, tree.filteredKeys(), "key columns must be index conditions, not filters")
			plans.requireEqual(t, tree.normalize(), before[c.name], "plan differs on empty tables")
			read := tree.rowsRead()
			require.NotZero(t, read)
			require.LessOrEqual(t, read, float64(c.values*(3*planLimit+13)), "rows read")

			// Even the default planner settings must not cause a sequential scan of events.
			tree = s.explain(t, c.plan, false)
			require.NotContains(t, tree.scanTypes(), "Seq Scan", "default planner settings")
		})
	}
}

// Most replies in this thread are too deep or have the wrong kind. Deep replies must not be read,
// and the others must count toward the scan limit.
func TestReplies_BoundsRowsScanned(t *testing.T) {
	s := New(pgtest.New(t), time.Minute, time.Minute, nil)
	db := fixture.New(t.Context(), s.pool)
	community := db.Community(t, "open")
	db.Channel(t, community, "lobby", "open")
	root := fixture.EventID(0)
	db.Load(t, community, `
SELECT sha256(n::text::bytea), $2::bytea, 9, n, (SELECT id FROM ingest.channels), '{}'::bytea
FROM generate_series(1, 3000) AS n`, root[:])
	db.Exec(t, `
INSERT INTO ingest.replies (community_id, id, root_id, parent_id, depth, broadcast, pubkey, created_at)
SELECT community_id, id, $1, $1, CASE WHEN created_at % 100 = 0 THEN 1 ELSE 3 END, false, pubkey, created_at
FROM ingest.events`, root[:])
	r := access.Reader{Community: community, Now: fixture.End}
	for _, page := range []Page{
		{Depth: 2},
		{Depth: 2, NewestFirst: true},
		{Depth: 100, Kinds: []nostr.Kind{1}},
		{Depth: 100, Kinds: []nostr.Kind{1}, NewestFirst: true},
		{Depth: 99, Kinds: []nostr.Kind{1}},
	} {
		page.Root = root
		sql, args := page.statement(r, planLimit, MaxPageBytes).Command.SQL()
		tree := s.explain(t, plan.Plan{SQL: sql, Args: args}, true)
		// Allow planLimit+1 replies at each of two depths, planLimit events, and one reply and one event
		// for the channel check.
		require.LessOrEqual(t, tree.rowsRead(), float64(2*(planLimit+1)+planLimit+2), page)
	}
}

func TestRows_ReadsNothingForAKindThatAChannelLacks(t *testing.T) {
	t.Parallel()
	s := New(pgtest.NewAs(t, "apiary_search"), time.Minute, time.Minute, nil)
	fixture.New(t.Context(), pgtest.New(t)).Seed(t, 2000)
	c := planCase{filter: nostr.Filter{Kinds: []nostr.Kind{nostr.KindCanvas}, Tags: []nostr.TagCondition{tag('h', "c1")}}}
	tree := s.explain(t, c.plan(t), true)
	require.Zero(t, tree.rowsRead())
}

// A page must not read the earlier or later events of its second.
func TestRows_BoundsRowsScannedWithinSecond(t *testing.T) {
	s := New(pgtest.New(t), time.Minute, time.Minute, nil)
	db := fixture.New(t.Context(), s.pool)
	r := access.Reader{Community: db.Community(t, "open"), Now: fixture.End}
	db.Load(t, r.Community, `
SELECT sha256(n::text::bytea), sha256('author1'), 1, 7, NULL::bigint, '{}'::bytea FROM generate_series(1, 3000) AS n`)
	middle := nostr.ID{0x80}
	p, _ := plan.PagedRows(&nostr.Filter{Until: new(int64(7))}, r, plan.Page{After: middle[:]}, planLimit, 1<<20)
	tree := s.explain(t, p, true)
	require.Equal(t, planLimit+1, int(tree.rowsRead()))
}

func (c *planCase) plan(t *testing.T) plan.Plan {
	t.Helper()
	r := access.Reader{Community: fixture.Seeded, Keys: []nostr.PubKey{fixture.Author(2)}, Now: fixture.End}
	p, ok := plan.Rows(&c.filter, r, planLimit, 1<<20)
	if c.filter.Search != "" {
		p, ok = plan.Hits(&c.filter, r, plan.Page{}, plan.RankWindow, plan.Step{Cost: 500, Segments: 64})
	}
	if c.name == "window" {
		p, ok = plan.PagedRows(&c.filter, r, plan.Page{TopLevel: true}, planLimit, 1<<20)
	}
	require.True(t, ok)
	return p
}

// explain runs EXPLAIN ANALYZE on the generic plan for p. If tuned is false, the default scan and
// join methods are enabled.
func (s *Store) explain(t *testing.T, p plan.Plan, tuned bool) (tree node) {
	t.Helper()
	args := make([]string, len(p.Args))
	for i, a := range p.Args {
		args[i] = literal(t, a)
	}
	require.NoError(t, s.read(t.Context(), func(ctx context.Context, conn *pgx.Conn) error {
		exec := func(sql string) error {
			_, err := conn.Exec(ctx, sql)
			return err
		}
		if err := postgres.IndexPlans().Apply(ctx, conn); err != nil {
			return err
		}
		if !tuned {
			if err := exec("SET enable_seqscan = on; SET enable_bitmapscan = on; SET enable_hashjoin = on; SET " +
				"enable_mergejoin = on; SET enable_memoize = on"); err != nil {
				return err
			}
		}
		if isFullText(&p) { // as runBatch does
			if err := exec("SET enable_bitmapscan = on"); err != nil {
				return err
			}
		}
		if err := exec("PREPARE explained AS " + p.SQL); err != nil {
			return err
		}
		var text []byte
		err := conn.QueryRow(ctx, "EXPLAIN (ANALYZE, BUFFERS, TIMING OFF, COSTS OFF, FORMAT JSON) EXECUTE explained("+
			strings.Join(args, ", ")+")",
			pgx.QueryExecModeSimpleProtocol).Scan(&text)
		if err != nil {
			return err
		}
		if err := exec("DEALLOCATE explained"); err != nil {
			return err
		}
		var out []struct{ Plan node }
		if err := json.Unmarshal(text, &out); err != nil {
			return err
		}
		tree = out[0].Plan
		return nil
	}))
	return tree
}

// literal formats arg as a SQL literal.
func literal(t *testing.T, arg any) string {
	t.Helper()
	list := func(typ string, n int, item func(i int) string) string {
		items := make([]string, n)
		for i := range items {
			items[i] = item(i)
		}
		return "ARRAY[" + strings.Join(items, ", ") + "]::" + typ + "[]"
	}
	bytes := func(b []byte) string { return fmt.Sprintf("'\\x%x'::bytea", b) }
	switch a := arg.(type) {
	case nostr.ID:
		return bytes(a[:])
	case []nostr.ID:
		return list("bytea", len(a), func(i int) string { return bytes(a[i][:]) })
	case []nostr.PubKey:
		return list("bytea", len(a), func(i int) string { return bytes(a[i][:]) })
	case *bool:
		if a == nil {
			return "NULL"
		}
		return strconv.FormatBool(*a)
	case bool:
		return strconv.FormatBool(a)
	case int64, tenant.ID:
		return fmt.Sprintf("'%d'::bigint", a)
	case string:
		return "$$" + a + "$$"
	case []byte:
		return bytes(a)
	case [][]byte:
		if a == nil {
			return "NULL"
		}
		return list("bytea", len(a), func(i int) string { return bytes(a[i]) })
	case []int32:
		if a == nil {
			return "NULL"
		}
		return list("int", len(a), func(i int) string { return strconv.Itoa(int(a[i])) })
	case []int64:
		return list("bigint", len(a), func(i int) string { return strconv.FormatInt(a[i], 10) })
	case []string:
		return list("text", len(a), func(i int) string { return "'" + a[i] + "'" })
	}
	require.Failf(t, "unknown argument", "%T", arg)
	return ""
}

// aliasSuffix matches the numeric suffix that Postgres adds to a repeated alias.
var aliasSuffix = regexp.MustCompile(`_[0-9]+\.`)

// normalize renders the plan without details that vary by Postgres version.
func (n *node) normalize() string {
	var b strings.Builder
	n.render(&b, 0)
	return b.String()
}

func (n *node) render(b *strings.Builder, depth int) {
	b.WriteString(strings.Repeat("  ", depth))
	if n.Parent == "SubPlan" || n.Parent == "InitPlan" {
		b.WriteString(n.Parent + ": ")
	}
	b.WriteString(strings.Replace(n.Type, "Index Only Scan", "Index Scan", 1)) // depends on vacuum
	if n.Relation != "" {
		fmt.Fprintf(b, " on %s", n.Relation)
	}
	if n.Index != "" {
		fmt.Fprintf(b, " using %s", n.Index)
	}
	if len(n.SortKey) > 0 {
		fmt.Fprintf(b, " by %s", aliasSuffix.ReplaceAllString(strings.Join(n.SortKey, ", "), "."))
	}
	b.WriteString("\n")
	var subs []string
	for i := range n.Plans {
		var sub strings.Builder
		n.Plans[i].render(&sub, depth+1)
		subs = append(subs, sub.String())
	}
	// Postgres orders sibling subplans by estimated cost, which is unstable when costs are close.
	for begin := range n.Plans {
		end := begin
		for end < len(n.Plans) && n.Plans[end].Parent == "SubPlan" {
			end++
		}
		slices.Sort(subs[begin:end])
	}
	for _, sub := range slices.Compact(subs) {
		b.WriteString(sub)
	}
}

// rowsRead returns the number of rows scanned in largeTables, including filtered rows.
func (n *node) rowsRead() float64 {
	sum := 0.0
	if slices.Contains(largeTables, n.Relation) {
		sum = (n.Rows + n.Removed) * n.Loops
	}
	for i := range n.Plans {
		sum += n.Plans[i].rowsRead()
	}
	return sum
}

// keyColumns lists, by table, an index column that must never appear in a filter. That would mean
// scanning every row with the same index prefix.
var keyColumns = map[string]string{
	"event_tags": "key", "replies": "root_id", "community_members": "pubkey", "banned_pubkeys": "pubkey",
	"channel_members": "channel_id",
}

// filteredKeys returns the plan's filters on keyColumns.
func (n *node) filteredKeys() []string {
	var list []string
	if column := keyColumns[n.Relation]; column != "" &&
		strings.Contains(n.Filter, column+" ") {
		list = append(list, n.Relation+": "+n.Filter)
	}
	for i := range n.Plans {
		list = append(list, n.Plans[i].filteredKeys()...)
	}
	return list
}

// scanTypes returns the scan types used on the events and their tags.
func (n *node) scanTypes() []string {
	var list []string
	if strings.HasPrefix(n.Relation, "event") {
		list = append(list, n.Type)
	}
	for i := range n.Plans {
		list = append(list, n.Plans[i].scanTypes()...)
	}
	return list
}
