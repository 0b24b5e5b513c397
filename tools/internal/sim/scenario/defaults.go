package scenario

// Defaults names a set of values for the keys that a scenario omits.
type Defaults string

// The sets of defaults.
const (
	ApiaryDefaults Defaults = "apiary"
	// BuzzDefaults are those of Buzz's load generator, as of its commit ba5a0716.
	BuzzDefaults Defaults = "buzz"
)

func (d Defaults) scenario() *Scenario {
	s := &Scenario{
		Defaults:   d,
		Target:     Target{WSURL: "ws://localhost:3000", OperatorKeyEnv: "LOADGEN_OPERATOR_KEY", ConnectTimeout: 10},
		Shape:      Shape{Communities: 1, Channels: 10, MessageBytes: 200, SeedConcurrency: 8},
		Population: Population{Channels: 3, ConnectRate: 20, Timed: 1},
		Human:      HumanRates{Messages: 10, Typing: 30, Reactions: 5, ReplyFraction: 0.2, Presence: 60, HistoryLimit: 50},
		Agent: AgentRates{
			Poll: 10, Messages: 30, Frames: 600, Turn: Turn{Mean: 60, Frame: 1, FrameBytes: 1024, Typing: 3, Reads: 2},
		},
		Desktop:   Desktop{Mode: ModeCurrent, Windows: 1, Threads: 1, Tick: 60, Backstop: 600, PresencePolls: true},
		Web:       Web{Known: 1},
		HotThread: HotThread{Replies: 120, Fetches: 120},
		Corpus:    Corpus{Mode: CorpusLegacy, AgentShare: 0.7},
		Search: Search{
			WideScope: 100,
			Weights: SearchWeights{
				SingleWord: 0.2, MultiWord: 0.2, InChannel: 0.14, ByAuthor: 0.09, Newest: 0.09, Entity: 0.07, ZeroHit: 0.05,
				WideScope: 0.05, Page2: 0.04, Socket: 0.04, FilterOnly: 0.03,
			},
			Visibility: Visibility{Poll: 1, Timeout: 120, CheckEdits: true},
		},
		NoisyTenant: NoisyTenant{Multiplier: 1},
		Abort:       Abort{MaxP99: 2000, MaxVisibilityP95: 120_000, MaxLag: 100, MaxErrorRate: 0.01, DeliveryTimeout: 10},
	}
	if d == BuzzDefaults {
		s.useBuzzDefaults()
	}
	return s
}

func (s *Scenario) useBuzzDefaults() {
	s.Shape.MessageBytes = 84 // a time and a key
	s.Shape.SeedConcurrency = 32
	s.Population.ConnectRate = 200
	s.Population.RatePerShard = true
	s.Human.Messages = 1
	s.Human.Typing = 10
	s.Human.Reactions = 0.5
	s.Human.ReplyFraction = 0.3
	s.Agent.Poll = 5
	s.Agent.Messages = 60
	s.Agent.Frames = 60
	s.Agent.SharedOwners = true
	s.Desktop.Windows = 3
	s.Desktop.Backstop = 900
	s.Desktop.PresencePolls = false
	s.HotThread = HotThread{}
	s.Corpus.SeedSpan = new(Seconds(0))
	s.Abort.MaxP99 = 5000
	s.Abort.MaxErrorRate = 0.05
}
