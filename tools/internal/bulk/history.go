package bulk

import (
	"context"
	"math/rand/v2"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
)

// messagesPerThread says how many of a channel's top-level messages there are for one that gets replies.
const messagesPerThread = 12

// Signer sets the author, ID and signature of an event.
type Signer interface{ Sign(*nostr.Event) }

// Post is something that a person says.
type Post struct {
	// Channel is a key of Writer.ChannelIDs.
	Channel string
	Author  Signer
	// At is in Unix seconds, and must not decrease from one post to the next.
	At       int64
	Text     string
	Mentions []nostr.PubKey
	// Reply puts the message in the channel's current thread, if it has one.
	Reply bool
	// Reactor, if set, reacts to the message.
	Reactor Signer
	// Unindexed leaves the message out of the search index, which takes most of the time of a load.
	Unindexed bool
}

// History turns posts into messages, threads and reactions. Its caller decides who says what, where and when.
type History struct {
	*Writer
	// ReadThreads lets everybody who wrote in a thread, or is named in it, have read it.
	ReadThreads bool

	random  *rand.Rand
	flushed int64
	last    int64 // the time of the latest post
	// threads has the thread that takes the replies of each channel, by h value.
	threads map[string]*openThread
}

type openThread struct {
	Thread
	followers map[nostr.PubKey]bool
}

// NewHistory returns a History that appends to w. The caller must call Finish.
func NewHistory(w *Writer, random *rand.Rand) *History {
	return &History{Writer: w, random: random, flushed: w.Seq, threads: map[string]*openThread{}}
}

// Post adds a message with its reaction, and writes the queued rows from time to time.
func (h *History) Post(ctx context.Context, p Post) error {
	channel := h.ChannelIDs[p.Channel]
	t := h.threads[p.Channel]
	isReply := p.Reply && t != nil
	message := sdk.NewMessage(p.Channel, p.Text)
	if isReply {
		message = sdk.Reply(t.Root, p.Text)
	}
	sdk.Mention(message, p.Mentions...)
	message.CreatedAt = p.At
	h.last = p.At
	p.Author.Sign(message)
	h.AddMessage(message, channel, sdk.Parent(message))
	if !p.Unindexed {
		h.AddDocument(message, channel, nil)
	}
	if isReply {
		t.Replies++
		t.follow(message)
	} else if t == nil || h.random.IntN(messagesPerThread) == 0 {
		h.end(t)
		t = &openThread{Thread{Root: message, Channel: channel, Seq: h.Seq}, map[nostr.PubKey]bool{}}
		t.follow(message)
		h.threads[p.Channel] = t
	}
	if p.Reactor != nil {
		reaction := sdk.React(message, "+")
		reaction.CreatedAt = p.At
		p.Reactor.Sign(reaction)
		h.AddReaction(reaction, channel, message.ID)
	}
	if h.Seq-h.flushed < FlushEvents {
		return nil
	}
	h.flushed = h.Seq
	return h.Flush(ctx)
}

// Finish ends the threads, and writes the remaining rows.
func (h *History) Finish(ctx context.Context) error {
	for _, t := range h.threads {
		h.end(t)
	}
	clear(h.threads)
	return h.Flush(ctx)
}

func (t *openThread) follow(message *nostr.Event) {
	t.followers[message.PubKey] = true
	for tag := range message.Tags.All("p") {
		key, _ := nostr.ParsePubKey(tag.Value()) // Post has written it
		t.followers[key] = true
	}
}

// end writes the rows that depend on all of a thread's replies. t can be nil.
func (h *History) end(t *openThread) {
	if t == nil || t.Replies == 0 {
		return
	}
	h.AddSummary(t.Thread, h.last)
	if !h.ReadThreads {
		return
	}
	for key := range t.followers {
		h.Add("ingest.read_positions channel_id arrived_at seq pubkey root_id",
			t.Channel, h.last, h.Seq, key[:], t.Root.ID[:])
	}
}
