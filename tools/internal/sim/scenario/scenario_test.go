package scenario

import (
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"
)

const minimal = `run_id = "test"
[[ramp]]
users = 1
hold_secs = 1
[population]
humans = 10
`

func parse(t *testing.T, overrides ...string) *Scenario {
	t.Helper()
	s, err := Parse("s.toml", minimal, overrides...)
	require.NoError(t, err)
	return s
}

func TestParse_ReportsLineAndReason(t *testing.T) {
	for _, tc := range [][2]string{
		{"agnets = 1", "7: unknown key population.agnets"},
		{"agents = 'two'", "7: toml:"},
		{"agents = -1", "7: population.agents must be at least 0"},
		{"wide_activity_share = nan", "7: population.wide_activity_share must be at least 0"},
		{"channels_per_member = 11", "7: population.channels_per_member exceeds the 10 channels"},
		{"tiers = [{fraction = 0.6, channels = 1}, {fraction = 0.6, channels = 1}]", "7: population.tiers[1].fraction"},
		{"[shape]\nseed_concurrency = 0", "8: shape.seed_concurrency must be at least 1"},
		{"[shape]\nthread_depth = 101", "8: shape.thread_depth must be at most 100"},
		{"[shape]\ncommunities = 2", "8: shape.communities above 1 requires {i}"},
		{"[human]\npresence_interval_secs = 0.5", "8: human.presence_interval_secs must be at least 1"},
		{"[corpus]\nmode = 'lorem'", "8: corpus.mode must be"},
		{"[corpus]\nseed_span_secs = 900", "8: corpus.seed_span_secs must be at most 840"},
		{"[search.visibility]\ntimeout_secs = 0.5", "8: search.visibility.timeout_secs must be at least"},
		{"[desktop]\nmode = 'new'", "8: desktop.mode must be"},
		{"[[ramp]]\nhold_secs = 1\nusers = 0.5", "9: ramp[1].users must be positive and at least 1"},
		{"[[ramp]]\nhold_secs = 1\nusers = 1\nburst = 'noon'", "10: ramp[1].burst must be"},
		{"[[ramp]]\nhold_secs = 1\nusers = 1\nburst = 'morning'", "10: ramp[1].burst requires"},
		{"[[ramp]]\nhold_secs = 1\nusers = 1\nburst = 'announcement'", "10: ramp[1].burst requires"},
		{"[human]\ndirect_fraction = 0.5", "8: human.direct_fraction requires"},
		{"[[ramp]]\nusers = 2", "7: ramp[1].hold_secs must be at least 1"},
		{"[target]\nws_url = 'localhost'", "8: target.ws_url must be a ws:// or wss:// URL"},
		{"[target]\ncommunity_host_template = '{n}.a'", "8: target.community_host_template must be a hostname"},
		{"[target]\nconnect_addr = 'a:1'\ncommunity_host_template = 'b:1'", "9: target.community_host_template cannot"},
	} {
		_, err := Parse("s.toml", minimal+tc[0])
		require.ErrorContains(t, err, "s.toml:"+tc[1])
	}
	_, err := Parse("s.toml", minimal, "population.humans=-1")
	require.ErrorContains(t, err, "--set population.humans=-1: population.humans must be")
}

func TestParse_OverrideReplacesList(t *testing.T) {
	s := parse(t, "ramp=[{users=2,hold_secs=2,reconnect_all=true}]", "ramp=[{users=3,hold_secs=4}]")
	require.Equal(t, []Step{{Users: 3, Hold: 4}}, s.Ramp)
}

func TestParse_FillsOnlyOmittedKeysFromTheDefaults(t *testing.T) {
	ours := parse(t, "human.typing_per_hour = 7")
	theirs, err := BuzzDefaults.Parse("s.toml", minimal, "human.typing_per_hour = 7")
	require.NoError(t, err)
	require.Equal(t, []float64{10, 7, 1, 7},
		[]float64{ours.Human.Messages, ours.Human.Typing, theirs.Human.Messages, theirs.Human.Typing})
	require.Equal(t, []int{13, 3}, []int{ours.OwnerOf(Member{Index: 13}), theirs.OwnerOf(Member{Index: 13})})
	random := Member{}.Rand("age")
	require.Equal(t, HistoryAge, ours.Corpus.SeededAge(random))
	require.Zero(t, theirs.Corpus.SeededAge(random))
}

func TestCompose_ReachesTheAverageSize(t *testing.T) {
	for _, share := range []string{"0", "0.58", "1"} {
		s := parse(t, "corpus = {mode = 'zipf', avg_bytes = 1500, agent_share = "+share+"}")
		random := Member{}.Rand("text")
		size := 0
		for range 2000 {
			role, _ := s.PickAuthor(nil, random)
			size += len(s.Compose("", role, random))
		}
		require.InEpsilon(t, 1500, size/2000, 0.06, share)
	}
}

func TestCreator_StaysWithinTheLimitOfOneMember(t *testing.T) {
	s := parse(t, "shape.communities = 2", `target.community_host_template = "{i}.localhost"`)
	require.Equal(t, s.Key(Owner, 1).Hex(), s.Creator(1, 0).Hex())
	require.NotEqual(t, s.Creator(0, 0).Hex(), s.Creator(0, 500).Hex())
	require.NotEqual(t, s.Creator(1, 0).Hex(), s.Creator(0, 500).Hex())
}

func TestParse_AcceptsBundledScenarios(t *testing.T) {
	paths, _ := filepath.Glob("../../../loadgen/scenarios/*.toml")
	require.NotEmpty(t, paths)
	for _, path := range paths {
		text, err := os.ReadFile(path)
		require.NoError(t, err)
		s, err := Parse(path, string(text))
		require.NoError(t, err)
		require.NoError(t, s.CheckLoopback())
	}
}

func TestBundledScenarios_ShareOneCompany(t *testing.T) {
	dataSet := func(name, humans string) string {
		text, err := os.ReadFile("../../../loadgen/scenarios/" + name + ".toml")
		require.NoError(t, err)
		s, err := Parse(name, string(text), "population.humans="+humans, "ramp=[{users=1, hold_secs=1}]")
		require.NoError(t, err)
		return s.DataSet()
	}
	require.Equal(t, dataSet("online", "10"), dataSet("announcement", "10"))
	require.Equal(t, dataSet("online", "10"), dataSet("morning", "10"))
	require.NotEqual(t, dataSet("online", "10"), dataSet("online", "11"))
}

func TestReference_ListsEverySetting(t *testing.T) {
	page, err := os.ReadFile("../../../../services/docs/how-to/load-test.md")
	require.NoError(t, err)
	for table := range reflect.TypeFor[Scenario]().Fields() {
		if table.Type.Kind() == reflect.Slice {
			table.Type = table.Type.Elem()
		}
		if table.Type.Kind() != reflect.Struct {
			continue
		}
		for field := range table.Type.Fields() {
			if key := field.Tag.Get("toml"); key != "-" {
				require.Contains(t, string(page), "`"+table.Tag.Get("toml")+"."+key+"`")
			}
		}
	}
}

func TestClientsPerChannel_KeepsTheAudienceConstant(t *testing.T) {
	for _, humans := range []string{"200", "2000"} {
		s := parse(t, "population = {humans = "+humans+", agents = 0}", "shape.clients_per_channel = 8")
		for _, roster := range s.Rosters()[0] {
			require.Len(t, roster, 8*s.Population.Channels)
		}
	}
}

func TestCheckLoopback(t *testing.T) {
	for target, allowed := range map[string]bool{
		`ws_url = "ws://[::1]:1"`:     true,
		`ws_url = "ws://a.localhost"`: true,
		`community_host_template = "a.invalid", connect_addr = "127.0.0.2:1"`: true,
		`ws_url = "ws://192.0.2.1"`:                                             false,
		`ws_url = "ws://localhost.invalid"`:                                     false,
		`ws_url = "ws://localhost@a.invalid"`:                                   false,
		`http_url = "http://a.invalid", operator_url = "http://localhost"`:      false,
		`operator_url = "http://a.invalid"`:                                     false,
		`metrics.gateway = "http://a.invalid/metrics"`:                          false,
		`community_host_template = "a.invalid"`:                                 false,
		`community_host_template = "a.localhost", connect_addr = "192.0.2.1:1"`: false,
		`ws_url = "ws://a.invalid", connect_addr = "127.0.0.1:1"`:               false, // no template
	} {
		require.Equal(t, allowed, parse(t, "target = {"+target+"}").CheckLoopback() == nil, target)
	}
}

func TestScenario_DerivesIdentitiesFromRunID(t *testing.T) {
	identities := func(overrides ...string) []string {
		s := parse(t, append(overrides, `target.community_host_template = "{run}-{i}.localhost"`)...)
		return []string{s.Key(Human, 1).Hex(), s.Key(Agent, 1).Hex(), s.ChannelID(0, 1), s.Host(1)}
	}
	require.Equal(t, identities(), identities("population.humans = 99"))
	require.NotEqual(t, identities()[0], identities()[1])
	for _, other := range identities(`run_id = "other"`) {
		require.NotContains(t, identities(), other)
	}
	require.Equal(t, parse(t).Workload(), parse(t, `run_id = "other"`).Workload())
	require.NotEqual(t, parse(t).Workload(), parse(t, "population.humans = 99").Workload())
}

func TestAdded_AssignsChannels(t *testing.T) {
	s := parse(t, "shape.wide_channels = 2",
		"population = {humans = 2000, agents = 50, wide_member_fraction = 0.3, tiers = [{fraction = 0.1, channels = 5}]}")
	wide, tiered := 0, 0
	for _, m := range s.Added(0) {
		own := m.Channels[m.Wide:]
		require.Equal(t, []int{2 + m.Index%8, 2 + (m.Index+1)%8}, own[:2])
		if m.Role == Agent {
			require.Len(t, m.Channels, 3)
		}
		if m.Wide > 0 {
			require.Equal(t, []int{0, 1}, m.Channels[:m.Wide])
			wide++
		}
		if len(own) == 5 {
			tiered++
		}
	}
	require.InDelta(t, 600, wide, 60)
	require.InDelta(t, 200, tiered, 40)
}

func TestShard_SelectsByIndex(t *testing.T) {
	var shard Shard
	for _, invalid := range []string{"", "1", "3/3", "-1/3", "0/0", "a/b"} {
		require.Error(t, shard.UnmarshalText([]byte(invalid)), invalid)
	}
	require.NoError(t, shard.UnmarshalText([]byte("1/3")))
	var indexes []int
	for _, m := range parse(t, "ramp = [{users = 1, hold_secs = 1}, {users = 2, hold_secs = 1}]").Added(1) {
		if shard.Runs(m) {
			indexes = append(indexes, m.Index)
		}
	}
	require.Equal(t, []int{10, 13, 16, 19}, indexes)
}

func TestMembers_LeavesPeopleOfEveryChannelOffline(t *testing.T) {
	whole := parse(t, "population = {humans = 900, agents = 0}", "shape.clients_per_channel = 30")
	third := parse(t, "population = {humans = 300, members = 900, agents = 0}", "shape.clients_per_channel = 30")
	require.Equal(t, whole.DataSet(), third.DataSet())
	require.Equal(t, whole.Humans(), third.Humans())
	require.NotEqual(t, whole.Workload(), third.Workload())

	online := third.Added(0)
	require.Len(t, online, 300)
	require.Zero(t, online[0].Index, "the author of an announcement")
	readers := map[int]int{}
	for _, m := range online {
		for _, channel := range m.Channels {
			readers[channel]++
		}
	}
	for channel, roster := range third.Rosters()[0] {
		require.Len(t, roster, 90)
		require.InDelta(t, 30, readers[channel], 15)
	}
}
