// Package corpus generates the signed history of a company of 500 people, day by day.
//
// A day's traffic depends only on how long ago the day was, so a young company has about the last days
// of an old company. The first day has the rare messages that a request can find only by going back
// through everything.
package corpus

import (
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/internal/sim"
	"github.com/apiary-relay/apiary/tools/internal/sim/prose"
	"github.com/apiary-relay/apiary/tools/internal/sim/scenario"
)

// Users are numbered from 0. The first users have fixed parts.
const (
	// Owner is in every channel except Forum, and has read nothing.
	Owner = iota
	// Bot writes a sixth of all events, mostly in Builds. It never writes in Everyone, and never reacts.
	Bot
	// Guest is only in GuestRoom.
	Guest
	// Contractor is a guest who is only in Project.
	Contractor
	// Typical is in about 20 channels and 10 conversations, and is mentioned daily, but never by Bot.
	Typical
	// Veteran is like Typical, and writes 2% of the messages. In Engineering, Veteran writes only on the first day.
	Veteran
	// Absent is in 11 channels, and has read nothing.
	Absent
	// Former writes 2% of the messages in the first third of the history, and nothing afterward.
	Former
	// Lurker writes five messages, on the first day.
	Lurker
	// Insider writes 2% of the messages, all in Secret, and one in Everyone on the first day.
	Insider
	// Colleague is in Builds and in Scratch.
	Colleague
	// FirstOrdinary is the first user without a part.
	FirstOrdinary

	// Users is the number of users.
	Users = 500
)

// Channels are numbered from 0, and the conversations follow them. Most become smaller with their number.
const (
	// Everyone has all members but the guests and Bot.
	Everyone = 0
	// Engineering is the second largest channel. Its canvas is from the first day.
	Engineering = 1
	// Builds has half of Bot's messages.
	Builds = 2
	// Secret is private and busy. Of the users with a part, only Owner and Insider are in it.
	Secret = 3
	// Project is private, and of middle size.
	Project = 12
	// Abandoned is busy in the first third of the history, and silent afterward. So are the next four.
	Abandoned = 90
	// Forum has posts, comments and votes.
	Forum = 96
	// Scratch is private, and has no messages. A benchmark can post there.
	Scratch = 97
	// Quiet has 60 messages, all from the first day.
	Quiet = 98
	// GuestRoom is private. It has six messages from the first day, and six from the last.
	GuestRoom = 99
	// Conversation is the busiest conversation. Typical is in it.
	Conversation = channels

	channels      = 100
	conversations = 600
)

// Day is the length of a day, in seconds.
const Day = 24 * 60 * 60

// Topic is the t tag of each message of Bot.
const Topic = "build"

var identities = scenario.Scenario{RunID: "history"}

// Key returns a user's key. The owner, the bot and the guests are not among a scenario's humans.
func Key(user int) *nostr.SecretKey {
	switch user {
	case Owner:
		return identities.Key(scenario.Owner, 0)
	case Bot, Guest, Contractor:
		return identities.Key(scenario.Agent, user)
	}
	return identities.Key(scenario.Human, user)
}

// SourceKey returns the key that signs the state of the channels, as the relay of an export does.
func SourceKey() *nostr.SecretKey { return identities.Key(scenario.Owner, 1) }

// Name returns the name in a user's profile. No two users have the same first name.
func Name(user int) string {
	word := func(n int) string { return prose.Capitalize(prose.Word(prose.VocabularySize + n)) }
	return word(user) + " " + word(Users+user)
}

// Channel is a channel or a conversation.
type Channel struct {
	// ID is the value of the h tag. Type is "stream", "forum" or "dm".
	ID, Name, Type string
	Private        bool
	// Members is sorted.
	Members []int

	// speakers are the members who write at random, the most talkative first.
	speakers []int
}

// Has reports whether a user is a member.
func (c *Channel) Has(user int) bool {
	_, found := slices.BinarySearch(c.Members, user)
	return found
}

// Readable reports whether a user can read the channel's messages.
func (c *Channel) Readable(user int) bool {
	return c.Has(user) || !c.Private && user != Guest && user != Contractor
}

// Corpus is a company at one age.
type Corpus struct {
	// Days is the age, and End is the end of the last day, in Unix seconds.
	Days int
	End  int64
	// Channels is the same at every age.
	Channels []*Channel
	// Keys has each user's public key, in hexadecimal.
	Keys []string

	perDay  int
	signers []*sim.LeakySigner
}

// New returns a company that has had about perDay events on each of the days before end.
func New(days, perDay int, end int64) *Corpus {
	c := &Corpus{Days: days, End: end, perDay: perDay}
	for user := range Users {
		key := Key(user)
		c.Keys = append(c.Keys, key.PubKey().String())
		c.signers = append(c.signers, sim.NewLeakySigner(key))
	}
	random := newRandom(0)
	for n := range channels {
		c.Channels = append(c.Channels, newChannel(n, random))
	}
	c.addConversations(random)
	return c
}

func newRandom(seed int) *rand.Rand {
	return rand.New(rand.NewPCG(1, uint64(seed))) //nolint:gosec // every run builds the same company
}

// Start returns the start of a day, in Unix seconds. The first day is 0.
func (c *Corpus) Start(day int) int64 { return c.End - int64(c.Days-day)*Day }

// Silence returns the first day on which Former and Abandoned are silent.
func (c *Corpus) Silence() int { return c.Days / 3 }

func isAbandoned(channel int) bool { return channel >= Abandoned && channel < Abandoned+5 }

func ordinaryUser(random *rand.Rand) int { return FirstOrdinary + random.IntN(Users-FirstOrdinary) }

// newChannel puts 300 / n^0.75 ordinary users in channel n. Every third channel is private.
func newChannel(n int, random *rand.Rand) *Channel {
	ch := &Channel{
		ID: identities.ChannelID(0, n), Name: "channel-" + strconv.Itoa(n), Type: "stream",
		Private: n > 0 && n%3 == 0 && n != Abandoned && n != Forum || n == Scratch,
	}
	if n == Forum {
		ch.ID = identities.UUID("forum") // a scenario's people post only chat messages
		ch.Type = "forum"
	}
	size := min(Users-FirstOrdinary, int(300/math.Pow(float64(n)+1e-9, 0.75)))
	in := map[int]bool{}
	for len(ch.speakers) < size {
		if user := ordinaryUser(random); !in[user] {
			in[user] = true
			ch.speakers = append(ch.speakers, user)
		}
	}
	usual := n != Secret && n <= 14 || n == Abandoned || n == Forum || n == Quiet || n == GuestRoom
	maps.Copy(in, map[int]bool{
		Owner: n != Forum, Bot: slices.Contains(botChannels, n), Guest: n == GuestRoom, Contractor: n == Project,
		Typical: usual, Veteran: usual, Former: usual, Absent: n != Secret && n <= 11, Lurker: n == Everyone,
		Insider: n == Everyone || n == Secret, Colleague: n == Everyone || n == Builds || n == Scratch,
	})
	maps.DeleteFunc(in, func(_ int, member bool) bool { return !member })
	ch.Members = slices.Sorted(maps.Keys(in))
	if usual {
		ch.speakers = slices.Insert(ch.speakers, 3, Typical)
	}
	if n == Project {
		ch.speakers = append(ch.speakers, Contractor)
	}
	return ch
}

// addConversations gives the first 20 to Typical and Veteran in turn.
func (c *Corpus) addConversations(random *rand.Rand) {
	for seen := map[[2]int]bool{}; len(seen) < conversations; {
		pair := [2]int{ordinaryUser(random), ordinaryUser(random)}
		if len(seen) < 20 {
			pair[0] = Typical + len(seen)%2
		}
		if pair[0] >= pair[1] || seen[pair] {
			continue
		}
		seen[pair] = true
		c.Channels = append(c.Channels, &Channel{
			ID: identities.UUID("conversation", len(seen)), Type: "dm", Private: true, Members: pair[:], speakers: pair[:],
		})
	}
}

// State returns the community's member list and the state of its channels, signed by SourceKey.
func (c *Corpus) State() (events []*nostr.Event) {
	source := sim.NewLeakySigner(SourceKey())
	add := func(kind nostr.Kind, tags nostr.Tags) {
		event := &nostr.Event{Kind: kind, CreatedAt: c.Start(0), Tags: tags}
		source.Sign(event)
		events = append(events, event)
	}
	var members nostr.Tags
	for user, key := range c.Keys {
		role := "member"
		if user == Guest || user == Contractor {
			role = "guest"
		}
		members = append(members, nostr.Tag{"member", key, role})
	}
	add(nostr.KindRelayMembers, members)
	for _, ch := range c.Channels {
		metadata := nostr.Tags{{"d", ch.ID}, {"name", ch.Name}, {"t", ch.Type}}
		if ch.Private {
			metadata = append(metadata, nostr.Tag{"private"})
		}
		add(nostr.KindChannelMetadata, metadata)
		members = nostr.Tags{{"d", ch.ID}}
		for i, user := range ch.Members {
			role := "member"
			switch {
			case i == 0:
				role = "owner"
			case user == Bot:
				role = "bot"
			}
			members = append(members, nostr.Tag{"p", c.Keys[user], "", role})
		}
		add(nostr.KindChannelMembers, members)
	}
	return events
}
