package scenario

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"uuid"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/text/uuids"
)

// Role is a type of identity. Each role has its own index range.
type Role string

// Roles. An owner seeds channels, and is not a simulated client. Owner i owns community i.
const (
	Human     Role = "human"
	Agent     Role = "agent"
	HotAuthor Role = "hot-author"
	Owner     Role = "owner"
)

// Values of the t tags by which clients find seeded thread roots.
const (
	ThreadTag    = "loadgen-thread"
	HotThreadTag = "loadgen-hot-thread"
)

// Member is one simulated client.
type Member struct {
	Role             Role
	Index, Community int
	// At most one of Desktop and Web is set.
	Desktop, Web bool
	// Preloaded is set if the client starts as if it had been running for a long time.
	Preloaded bool
	// Lazy is set if the client reads its socket in batches, so that its deliveries are checked but not timed.
	Lazy bool
	// Channels holds channel indexes. The first Wide of them are wide channels.
	Channels []int
	Wide     int
}

func (s *Scenario) derive(parts ...any) [32]byte {
	return sha256.Sum256(fmt.Appendln(nil, "apiary-loadgen", s.RunID, parts))
}

// Key returns an identity's key. Anyone who knows the run ID can compute it.
func (s *Scenario) Key(role Role, index int) *nostr.SecretKey {
	secret := s.derive("key", role, index)
	key, err := nostr.ParseSecretKey(hex.EncodeToString(secret[:]))
	if err != nil {
		panic(err) // a hash is out of range with probability 2^-128
	}
	return key
}

// UUID returns an ID that depends only on the run ID and parts.
func (s *Scenario) UUID(parts ...any) string {
	name := s.derive(parts...)
	return uuids.NewV5(uuid.Nil(), name[:]).String()
}

// ChannelID returns a channel's ID, which is unique across communities.
func (s *Scenario) ChannelID(community, channel int) string {
	return s.UUID("channel", community, channel)
}

// Creator returns the key that creates a channel and the roots of its seeded threads, by which clients find those.
// That is the community's owner for the first channels. A relay limits the channels of one creator.
func (s *Scenario) Creator(community, channel int) *nostr.SecretKey {
	const channelsPerCreator = 400
	return s.Key(Owner, community+channel/channelsPerCreator*s.Shape.Communities)
}

// OwnerOf returns the index of the human who owns an agent. That human need not be running.
func (s *Scenario) OwnerOf(agent Member) int {
	if s.Agent.SharedOwners {
		return agent.Index % max(1, s.Population.Humans)
	}
	return agent.Index
}

// Rand returns a random sequence for one purpose. It does not depend on the run ID, so runs with
// the same settings have the same memberships and schedules.
func (m Member) Rand(purpose string) *rand.Rand {
	seed := sha256.Sum256(fmt.Appendln(nil, m.Role, m.Index, purpose))
	return rand.New(rand.NewChaCha8(seed)) //nolint:gosec // must be reproducible
}

func (s *Scenario) member(role Role, index int) Member {
	m := Member{Role: role, Index: index}
	if role == HotAuthor {
		m.Channels = []int{0}
		return m
	}
	m.Community = index % s.Shape.Communities
	count := s.Population.Channels
	wide := s.Shape.WideChannels
	if role == Human {
		random := m.Rand("membership")
		app := random.Float64()
		m.Desktop = app < s.Desktop.Fraction
		m.Web = !m.Desktop && app < s.Desktop.Fraction+s.Web.Fraction
		m.Preloaded = s.Population.Preloaded
		m.Lazy = m.Rand("timed").Float64() >= s.Population.Timed
		if random.Float64() < s.Population.WideFraction {
			m.Wide = wide
		}
		draw := random.Float64()
		for _, tier := range s.Population.Tiers {
			draw -= tier.Fraction
			if draw < 0 {
				count = tier.Channels
				break
			}
		}
	}
	for i := range m.Wide {
		m.Channels = append(m.Channels, i)
	}
	first := index / s.Shape.Communities / max(1, s.Shape.ClientsPerChannel)
	for i := range count {
		m.Channels = append(m.Channels, wide+(first+i)%(s.Shape.Channels-wide))
	}
	return m
}

// mostClients returns the number of clients of the largest role at the last ramp step, with the offline humans.
func (s *Scenario) mostClients() int {
	if len(s.Ramp) == 0 {
		return 0
	}
	return max(s.Population.Members, s.finalCount(max(s.Population.Humans, s.Population.Agents)))
}

// scale returns how many clients n become at a step's multiplier.
func scale(n int, users float64) int { return int(math.Ceil(float64(n)*users - 1e-9)) }

// finalCount returns how many clients n become at the last ramp step.
func (s *Scenario) finalCount(n int) int { return scale(n, s.Ramp[len(s.Ramp)-1].Users) }

// splitHumans returns the indexes of the humans who come online, and of those who never do, in ascending order.
// Neighbors share their channels, so the offline humans are drawn from the whole company. The first human of each
// community, who posts its announcement, comes online.
func (s *Scenario) splitHumans() (online, offline []int) {
	count := s.finalCount(s.Population.Humans)
	all := make([]int, max(count, s.Population.Members))
	for i := range all {
		all[i] = i
	}
	others := all[min(s.Shape.Communities, len(all)):]
	Member{}.Rand("online").Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	slices.Sort(all[:count])
	slices.Sort(all[count:])
	return all[:count], all[count:]
}

// offlineHumans returns the humans who have channels and a history, but never connect.
func (s *Scenario) offlineHumans() (humans []Member) {
	_, offline := s.splitHumans()
	for _, index := range offline {
		humans = append(humans, s.member(Human, index))
	}
	return humans
}

// everybody returns the members at the last ramp step, and the offline humans.
func (s *Scenario) everybody() (members []Member) {
	for step := range s.Ramp {
		members = append(members, s.Added(step)...)
	}
	return append(members, s.offlineHumans()...)
}

// addChannels applies Shape.ClientsPerChannel. With a fixed number of channels, twice the clients would
// send twice the messages to twice the audience, which no growing company does.
func (s *Scenario) addChannels() {
	if clients := s.Shape.ClientsPerChannel * s.Shape.Communities; clients > 0 {
		s.Shape.Channels = max(s.Shape.Channels, s.Shape.WideChannels+(s.mostClients()+clients-1)/clients)
	}
}

// Visitor returns the nth user of the desktop app who is not part of the ramp. A visitor is a member of no
// channel, so the channels must be open.
func (s *Scenario) Visitor(n int) Member {
	m := s.member(Human, s.mostClients()+n)
	m.Desktop = true
	m.Web = false
	m.Preloaded = false
	return m
}

// Partner returns the index of the human with whom m has a conversation. The humans of a community form pairs.
func (s *Scenario) Partner(m Member) int {
	return (m.Index/s.Shape.Communities^1)*s.Shape.Communities + m.Community
}

// Added returns the members that a ramp step adds across all shards, in start order.
func (s *Scenario) Added(step int) []Member {
	previous := 0.0
	if step > 0 {
		previous = s.Ramp[step-1].Users
	}
	base := map[Role]int{Human: s.Population.Humans, Agent: s.Population.Agents, HotAuthor: s.HotThread.Authors}
	online, _ := s.splitHumans()
	var members []Member
	for role, n := range base {
		for i := scale(n, previous); i < scale(n, s.Ramp[step].Users); i++ {
			index := i
			if role == Human {
				index = online[i]
			}
			members = append(members, s.member(role, index))
		}
	}
	// Interleave the roles in proportion to their sizes.
	slices.SortFunc(members, func(a, b Member) int {
		return cmp.Or(cmp.Compare(a.Index*base[b.Role], b.Index*base[a.Role]), cmp.Compare(a.Role, b.Role))
	})
	return members
}

// Humans returns all humans, including those who stay offline, in the order of their indexes.
func (s *Scenario) Humans() []Member {
	humans := slices.DeleteFunc(s.everybody(), func(m Member) bool { return m.Role != Human })
	slices.SortFunc(humans, func(a, b Member) int { return cmp.Compare(a.Index, b.Index) })
	return humans
}

// PickChannel returns the position in m.Channels of the channel in which m does something next.
func (s *Scenario) PickChannel(m Member, random *rand.Rand) int {
	switch share := s.Population.WideShare; {
	case share == nil || m.Wide == 0:
		return random.IntN(len(m.Channels))
	case random.Float64() < *share:
		return random.IntN(m.Wide)
	default:
		return m.Wide + random.IntN(len(m.Channels)-m.Wide)
	}
}

// PickHuman returns the index of a human in a channel's roster, which must have one.
func PickHuman(roster []*Member, random *rand.Rand) int {
	for {
		if m := roster[random.IntN(len(roster))]; m.Role == Human {
			return m.Index
		}
	}
}

// IsPrivate reports whether a channel is private. Shape.PrivateFraction is spread evenly, and spares the wide channels.
func (s *Scenario) IsPrivate(channel int) bool {
	before := func(n int) int { return int(float64(max(n-s.Shape.WideChannels, 0)) * s.Shape.PrivateFraction) }
	return s.Shape.PrivateChannels || before(channel+1) > before(channel)
}

// Rosters returns all members, including those who stay offline, indexed by community and channel.
func (s *Scenario) Rosters() [][][]*Member {
	rosters := make([][][]*Member, s.Shape.Communities)
	for c := range rosters {
		rosters[c] = make([][]*Member, s.Shape.Channels)
	}
	for _, m := range s.everybody() {
		for _, channel := range m.Channels {
			rosters[m.Community][channel] = append(rosters[m.Community][channel], &m)
		}
	}
	return rosters
}

// Shard selects the clients that one of Count processes runs.
type Shard struct{ Index, Count int }

// Runs reports whether m belongs to the shard.
func (s Shard) Runs(m Member) bool { return m.Index%s.Count == s.Index }

// UnmarshalText parses "i/n".
func (s *Shard) UnmarshalText(text []byte) error {
	left, right, _ := strings.Cut(string(text), "/")
	index, indexErr := strconv.Atoi(left)
	count, countErr := strconv.Atoi(right)
	if indexErr != nil || countErr != nil || index < 0 || index >= count {
		return fmt.Errorf("invalid shard %q: expected i/n with 0 <= i < n", text)
	}
	*s = Shard{index, count}
	return nil
}
