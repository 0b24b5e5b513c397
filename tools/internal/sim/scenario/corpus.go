package scenario

import (
	"math"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/apiary-relay/apiary/tools/internal/sim/prose"
)

// Values of Corpus.Mode.
const (
	CorpusLegacy = "legacy"
	CorpusZipf   = "zipf"
)

// HistoryAge backdates seeded messages, so that reconnecting clients do not replay them as recent activity. Relays
// accept up to 15 minutes.
const HistoryAge = 14 * time.Minute

// Corpus describes the text and the age of messages.
type Corpus struct {
	Mode       string   `toml:"mode"`
	SeedSpan   *Seconds `toml:"seed_span_secs" max:"840"`
	BulkDays   int      `toml:"bulk_seed_span_days" max:"7300"`
	AgentShare float64  `toml:"agent_share" max:"1"`
	MeanBytes  int      `toml:"avg_bytes" max:"20000"`
}

// Search describes the mix of searches that each human makes.
type Search struct {
	Rate       float64       `toml:"queries_per_hour" max:"3600000"`
	WideScope  int           `toml:"wide_scope_min_channels"`
	Weights    SearchWeights `toml:"weights"`
	Visibility Visibility    `toml:"visibility"`
}

// SearchWeights holds the relative frequency of each shape of search.
type SearchWeights struct {
	SingleWord float64 `toml:"single_word"`
	MultiWord  float64 `toml:"multi_word"`
	InChannel  float64 `toml:"in_channel"`
	ByAuthor   float64 `toml:"by_author"`
	Newest     float64 `toml:"newest"`
	Entity     float64 `toml:"entity"`
	ZeroHit    float64 `toml:"zero_hit"`
	WideScope  float64 `toml:"wide_scope"`
	Page2      float64 `toml:"page2"`
	Socket     float64 `toml:"ws_req"`
	FilterOnly float64 `toml:"filter_only"`
}

// Visibility describes the probe that measures how long search takes to reflect a change.
type Visibility struct {
	Rate       float64 `toml:"probes_per_minute" max:"60000"`
	Poll       Seconds `toml:"poll_interval_secs" min:"0.1"`
	Timeout    Seconds `toml:"timeout_secs"`
	CheckEdits bool    `toml:"check_edits"`
}

// SeededAge returns the age of a seeded message.
func (c Corpus) SeededAge(random *rand.Rand) time.Duration {
	if c.SeedSpan == nil {
		return HistoryAge
	}
	return (*c.SeedSpan * Seconds(random.Float64())).Duration()
}

// size returns the length of a message in bytes. The ranges are those of Buzz's load generator.
func (c Corpus) size(role Role, random *rand.Rand) int {
	const longestHumanMean = 200
	mean := float64(c.MeanBytes)
	human := min(mean, longestHumanMean)
	spread := 0.4
	switch {
	case mean == 0 && role == Agent:
		mean = 2060
	case mean == 0:
		mean = 136
		spread = 0.5
	case c.AgentShare == 0:
	case role == Agent:
		mean = min(40_000, (mean-(1-c.AgentShare)*human)/c.AgentShare) // relays limit the content
	default:
		mean = human
		spread = 0.5
	}
	return int(mean * (1 + spread*(2*random.Float64()-1)))
}

// Compose returns the text of a message by someone with the given role, which starts with prefix.
func (s *Scenario) Compose(prefix string, role Role, random *rand.Rand) string {
	if s.Corpus.Mode == CorpusLegacy {
		return s.Text(prefix)
	}
	return prefix + " " + prose.NewWriter(random).Work(s.Corpus.size(role, random))
}

// PickAuthor returns the role in whose style a seeded message is written, and a member who writes it. That is one
// with the role if the roster has any, and nil if it is empty.
func (s *Scenario) PickAuthor(roster []*Member, random *rand.Rand) (Role, *Member) {
	role := Human
	if random.Float64() < s.Corpus.AgentShare {
		role = Agent
	}
	var author *Member
	seen := 0
	for _, m := range roster {
		if m.Role == role || s.Corpus.Mode == CorpusLegacy {
			seen++
			if random.IntN(seen) == 0 {
				author = m
			}
		}
	}
	if author == nil && len(roster) > 0 {
		author = roster[random.IntN(len(roster))]
	}
	return role, author
}

// SearchWords are what humans search for. [Scenario.Text] puts the first three in about 75%, 5% and 0.2% of the
// messages. The others find English text, such as an imported history.
var SearchWords = []string{"word1", "word10", "wordzz", "release", "timeout", "release notes"}

// Text pads prefix with words to the scenario's message size.
func (s *Scenario) Text(prefix string) string {
	text := []byte(prefix)
	for len(text) < s.Shape.MessageBytes {
		// A skewed vocabulary gives the search index both common and rare terms.
		word := int64(math.Pow(50_000, rand.Float64())) //nolint:gosec // filler text
		text = strconv.AppendInt(append(text, " word"...), word, 36)
	}
	return string(text[:max(len(prefix), s.Shape.MessageBytes)])
}
