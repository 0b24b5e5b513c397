package nip01

import (
	"context"
	"fmt"
	"strconv"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/conformance/internal/suite"
)

// writers is the number of connections that publish concurrently.
const writers = 64

func raceCases() []suite.Case {
	var list []suite.Case
	for _, v := range []replaceableKind{replaceableKinds[2], replaceableKinds[3]} {
		for _, tie := range []bool{false, true} {
			c := suite.Case{
				ID: "race/" + v.id, Required: true,
				Title: fmt.Sprintf("kind %d: the newest of %d concurrently published versions wins", v.kind, writers),
				Run:   func(t *suite.T) { raceVersions(t, &v, tie) },
			}
			if tie {
				c.ID += "-tie"
				c.Title = fmt.Sprintf("kind %d: the lowest ID wins a tie among %d concurrent versions", v.kind, writers)
			}
			list = append(list, c)
		}
	}
	return append(list, suite.Case{
		ID: "race/same-event", Required: true,
		Title: fmt.Sprintf("an event published on %d connections concurrently is delivered once", writers),
		Run:   raceDuplicates,
	})
}

// raceVersions publishes many versions of one address concurrently.
func raceVersions(t *suite.T, v *replaceableKind, tie bool) {
	alice := t.User()
	reader := t.User()
	at := t.Timestamps(writers)
	all := make([]*nostr.Event, writers)
	for i := range all {
		createdAt := at[i]
		if tie {
			createdAt = at[writers-1]
		}
		all[i] = v.version(alice, createdAt, nostr.Tag{"x", strconv.Itoa(i)})
	}
	t.Rand().Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	sub := reader.Subscribe(v.filter(alice))
	publishConcurrently(t, alice, all)

	winner := suite.NewestFirst(all...)[0]
	t.CheckOrdered("only the winning version", []*nostr.Event{winner}, reader.Query(v.filter(alice)))
	t.CheckOrdered("only the winning version when querying by author", []*nostr.Event{winner},
		reader.Query(suite.ByAuthor(alice)))
	live := sub.Collect(1)
	t.Check(len(live) > 0, "the winner is delivered live", "no events")
	last := live[0]
	for _, e := range live {
		if e.ID == winner.ID {
			last = e
		}
	}
	t.Check(last.ID == winner.ID, "the winner "+winner.ID.String()+" is delivered live", "%d other versions", len(live))
}

// raceDuplicates publishes the same event on many connections concurrently.
func raceDuplicates(t *suite.T) {
	alice := t.User()
	reader := t.User()
	e := alice.Note("the same")
	all := make([]*nostr.Event, writers)
	for i := range all {
		all[i] = e
	}
	sub := reader.Subscribe(suite.ByAuthor(alice))
	for _, accepted := range publishConcurrently(t, alice, all) {
		t.Check(accepted, "OK true for each", "OK false")
	}
	sub.Expect(e)
	sub.ExpectNothing("the event once")
	t.CheckOrdered("the event once", []*nostr.Event{e}, reader.Query(suite.ByAuthor(alice)))
}

// publishConcurrently publishes each event on its own connection and reports which were accepted.
func publishConcurrently(t *suite.T, alice *suite.User, all []*nostr.Event) []bool {
	users := make([]*suite.User, len(all))
	for i := range users {
		users[i] = alice.NewConn()
	}
	accepted := make([]bool, len(all))
	t.Parallel(len(all), "an OK for every EVENT", func(ctx context.Context, i int) error {
		v, err := users[i].Conn().Publish(ctx, all[i])
		accepted[i] = v.OK
		return err
	})
	return accepted
}
