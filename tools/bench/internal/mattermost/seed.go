package mattermost

import (
	"context"
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/tools/internal/wait"
)

const (
	// seedWidth is the number of concurrent requests while seeding.
	seedWidth = 16
	// seedChunk messages are posted before any later one, so that the channels are mixed on disk as in real life.
	seedChunk = 500
)

// seed builds the company through the server's API, and waits for its search index.
func (s *side) seed(ctx context.Context, c *company, p schedule) error {
	s.company = c
	s.channelWith = map[string]map[string]int{commonWord: {}, rareWord: {}}
	if err := s.populate(ctx, c); err != nil {
		return err
	}
	defer s.closeTabs()
	for person := range c.people {
		s.tabs = append(s.tabs, s.newTab(person, nil))
	}
	everybody := func(do func(ctx context.Context, person int) error) func(context.Context) error {
		return func(ctx context.Context) error { return forEach(ctx, c.people, seedWidth, do) }
	}
	return wait.Steps(ctx,
		everybody(func(ctx context.Context, person int) error { return s.tabs[person].prepareToWrite(ctx) }),
		func(ctx context.Context) error { return s.replay(ctx, c.history) },
		everybody(func(ctx context.Context, person int) error {
			return s.tabs[person].markAllRead(ctx, c.channelsOf[person])
		}),
		func(ctx context.Context) error { return s.replay(ctx, c.unread) },
		func(ctx context.Context) error { // the history's last message has the rare word
			return wait.For(ctx, p.second, p.patience, func() error { return s.find(ctx, 0, rareWord) })
		})
}

// replay keeps the order within each channel.
func (s *side) replay(ctx context.Context, entries []entry) error {
	for chunk := range slices.Chunk(entries, seedChunk) {
		err := forEach(ctx, channels, seedWidth, func(ctx context.Context, channel int) error {
			for _, e := range chunk {
				if e.channel != channel {
					continue
				}
				if err := s.write(ctx, e); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *side) write(ctx context.Context, e entry) error {
	m := message{channel: e.channel, text: e.text, mention: e.mention}
	if roots := s.rootsOf(e.channel); e.isReply && len(roots) > 0 {
		m.root = roots[(len(roots)-1)/threadGap*threadGap]
	}
	id, err := s.tabs[e.author].post(ctx, m)
	if err != nil {
		return err
	}
	s.remember(m, id)
	if e.reactor == nobody {
		return nil
	}
	return s.tabs[e.reactor].react(ctx, e.channel, id, emoji{"👍", "+1"})
}

func (s *side) remember(m message, id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if m.root == "" {
		s.roots[m.channel] = append(s.roots[m.channel], id)
	}
	for word, channelOf := range s.channelWith {
		if strings.Contains(m.text, word) {
			channelOf[id] = m.channel
		}
	}
}

func (s *side) rootsOf(channel int) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.roots[channel]
}
