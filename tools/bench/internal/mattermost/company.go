package mattermost

import (
	"math/rand/v2"
	"strconv"
	"strings"

	"github.com/apiary-relay/apiary/tools/internal/sim/prose"
)

const (
	channels = 40
	// everyone is the channel of all people, and team is that of the first teamSize.
	everyone = 0
	team     = 1
	teamSize = 10
	// unreadMessages end each channel.
	unreadMessages = 3
	// commonWord is in a tenth of the messages, and rareWord in rareMessages of the channel everyone.
	commonWord   = "walrus"
	rareWord     = "quokka"
	rareMessages = 5
	// threadGap is the distance between two top-level messages that can start a thread.
	threadGap = 12
	nobody    = -1
)

// company is what both servers get. People and channels are numbers.
type company struct {
	people  int
	members [channels][]int
	// channelsOf starts with the channel in which a person's tab starts.
	channelsOf [][]int
	// Everybody has read history, and nobody has read unread.
	history, unread []entry
}

// entry is a message of the history.
type entry struct {
	channel, author int
	text            string
	// mention and reactor are people, or nobody.
	mention, reactor int
	isReply          bool
}

func isPrivate(channel int) bool     { return channel%3 == 1 }
func channelName(channel int) string { return "channel-" + strconv.Itoa(channel) }
func userName(person int) string     { return "person" + strconv.Itoa(person) }

// newCompany puts most people in 8 channels, and a fifth in 24. All are also in everyone.
func newCompany(people, messages int) *company {
	c := &company{people: people, channelsOf: make([][]int, people)}
	for person := range people {
		join := func(channel int) {
			c.members[channel] = append(c.members[channel], person)
			c.channelsOf[person] = append(c.channelsOf[person], channel)
		}
		if person < teamSize {
			join(team)
		}
		count := 8
		if person%5 == 0 {
			count = 24
		}
		for i := range count {
			join(team + 1 + (7*person+i)%(channels-2))
		}
		join(everyone)
	}
	w := newWriter(0)
	for i := range messages {
		remaining := messages - 1 - i
		gap := messages / rareMessages
		c.history = append(c.history, c.compose(w, remaining%gap == 0 && remaining/gap < rareMessages))
	}
	for channel, members := range c.members {
		for i := range unreadMessages {
			author := members[len(members)-1-i%len(members)]
			c.unread = append(c.unread,
				entry{channel: channel, author: author, text: text(w), mention: nobody, reactor: nobody})
		}
	}
	return c
}

// compose makes a fifth of the messages replies, and gives a tenth a mention. There are 0.3 reactions for each.
func (c *company) compose(w prose.Writer, isRare bool) entry {
	e := entry{channel: 1 + w.IntN(channels-1), text: text(w), mention: nobody, reactor: nobody}
	if isRare || w.IntN(10) == 0 {
		e.channel = everyone
	}
	if isRare {
		e.text += " " + rareWord
	}
	if w.IntN(10) == 0 {
		e.text += " " + commonWord
	}
	members := c.members[e.channel]
	e.author = members[w.IntN(len(members))]
	if w.IntN(10) == 0 {
		e.mention = members[w.IntN(len(members))]
		e.text = "@" + userName(e.mention) + " " + e.text
	}
	if w.IntN(10) < 3 {
		e.reactor = members[w.IntN(len(members))]
	}
	e.isReply = w.IntN(5) == 0
	return e
}

func newWriter(seed int) prose.Writer {
	return prose.NewWriter(rand.New(rand.NewPCG(uint64(seed), 1))) //nolint:gosec // must be repeatable
}

// text leaves out links, because Mattermost would fetch their previews.
func text(w prose.Writer) string {
	words, _, _ := strings.Cut(w.Text(), " https://")
	return words
}
