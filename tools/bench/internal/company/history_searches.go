package company

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/tools/bench/internal/corpus"
)

// searchPage is the default size of a page of hits.
const searchPage = 20

// term is a part of a query, and its meaning.
type term struct {
	text  string
	match func(*message) bool
}

func word(w string) term { return term{w, func(m *message) bool { return m.has(w) }} }

func phrase(words string) term { return term{`"` + words + `"`, word(words).match} }

func prefix(p string) term {
	return term{p + "*", func(m *message) bool { return strings.Contains(m.words, " "+p) }}
}

func without(t term) term { return term{"-" + t.text, func(m *message) bool { return !t.match(m) }} }

func either(a, b term) term {
	return term{a.text + " OR " + b.text, func(m *message) bool { return a.match(m) || b.match(m) }}
}

func from(user int) term {
	return term{`from:"` + corpus.Name(user) + `"`, func(m *message) bool { return m.Author == user }}
}

func (h *ageRun) in(channel int) term {
	ch := h.Channels[channel]
	return term{"in:" + ch.Name, func(m *message) bool { return m.Channel == ch }}
}

// after and before take the number of a day, and stand for its start.
func (h *ageRun) after(day int) term {
	at := h.Start(day)
	return term{"after:" + time.Unix(at, 0).UTC().Format(time.RFC3339), func(m *message) bool { return m.CreatedAt > at }}
}

func (h *ageRun) before(day int) term {
	at := h.Start(day)
	return term{"before:" + time.Unix(at, 0).UTC().Format(time.RFC3339), func(m *message) bool { return m.CreatedAt < at }}
}

// searchOptions are the parts of a search other than its terms. The zero value is one ranked page for me.
type searchOptions struct {
	user int
	// recent sorts by time, and twoPages also reads the second page.
	recent, twoPages, whole bool
}

// find returns a read of the messages that have all terms.
func (h *ageRun) find(ctx context.Context, name string, o searchOptions, terms ...term) read {
	var request api.SearchRequest
	for _, t := range terms {
		request.Query = strings.TrimSpace(request.Query + " " + t.text)
	}
	if o.recent {
		request.Sort = "recent"
	}
	hits := searchPage
	if o.twoPages {
		hits *= 2
	}
	op := h.search(ctx, "Search: "+name, cmp.Or(o.user, me), request, hits, func(m *message) bool {
		for _, t := range terms {
			if !t.match(m) {
				return false
			}
		}
		return true
	})
	op.whole = o.whole
	return op
}

func (h *ageRun) searches(ctx context.Context) []read {
	var ranked searchOptions
	recent := searchOptions{recent: true}
	whole := searchOptions{whole: true}
	contractor := searchOptions{user: corpus.Contractor}
	the := word("the")
	timeout := word("timeout")
	isInThe := phrase("is in the")
	link := term{"has:link", word("https").match}
	return []read{
		h.find(ctx, "the", ranked, the),
		h.find(ctx, "timeout", ranked, timeout),
		h.find(ctx, "timeout, newest first", recent, timeout),
		h.find(ctx, "timeout, two pages", searchOptions{twoPages: true}, timeout),
		h.find(ctx, `"is in the"`, ranked, isInThe),
		h.find(ctx, `"is in the", two pages, newest first`, searchOptions{recent: true, twoPages: true}, isInThe),
		h.find(ctx, `"is in the", after a week ago`, ranked, isInThe, h.after(h.age.Days-7)),
		h.find(ctx, `"it is"`, ranked, phrase("it is")),
		h.find(ctx, `"it is", in a week of the first third`, ranked, phrase("it is"),
			h.after(h.Silence()-7), h.before(h.Silence())),
		h.find(ctx, "the, before the first third ends", recent, the, h.before(h.Silence())),
		h.find(ctx, "we can", ranked, word("we"), word("can")),
		h.find(ctx, "deploy*", ranked, prefix("deploy")),
		h.find(ctx, "de*", ranked, prefix("de")),
		h.find(ctx, "timeout OR latency", ranked, either(timeout, word("latency"))),
		h.find(ctx, "timeout -the", ranked, timeout, without(the)),
		h.find(ctx, `the -"it is"`, ranked, the, without(phrase("it is"))),
		h.find(ctx, "has:link timeout", recent, link, timeout),
		h.find(ctx, "the, from a veteran", ranked, the, from(corpus.Veteran)),
		h.find(ctx, "failed, from the bot", ranked, word("failed"), from(corpus.Bot)),
		h.find(ctx, "from an author who has left", ranked, from(corpus.Former)),
		h.find(ctx, "the, in a channel", ranked, the, h.in(corpus.Engineering)),
		h.find(ctx, "the, in an abandoned channel", ranked, the, h.in(corpus.Abandoned)),
		h.find(ctx, "a word without matches, after a week ago", ranked, word("zyzzyva"), h.after(h.age.Days-7)),
		h.find(ctx, "the, as a guest in a busy channel", contractor, the),
		h.find(ctx, "we can, as a guest in a busy channel", contractor, word("we"), word("can")),

		h.find(ctx, "an old, rare word", whole, word(corpus.RareWord)),
		h.find(ctx, "an old, rare prefix", whole, prefix(corpus.RareWord[:4])),
		h.find(ctx, "an old phrase of common words", whole, phrase(corpus.RarePhrase)),
		h.find(ctx, "a word without matches", whole, word("zyzzyva")),
		h.find(ctx, "a word that is common in a hidden channel", whole, word(corpus.SecretWord)),
		h.find(ctx, "the bot's word, from a veteran", whole, word(corpus.BotWord), from(corpus.Veteran)),
		h.find(ctx, "the bot's word, without its other word", whole, word(corpus.BotWord), without(word("build"))),
		h.find(ctx, "from a quiet author", whole, from(corpus.Lurker)),
		h.find(ctx, "from a veteran, in a busy channel", whole, from(corpus.Veteran), h.in(corpus.Engineering)),
		h.find(ctx, "the, in a channel of the first day", whole, the, h.in(corpus.Quiet)),
		h.find(ctx, "the, as a guest in a quiet channel", searchOptions{user: corpus.Guest, whole: true}, the),
		h.find(ctx, `"is in the", as a guest in a quiet channel`, searchOptions{user: corpus.Guest, whole: true}, isInThe),
	}
}
