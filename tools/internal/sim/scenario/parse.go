package scenario

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/pelletier/go-toml/v2"
	"github.com/pelletier/go-toml/v2/unstable"
)

var runIDPattern = regexp.MustCompile(`^[a-z0-9][a-z0-9-]{0,39}$`)

// Parse is [Defaults.Parse] with Apiary's defaults.
func Parse(name, text string, overrides ...string) (*Scenario, error) {
	return ApiaryDefaults.Parse(name, text, overrides...)
}

// Parse decodes and validates a TOML scenario. Each override is a TOML assignment, such as
// "population.humans=5". Errors start with name and the line number.
func (d Defaults) Parse(name, text string, overrides ...string) (*Scenario, error) {
	s := d.scenario()
	p := parser{name: name, positions: map[string]string{}}
	p.decode(s, text, func(line int) string { return fmt.Sprintf("%s:%d", name, line) })
	for _, override := range overrides {
		p.decode(s, override, func(int) string { return "--set " + override })
	}
	if len(p.errs) == 0 {
		t := &s.Target
		t.HTTPURL = cmp.Or(t.HTTPURL, "http"+strings.TrimPrefix(t.WSURL, "ws"))
		t.OperatorURL = cmp.Or(t.OperatorURL, t.HTTPURL)
		p.checkRanges("", reflect.ValueOf(*s), "")
		p.checkTarget(s)
		s.addChannels()
		p.checkSchedule(s)
		p.checkSearch(s)
	}
	if len(p.errs) > 0 {
		return nil, errors.Join(p.errs...)
	}
	return s, nil
}

type parser struct {
	name      string
	positions map[string]string // by key, such as "ramp[1].users"
	errs      []error
}

func (p *parser) decode(s *Scenario, text string, position func(line int) string) {
	err := toml.NewDecoder(strings.NewReader(text)).DisallowUnknownFields().Decode(s)
	if unknown, ok := errors.AsType[*toml.StrictMissingError](err); ok {
		for _, e := range unknown.Errors {
			line, _ := e.Position()
			p.errs = append(p.errs, fmt.Errorf("%s: unknown key %s", position(line), strings.Join(e.Key(), ".")))
		}
	} else if invalid, ok := errors.AsType[*toml.DecodeError](err); ok {
		line, _ := invalid.Position()
		p.errs = append(p.errs, fmt.Errorf("%s: %w", position(line), err))
	} else if err != nil {
		p.errs = append(p.errs, fmt.Errorf("%s: %w", p.name, err))
	}

	// The decoder does not expose the positions of valid keys.
	var doc unstable.Parser
	table := ""
	elements := map[string]int{}
	for doc.Reset([]byte(text)); doc.NextExpression(); {
		var parts []string
		expr := doc.Expression()
		line := 0
		for it := expr.Key(); it.Next(); {
			parts = append(parts, string(it.Node().Data))
			line = doc.Shape(it.Node().Raw).Start.Line
		}
		key := strings.Join(parts, ".")
		switch expr.Kind {
		case unstable.ArrayTable:
			elements[key]++
			key = fmt.Sprintf("%s[%d]", key, elements[key]-1)
			table = key + "."
		case unstable.Table:
			table = key + "."
		default:
			key = table + key
		}
		p.positions[key] = position(line)
	}
}

// require records an error unless ok. A key that has no line of its own gets its parent's.
func (p *parser) require(ok bool, key, format string, args ...any) {
	if ok {
		return
	}
	nearest := key
	for nearest != "" && p.positions[nearest] == "" {
		nearest = nearest[:max(0, strings.LastIndexAny(nearest, ".["))]
	}
	position := cmp.Or(p.positions[nearest], p.name)
	p.errs = append(p.errs, fmt.Errorf("%s: %s %s", position, key, fmt.Sprintf(format, args...)))
}

func (p *parser) checkRanges(key string, v reflect.Value, tag reflect.StructTag) {
	switch v.Kind() {
	case reflect.Struct:
		for field, value := range v.Fields() {
			p.checkRanges(strings.TrimPrefix(key+"."+field.Tag.Get("toml"), "."), value, field.Tag)
		}
	case reflect.Slice:
		for i := range v.Len() {
			p.checkRanges(fmt.Sprintf("%s[%d]", key, i), v.Index(i), tag)
		}
	case reflect.Pointer:
		p.checkRanges(key, v.Elem(), tag)
	case reflect.Int, reflect.Float64:
		n := v.Convert(reflect.TypeFor[float64]()).Float()
		low, _ := strconv.ParseFloat(cmp.Or(tag.Get("min"), "0"), 64)
		high, _ := strconv.ParseFloat(cmp.Or(tag.Get("max"), "1e9"), 64)
		p.require(n >= low, key, "must be at least %g", low)
		p.require(n <= high, key, "must be at most %.0f", high)
	default:
	}
}

func (p *parser) checkURL(key, value, scheme string) {
	u, err := url.Parse(value)
	p.require(err == nil && u.Hostname() != "" && (u.Scheme == scheme || u.Scheme == scheme+"s"),
		key, "must be a %s:// or %[1]ss:// URL", scheme)
}

func (p *parser) checkTarget(s *Scenario) {
	const template = "target.community_host_template"
	t := s.Target
	p.require(runIDPattern.MatchString(s.RunID), "run_id", "must be 1 to 40 lowercase letters, digits or hyphens")
	p.checkURL("target.ws_url", t.WSURL, "ws")
	p.checkURL("target.http_url", t.HTTPURL, "http")
	p.checkURL("target.operator_url", t.OperatorURL, "http")
	for name, endpoint := range t.Metrics {
		p.checkURL("target.metrics."+name, endpoint, "http")
	}
	p.require(s.Shape.Communities <= 1 || strings.Contains(t.HostTemplate, "{i}"),
		"shape.communities", "above 1 requires {i} in %s", template)
	u, err := url.Parse("//" + s.Host(0))
	p.require(err == nil && u.Host == s.Host(0), template, "must be a hostname; its placeholders are {run} and {i}")
	if t.ConnectAddr != "" {
		_, _, err := net.SplitHostPort(t.ConnectAddr)
		p.require(err == nil, "target.connect_addr", "must be host:port")
		p.require(!strings.Contains(t.HostTemplate, ":"), template, "cannot have a port if target.connect_addr is set")
	}
}

func (p *parser) checkSchedule(s *Scenario) {
	const tooMany = "exceeds the %d channels per community that are not wide"
	pop := s.Population
	regular := max(0, s.Shape.Channels-s.Shape.WideChannels)
	p.require(pop.Channels <= regular, "population.channels_per_member", tooMany, regular)
	total := 0.0
	for i, tier := range pop.Tiers {
		key := fmt.Sprintf("population.tiers[%d]", i)
		total += tier.Fraction
		p.require(total <= 1+1e-9, key+".fraction", "brings the sum of the fractions above 1")
		p.require(tier.Channels <= regular, key+".channels", tooMany, regular)
	}
	p.require(pop.WideFraction == 0 || s.Shape.WideChannels > 0,
		"population.wide_member_fraction", "requires shape.wide_channels")
	p.require(pop.Humans+pop.Agents+s.HotThread.Authors > 0, "population", "needs humans, agents or hot_thread.authors")
	p.require(slices.Contains([]string{ModeCurrent, ModeLegacy, ModeRecorded}, s.Desktop.Mode),
		"desktop.mode", "must be %q, %q or %q", ModeCurrent, ModeLegacy, ModeRecorded)
	p.require(s.Web.Fraction+s.Desktop.Fraction <= 1+1e-9, "web.fraction", "and desktop.fraction add up to more than 1")
	p.require(s.Desktop.Renewal == 0 || s.Desktop.Renewal >= 1, "desktop.renewal_secs", "must be 0 or at least 1")
	p.require(s.Human.MeanSession == 0 || s.Human.MeanSession >= 1, "human.mean_session_secs", "must be 0 or at least 1")
	for key, interval := range map[string]Seconds{
		"query_interval_secs": s.Agent.Poll, "presence_interval_secs": s.Agent.Presence,
		"turn.frame_secs": s.Agent.Turn.Frame, "turn.typing_secs": s.Agent.Turn.Typing,
	} {
		p.require(interval == 0 || interval >= 0.001, "agent."+key, "must be 0 or at least 0.001")
	}
	p.require(s.NoisyTenant.Multiplier == 1 || s.Shape.Communities > 1,
		"noisy_tenant.multiplier", "requires at least two communities")
	p.require(s.Human.DirectFraction == 0 || s.Human.Conversations > 0 && s.Web.Fraction == 1,
		"human.direct_fraction", "requires human.conversations_per_hour, and a web.fraction of 1")
	p.require(len(s.Ramp) > 0, "ramp", "needs at least one step")
	previous := 0.0
	for i, step := range s.Ramp {
		p.require(step.Users > 0 && step.Users >= previous, fmt.Sprintf("ramp[%d].users", i),
			"must be positive and at least %g, because steps only add clients", previous)
		previous = step.Users
		p.checkBurst(s, fmt.Sprintf("ramp[%d].burst", i), step.Burst)
	}
}

func (p *parser) checkSearch(s *Scenario) {
	p.require(s.Corpus.Mode == CorpusLegacy || s.Corpus.Mode == CorpusZipf,
		"corpus.mode", "must be %q or %q", CorpusLegacy, CorpusZipf)
	p.require(s.Search.Rate == 0 || s.Search.Weights != SearchWeights{}, "search.weights", "needs a positive weight")
	p.require(s.Corpus.BulkDays == 0 || s.Shape.MonthMessages == 0,
		"corpus.bulk_seed_span_days", "cannot be combined with shape.month_messages_per_human")
	probe := s.Search.Visibility
	p.require(probe.Timeout >= probe.Poll, "search.visibility.timeout_secs", "must be at least poll_interval_secs")
	p.require(probe.Rate == 0 || s.Population.Humans > 0,
		"search.visibility.probes_per_minute", "requires population.humans")
}

func (p *parser) checkBurst(s *Scenario, key, burst string) {
	pop := s.Population
	switch burst {
	case "":
	case Announcement:
		p.require(pop.WideFraction == 1 && pop.WideShare != nil && pop.Timed == 1, key,
			"requires population.wide_activity_share, and a wide_member_fraction and timed_fraction of 1")
	case Morning:
		p.require(s.Web.Fraction == 1 && pop.Agents+s.HotThread.Authors == 0, key, "requires that all clients are web apps")
	default:
		p.require(false, key, "must be %q or %q", Announcement, Morning)
	}
}
