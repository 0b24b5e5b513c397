package company

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/bench/internal/corpus"
	"github.com/apiary-relay/apiary/tools/internal/bulk"
)

// reference checks results against a sample of the corpus: the last 30 days, the last days before some people
// and channels fell silent, and the first day. The sample has all of a young company.
type reference struct {
	*corpus.Corpus
	// sample is sorted from old to new.
	sample   []*message
	users    map[nostr.PubKey]int
	channels map[string]*corpus.Channel
}

// message is an event of the corpus, or of a result. In a result, Parent is nil, and Author is -1 for the relay.
type message struct {
	corpus.Event
	// words is the latest text in lower case, with a space before and after each word.
	words string
}

func newReference(c *corpus.Corpus) *reference {
	r := &reference{Corpus: c, users: map[nostr.PubKey]int{}, channels: map[string]*corpus.Channel{}}
	for user := range corpus.Users {
		key, _ := nostr.ParsePubKey(c.Keys[user]) // always valid
		r.users[key] = user
	}
	for _, ch := range c.Channels {
		r.channels[ch.ID] = ch
	}
	for day := range c.Days {
		if day == 0 || day >= c.Days-youngDays || day < c.Silence() && day >= c.Silence()-10 {
			r.addDay(day)
		}
	}
	return r
}

func (r *reference) addDay(day int) {
	for _, e := range r.Events(day) {
		r.sample = append(r.sample, &message{*e, bulk.Words(e.Text())})
	}
}

// has reports whether the message has a word or a phrase.
func (m *message) has(words string) bool { return strings.Contains(m.words, " "+words+" ") }

// isReply reports whether the event is a message in a thread.
func (m *message) isReply() bool { return m.isMessage() && m.Tags.Count("e") > 0 }

func (m *message) isMessage() bool {
	return m.Kind == nostr.KindChat || m.Kind == nostr.KindForumPost || m.Kind == nostr.KindForumComment
}

// convert returns an event of a result. text is the event's latest text.
func (r *reference) convert(e api.Event, text string) *message {
	m := &message{words: bulk.Words(text)}
	m.Event.Event = &nostr.Event{ID: e.ID, PubKey: e.PubKey, CreatedAt: e.CreatedAt, Kind: e.Kind, Content: e.Content}
	for _, tag := range e.Tags {
		m.Tags = append(m.Tags, tag)
	}
	h, _ := m.Tags.First("h")
	m.Channel = r.channels[h]
	var known bool
	if m.Author, known = r.users[e.PubKey]; !known {
		m.Author = -1
	}
	return m
}

// newest returns up to n of the sample's matches, newest first.
func (r *reference) newest(n int, match func(*message) bool) (found []*message) {
	for _, m := range slices.Backward(r.sample) {
		if len(found) < n && match(m) {
			found = append(found, m)
		}
	}
	return found
}

// selection describes a correct result.
type selection struct {
	reader int
	match  func(*message) bool
	limit  int
	// ranked is true if a full page need not have the newest matches.
	ranked bool
}

func (s selection) selects(m *message) bool {
	return s.match(m) && (m.Channel == nil || m.Channel.Readable(s.reader))
}

// verify requires that got has only readable matches, each once, and omits none of the sample's matches. A full
// page can omit those that are no newer than its oldest.
func (r *reference) verify(s selection, got []*message) error {
	seen := map[nostr.ID]bool{}
	oldest := int64(math.MaxInt64)
	for _, m := range got {
		if seen[m.ID] || !s.selects(m) {
			return fmt.Errorf("repeated, hidden or not a match: kind %d, %.60q", m.Kind, m.Content)
		}
		seen[m.ID] = true
		oldest = min(oldest, m.CreatedAt)
	}
	switch {
	case len(got) > s.limit:
		return fmt.Errorf("%d results exceed the limit of %d", len(got), s.limit)
	case len(got) < s.limit:
		oldest = 0
	case s.ranked:
		return nil
	}
	for _, m := range slices.Backward(r.sample) {
		if m.CreatedAt > oldest && !seen[m.ID] && s.selects(m) {
			return fmt.Errorf("%d results omit kind %d of day %d, %.60q", len(got), m.Kind,
				(m.CreatedAt-r.Start(0))/corpus.Day, m.Content)
		}
	}
	return nil
}
