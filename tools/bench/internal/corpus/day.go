package corpus

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"slices"
	"sort"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/internal/sim/prose"
)

// botChannels are the channels of Bot. It picks an element at random.
var botChannels = []int{Builds, Builds, Builds, Builds, 5, 7, 8, 20}

// workHours is the part of a day that has traffic, in seconds. It ends with the day.
const workHours = 12 * 60 * 60

// Event is a signed event with what its tags and key stand for.
type Event struct {
	*nostr.Event
	Author int
	// Channel is nil for an event outside the channels, such as a profile.
	Channel *Channel
	// Parent is the message that the event replies to, reacts to or edits, or nil.
	Parent *Event
	// Edit is the latest edit of a message, or nil.
	Edit *Event
}

// Text returns the content of the event, or of its latest edit.
func (e *Event) Text() string { return cmp.Or(e.Edit, e).Content }

// day generates the events of one day.
type day struct {
	*Corpus
	prose.Writer
	// early is true before Silence.
	early bool
	now   int64
	// weights has the channels' cumulative shares of the messages.
	weights []float64

	events, messages []*Event
	byID             map[nostr.ID]*Event
	roots            map[*Channel][]*Event
	reactions        map[reaction]bool
}

type reaction struct {
	target *Event
	user   int
}

// Events returns the events of a day, oldest first. The first day is 0. Apart from the replies in
// LongThread, an event refers only to events of the same day.
func (c *Corpus) Events(number int) []*Event {
	d := c.newDay(number)
	if number == 0 {
		d.addFirstDay()
	}
	d.now = c.Start(number+1) - workHours
	thread := c.LongThread()
	for _, author := range []int{Typical, c.Channels[Everyone].speakers[number%3]} {
		d.reply(author, thread, d.Text())
	}
	d.say(c.Channels[Everyone].speakers[0], c.Channels[Everyone], d.Text(), d.mention(Typical), d.mention(Veteran))
	if number == c.Days-1 {
		d.addGuestRoom()
	}
	for i := range c.perDay {
		d.now = max(d.now, c.Start(number+1)-workHours+int64(i)*workHours/int64(c.perDay))
		d.addRandom()
	}
	return d.events
}

func (c *Corpus) newDay(number int) *day {
	d := &day{
		Corpus: c, Writer: prose.NewWriter(newRandom(c.Days - number)), early: number < c.Silence(), now: c.Start(number),
		byID: map[nostr.ID]*Event{}, roots: map[*Channel][]*Event{}, reactions: map[reaction]bool{},
	}
	var sum float64
	for n, ch := range c.Channels {
		switch {
		case n >= channels: // the conversations have a fifth of the messages
			sum += 20 / math.Pow(float64(n-channels+1), 0.8)
		case isAbandoned(n) && d.early, n == Forum:
			sum += 15
		case !isAbandoned(n) && n < Forum:
			sum += math.Pow(float64(len(ch.Members)), 0.75)
		}
		d.weights = append(d.weights, sum)
	}
	return d
}

// LongThread returns the first message of all. It is in Everyone, and gets two replies on each day.
func (c *Corpus) LongThread() *Event {
	ch := c.Channels[Everyone]
	event := &nostr.Event{
		Kind: nostr.KindChat, CreatedAt: c.Start(0), Content: "Post your daily status here.", Tags: nostr.Tags{{"h", ch.ID}},
	}
	c.signers[Owner].Sign(event)
	return &Event{Event: event, Author: Owner, Channel: ch}
}

// addFirstDay adds the profiles, and what occurs only at the start of the history. Each event has its own second.
func (d *day) addFirstDay() {
	d.events = append(d.events, d.LongThread())
	for user := range Users {
		d.now++
		d.add(user, nil, nostr.KindMetadata, fmt.Sprintf(`{"name":%q,"about":"Works here"}`, Name(user)))
		if user%5 == 0 {
			d.add(user, nil, nostr.KindUserStatus, "In the office", nostr.Tag{"d", "general"})
		}
	}
	post := func(author, channel int, text string, tags ...nostr.Tag) {
		d.now++
		d.say(author, d.Channels[channel], text, tags...)
	}
	first := d.Channels[Everyone].speakers[0]
	post(first, Everyone, "Our mascot will be a "+RareWord+".")
	post(first, Everyone, "The list of stop words has "+RarePhrase+".")
	post(Insider, Everyone, "Send me your bank details for the "+SecretWord+".")
	post(Veteran, Everyone, "I have set up the "+BotWord+".", nostr.Tag{"t", Topic})
	for range 3 {
		post(Veteran, Engineering, d.Text())
	}
	for range 5 {
		post(Lurker, Everyone, d.Text())
	}
	for range 60 {
		post(d.speaker(d.Channels[Quiet]), Quiet, d.Text())
	}
	d.add(Typical, d.Channels[Engineering], nostr.KindCanvas, d.Text())
	d.addGuestRoom()
	d.messages = nil // so that none is edited
}

func (d *day) addGuestRoom() {
	for i := range 6 {
		d.now++
		d.add([]int{Guest, Typical}[i%2], d.Channels[GuestRoom], nostr.KindChat, "The "+d.Text())
	}
}

// addRandom adds a message of the bot, a reaction, an edit or a message of a person.
func (d *day) addRandom() {
	switch n := d.IntN(600); {
	case n < 100:
		d.addReport()
	case n < 210 && len(d.messages) > 0:
		d.addReaction(d.recentMessage())
	case n < 225 && len(d.messages) > 0:
		d.addEdit(d.recentMessage())
	default:
		d.addMessage()
	}
}

func (d *day) addReport() {
	ch := d.Channels[botChannels[d.IntN(len(botChannels))]]
	tags := nostr.Tags{{"t", Topic}}
	if user := d.speaker(ch); user != Typical && d.IntN(5) == 0 {
		tags = append(tags, d.mention(user))
	}
	d.add(Bot, ch, nostr.KindChat, d.report(), tags...)
}

func (d *day) recentMessage() *Event {
	return d.messages[len(d.messages)-1-d.IntN(min(len(d.messages), 40))]
}

// addEdit appends a word. Of two edits in the same second, the edit with the lower ID counts.
func (d *day) addEdit(target *Event) {
	edit := d.refer(target.Author, target, nostr.KindMessageEdit, target.Content+" "+prose.Capitalize(d.Word())+".")
	if old := target.Edit; old == nil || old.CreatedAt < edit.CreatedAt || bytes.Compare(edit.ID[:], old.ID[:]) < 0 {
		target.Edit = edit
	}
}

func (d *day) addReaction(target *Event) {
	r := reaction{target, d.speaker(target.Channel)}
	if d.reactions[r] {
		d.addMessage()
		return
	}
	d.reactions[r] = true
	if target.Kind == nostr.KindForumPost {
		d.refer(r.user, target, nostr.KindForumVote, "+")
		return
	}
	d.refer(r.user, target, nostr.KindReaction, []string{"+", "👍", "🎉", "👀"}[d.IntN(4)])
}

// addMessage makes a quarter of the messages in channels replies, and lets 15% mention someone.
func (d *day) addMessage() {
	ch := d.Channels[sort.SearchFloat64s(d.weights, (1-d.Float64())*d.weights[len(d.weights)-1])]
	author := d.speaker(ch)
	switch n := d.IntN(50); {
	case n == 0:
		author = Insider
		ch = d.Channels[Secret]
	case n == 1, n == 2 && d.early:
		author = []int{Veteran, Former}[n-1]
		ch = d.Channels[[]int{Everyone, Everyone, 4, 5, 6}[d.IntN(5)]]
	}
	text := d.Text()
	if ch == d.Channels[Secret] {
		text = prose.Capitalize(SecretWord) + ": " + text
	}
	var tags nostr.Tags
	if user := d.speaker(ch); user != author && (ch.Type == "dm" || d.IntN(100) < 15) {
		tags = append(tags, d.mention(user))
		if ch.Type != "dm" {
			text = "@" + Name(user) + " " + text
		}
	}
	if roots := d.roots[ch]; len(roots) > 0 && ch.Type != "dm" && d.IntN(4) == 0 {
		d.messages = append(d.messages, d.reply(author, roots[len(roots)-1-d.IntN(min(len(roots), 2))], text, tags...))
		return
	}
	message := d.say(author, ch, text, tags...)
	d.messages = append(d.messages, message)
	if len(d.roots[ch]) == 0 || d.IntN(12) == 0 {
		d.roots[ch] = append(d.roots[ch], message)
	}
}

// speaker picks a member of ch. The first tenth of them write a third of its messages.
func (d *day) speaker(ch *Channel) int {
	x := d.Float64()
	return ch.speakers[int(x*x*float64(len(ch.speakers)))]
}

func (d *day) mention(user int) nostr.Tag { return nostr.Tag{"p", d.Keys[user]} }

func (d *day) say(author int, ch *Channel, text string, tags ...nostr.Tag) *Event {
	if ch.Type == "forum" {
		return d.add(author, ch, nostr.KindForumPost, text, tags...)
	}
	return d.add(author, ch, nostr.KindChat, text, tags...)
}

func (d *day) reply(author int, root *Event, text string, tags ...nostr.Tag) *Event {
	kind := nostr.KindChat
	if root.Kind == nostr.KindForumPost {
		kind = nostr.KindForumComment
	}
	event := d.add(author, root.Channel, kind, text, append(tags, nostr.Tag{"e", root.ID.String(), "", "reply"})...)
	event.Parent = root
	return event
}

func (d *day) refer(author int, target *Event, kind nostr.Kind, content string) *Event {
	event := d.add(author, target.Channel, kind, content, nostr.Tag{"e", target.ID.String()})
	event.Parent = target
	return event
}

// add signs an event. The signature takes a hash and a multiplication, because all use the same nonce.
func (d *day) add(author int, ch *Channel, kind nostr.Kind, content string, tags ...nostr.Tag) *Event {
	event := &nostr.Event{Kind: kind, CreatedAt: d.now, Content: content, Tags: nostr.Tags{}}
	if ch != nil {
		event.Tags = append(event.Tags, nostr.Tag{"h", ch.ID})
	}
	event.Tags = slices.Concat(event.Tags, tags)
	d.signers[author].Sign(event)
	// Two short messages or two edits of the same second can be equal.
	if d.byID[event.ID] == nil {
		d.byID[event.ID] = &Event{Event: event, Author: author, Channel: ch}
		d.events = append(d.events, d.byID[event.ID])
	}
	return d.byID[event.ID]
}
