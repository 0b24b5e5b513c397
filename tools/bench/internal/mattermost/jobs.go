package mattermost

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/apiary-relay/apiary/tools/internal/sim"
)

// job is a row of the comparison.
type job struct {
	// key names the job in the RESULT line.
	key, title string
	// perHour is the number of operations in a person-hour.
	perHour float64
	// rate is the number of operations a second, on each server.
	rate int
	// do performs one operation. Operations of a job can run at the same time, and have different numbers.
	do func(s *side, ctx context.Context, i int) error
}

const (
	returnsPerHour = 65
	// returnsPerRefresh is the number of returns in the half hour between two slow refreshes of Apiary's app.
	returnsPerRefresh = 33
	// searchPage is the number of hits for which both apps ask.
	searchPage = 20
)

// The rates per hour are those of tools/loadgen/scenarios/online.toml. It is an assumption that 60 of the 75 opens
// are of a loaded channel, that a person marks 10 live messages, and that the app starts once in eight hours.
var (
	postJob = job{"post", "Post to 10", 8, 5, func(s *side, ctx context.Context, i int) error {
		_, err := s.say(ctx, i, team, "")
		return err
	}}
	seenJob = job{"post_and_marks", "Post to 10, and 9 mark it", 0, 5, (*side).postAndMark}
	// markJob does not run, because a mark needs a new message. Its cost is the difference of the two jobs above.
	markJob = job{key: "mark", title: "Read mark", perHour: 10}

	// jobs has the reads first, because they expect the seeded history.
	jobs = []job{
		{"first_open", "First open", 15, 10, (*side).firstOpen},
		{"reopen", "Reopen", 60, 10, (*side).reopen},
		{"scroll", "Scroll back 50", 20, 10, (*side).scroll},
		{"return", "Return to the window", returnsPerHour, 10, func(s *side, ctx context.Context, i int) error {
			return s.tabs[i].refocus(ctx, (float64(i%returnsPerRefresh)+0.5)/returnsPerRefresh)
		}},
		{"idle_minute", "Idle minute", 60, 10, func(s *side, ctx context.Context, i int) error {
			return s.tabs[i].idleMinute(ctx)
		}},
		{"rare_word", "Search for a rare word", 0.1, 10, func(s *side, ctx context.Context, i int) error {
			return s.find(ctx, i, rareWord)
		}},
		{"common_word", "Search for a common word", 0.1, 7, func(s *side, ctx context.Context, i int) error {
			return s.find(ctx, i, commonWord)
		}},
		{"start", "Start the app", 1.0 / 8, 5, func(s *side, ctx context.Context, i int) error {
			second := s.newTab(teamSize+i, nil)
			defer second.close()
			return s.startTab(ctx, second, teamSize+i)
		}},
		postJob,
		seenJob,
		{"post_to_all", "Post to everybody", 0, 5, func(s *side, ctx context.Context, i int) error {
			_, err := s.say(ctx, i, everyone, "")
			return err
		}},
		{"reply", "Reply", 2, 5, func(s *side, ctx context.Context, i int) error {
			_, err := s.say(ctx, i, team, s.recentRoot(team, i%25))
			return err
		}},
		{"reaction", "Reaction", 5, 5, func(s *side, ctx context.Context, i int) error {
			id := s.recentRoot(team, i/teamSize)
			return s.announce(i, team, reactionTo(id)).react(ctx, team, id, emoji{"🎉", "tada"})
		}},
		{"typing", "Typing", 30, 5, func(s *side, ctx context.Context, i int) error {
			return s.announce(i, team, typing).reportTyping(ctx, team)
		}},
	}
)

// connect starts everybody's tab.
func (s *side) connect(ctx context.Context) error {
	for person := range s.company.people {
		self := s.userID(person)
		s.tabs = append(s.tabs, s.newTab(person, func(author, what string) {
			if author != self {
				s.ledger.receive(delivery{person, author, what})
			}
		}))
	}
	return forEach(ctx, len(s.tabs), 4, func(ctx context.Context, person int) error {
		return s.startTab(ctx, s.tabs[person], person)
	})
}

func (s *side) startTab(ctx context.Context, t tab, person int) error {
	joined := s.company.channelsOf[person]
	ids, listed, err := t.start(ctx, joined[0])
	if err != nil {
		return err
	}
	if listed != len(joined) {
		return fmt.Errorf("the sidebar has %d channels instead of %d", listed, len(joined))
	}
	return s.checkLatest(joined[0], ids)
}

// firstOpen, like reopen, leaves the team's channel on its members' screens, where they receive typing.
func (s *side) firstOpen(ctx context.Context, i int) error {
	channel := s.company.channelsOf[teamSize+i][1]
	ids, err := s.tabs[teamSize+i].open(ctx, channel)
	if err != nil {
		return err
	}
	return s.checkLatest(channel, ids)
}

func (s *side) reopen(ctx context.Context, i int) error {
	channel := s.company.channelsOf[teamSize+i][0]
	ids, err := s.tabs[teamSize+i].reopen(ctx, channel)
	if err != nil {
		return err
	}
	return s.checkLatest(channel, ids)
}

// scroll loads one of the five pages before the latest.
func (s *side) scroll(ctx context.Context, i int) error {
	channel := s.company.channelsOf[teamSize+i][0]
	roots := s.rootsOf(channel)
	end := len(roots) - 1 - (sim.PageSize+i*37%(5*sim.PageSize))%len(roots)
	ids, err := s.tabs[teamSize+i].scroll(ctx, channel, roots[end])
	if err != nil {
		return err
	}
	return checkPage(ids, roots[max(end-sim.PageSize, 0):end])
}

func (s *side) checkLatest(channel int, ids []string) error {
	roots := s.rootsOf(channel)
	return checkPage(ids, roots[len(roots)-unreadMessages:])
}

// checkPage allows for other rows, such as the notices that people have joined.
func checkPage(ids, want []string) error {
	for _, id := range want {
		if !slices.Contains(ids, id) {
			return fmt.Errorf("a page of %d rows lacks message %s", len(ids), id)
		}
	}
	return nil
}

// find expects a full page of hits, or else all that are in the person's channels.
func (s *side) find(ctx context.Context, person int, word string) error {
	hits, err := s.tabs[person].search(ctx, word)
	if err != nil {
		return err
	}
	channelOf := s.channelWith[word] // only seeding writes it
	joined := s.company.channelsOf[person]
	for _, id := range hits {
		if channel, ok := channelOf[id]; !ok || isPrivate(channel) && !slices.Contains(joined, channel) {
			return fmt.Errorf("a search for %q found message %s, which is hidden or lacks the word", word, id)
		}
	}
	var want int
	for _, channel := range channelOf {
		if slices.Contains(joined, channel) && want < searchPage {
			want++
		}
	}
	if len(hits) < want {
		return fmt.Errorf("a search for %q found %d messages instead of %d", word, len(hits), want)
	}
	return nil
}

func (s *side) recentRoot(channel, back int) string {
	roots := s.rootsOf(channel)
	return roots[len(roots)-1-back%len(roots)]
}

// announce expects an event at all other members of a channel, and returns the tab that must now send it.
func (s *side) announce(i, channel int, what string) tab {
	members := s.company.members[channel]
	sender := members[i%len(members)]
	author := s.userID(sender)
	now := time.Now()
	for _, reader := range members {
		if reader != sender {
			s.ledger.expect(delivery{reader, author, what}, now)
		}
	}
	return s.tabs[sender]
}

func (s *side) say(ctx context.Context, i, channel int, root string) (id string, err error) {
	words := fmt.Sprintf("%s (%d)", text(newWriter(1+i)), s.said.Add(1))
	m := message{channel: channel, root: root, text: words, mention: nobody}
	if id, err = s.announce(i, channel, m.text).post(ctx, m); err == nil {
		s.remember(m, id)
	}
	return id, err
}

func (s *side) postAndMark(ctx context.Context, i int) error {
	id, err := s.say(ctx, i, team, "")
	if err != nil {
		return err
	}
	return forEach(ctx, teamSize-1, teamSize, func(ctx context.Context, n int) error {
		return s.tabs[(i+1+n)%teamSize].markRead(ctx, team, id)
	})
}
