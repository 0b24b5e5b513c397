package prose

import (
	"math/rand/v2"
	"slices"
	"strings"
)

// The words that [Writer.Work] favors, and that people search for.
var (
	topics = commonWords[slices.Index(commonWords, "network"):]
	// Hot words are in most long messages, and Medium words in about half of them.
	Hot    = topics[:25]
	Medium = topics[25:]
	// Pairs start a quarter of the messages.
	Pairs = []string{
		"pull request", "release notes", "memory limit", "failed upgrade", "slow query", "staging cluster",
		"expired certificate", "incident report",
	}
	// Absent words are in no text.
	Absent = []string{"xqzvw", "zzyqx", "qwxjv", "vxzqj"}
)

// entities are the links, paths and identifiers in messages, each with a query that finds it.
var entities = [][2]string{
	{"https://git.example/shop/checkout/pull/4182", "checkout"},
	{"https://status.example/incidents/7301", "status.example"},
	{"https://wiki.example/runbooks/failover", "failover"},
	{"[handler.go](internal/orders/handler.go)", "handler.go"},
	{"[values.yaml](charts/shop/values.yaml)", "values.yaml"},
	{"db-3.eu.internal.example", "db-3.eu.internal.example"},
	{"OPS-2741", "OPS-2741"},
	{"SHOP-918", "SHOP-918"},
	{"max_open_connections", "max_open_connections"},
	{"retry_after_seconds", "retry_after_seconds"},
	{"parseInvoiceTotal", "parseInvoiceTotal"},
	{"OrderRepository", "OrderRepository"},
}

// EntityQuery returns a query for one of the links, paths and identifiers that [Writer.Work] uses.
func EntityQuery(random *rand.Rand) string { return entities[random.IntN(len(entities))][1] }

// Work returns a message about technical work, which ends with the first word that reaches size bytes. The shares of
// its hot words, medium words and entities are those of the corpus in Buzz's load generator.
func (w Writer) Work(size int) string {
	var b strings.Builder
	if w.IntN(4) == 0 {
		b.WriteString(Pairs[w.IntN(len(Pairs))] + " ")
	}
	for b.Len() <= size {
		switch n := w.IntN(1000); {
		case n < 180:
			b.WriteString(w.early(Hot))
		case n < 400:
			b.WriteString(w.early(Medium))
		case n < 465:
			b.WriteString(entities[w.IntN(len(entities))][0])
		default:
			b.WriteString(w.Word())
		}
		if w.IntN(22) == 0 {
			b.WriteByte('.')
		}
		b.WriteByte(' ')
	}
	return strings.TrimSpace(b.String())
}

// early picks a word, and prefers the first ones.
func (w Writer) early(words []string) string {
	x := w.Float64()
	return words[int(x*x*float64(len(words)))]
}
