package company

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/tools/internal/sim"
	"github.com/apiary-relay/apiary/tools/internal/sim/prose"
)

// The operations that a required count refers to.
const (
	opStart         = "Start the web app"
	opWake          = "Wake the web app after a day" //nolint:gosec // not a secret
	opSwitch        = "Switch to #everyone, and mark it read"
	opLoneWrite     = "Back-to-back lone write"
	opConnect       = "Everybody connects, per client"
	opPost          = "Post in a small channel"
	opReply         = "Reply in a small channel"
	opJoin          = "Join #everyone"
	opLeave         = "Leave #everyone"
	opHire          = "Join the community"
	opAfterHire     = "The next post in each of 20 channels"
	opSCIM          = "SCIM: add one person to staff"
	opBan           = "Ban a member"
	opReconnect     = "Everybody reconnects, per client"
	opReconnectMore = "The same with twice as many online"
	opReconnectOpen = "The same with every tab visible"
	opConverse      = "Start a conversation"
	// searchPrefix starts the name of every search.
	searchPrefix = "Search"
)

// smallChannel is one of the typical user's, and has the fewest members.
func (r *run) smallChannel() int { return r.channels - 2 }

// resumeByCursor gets cursors from a day ago by moving the head back, so nobody else may be connected.
func (r *run) resumeByCursor(ctx context.Context) {
	const moveHead = `UPDATE commitlog.heads SET seq = $1 WHERE community_id = @community RETURNING seq`
	head := one[int64](ctx, r, `SELECT seq FROM commitlog.heads WHERE community_id = @community`)
	one[int64](ctx, r, moveHead, one[int64](ctx, r, `
SELECT seq FROM ingest.events WHERE community_id = @community
    AND ord > (SELECT max(ord) FROM ingest.events WHERE community_id = @community AND kind = 7) - ($1::bigint << 30)
ORDER BY ord LIMIT 1`, day))
	a := r.relay.client(typical)
	a.start(ctx)
	a.Disconnect()
	one[int64](ctx, r, moveHead, head)
	r.measure(ctx, "Resume a day by cursor (not the web app)", 1, func() {
		a.connect(ctx)
		r.check(a.Resume(ctx))
	})
	a.Disconnect()
}

// reads measures one user, with nobody else online.
func (r *run) reads(ctx context.Context) {
	var a *client
	r.measureEach(ctx, opStart, func(int) {
		a = r.relay.client(typical)
		a.start(ctx)
		a.openEveryone(ctx, "")
		a.Disconnect()
	})
	r.measureEach(ctx, opWake, func(int) {
		a.Disconnect()
		a.connect(ctx)
		r.check(a.Wake(ctx))
		a.openEveryone(ctx, "")
	})
	defer a.Disconnect()
	v := r.relay.client(veteran)
	r.measureEach(ctx, "Unread summary", func(int) { get(ctx, a, api.GetUnread, api.UnreadQuery{}) })
	r.measureEach(ctx, "Unread summary, veteran", func(int) { get(ctx, v, api.GetUnread, api.UnreadQuery{}) })
	messages := a.openEveryone(ctx, "")
	if len(messages) < 2*maxCalls {
		r.check(errors.New("#everyone has too few messages"))
		return
	}
	mark := func(c *client) func(int) {
		return func(i int) {
			marks := []object{{"channel": everyone, "message": messages[i]}}
			c.call(ctx, http.MethodPost, "/api/read", object{"marks": marks}, nil)
		}
	}
	r.measureEach(ctx, "Mark read", mark(a))
	r.measureEach(ctx, "Mark read, veteran", mark(v))
	a.Knows = func(string) bool { return true }
	r.measureRounds(ctx, maxCalls,
		operation{"Open a small channel", func(int) {
			_, err := a.Open(ctx, inChannel(r.smallChannel())[1], "")
			r.check(err)
		}},
		operation{opSwitch, func(i int) {
			a.openEveryone(ctx, "")
			mark(a)(maxCalls + i)
		}})
	thread := one[string](ctx, r, `
SELECT encode(id, 'hex') FROM ingest.reply_counts JOIN ingest.events USING (community_id, id)
WHERE events.channel_id = 1 ORDER BY abs(descendants - 8), events.seq DESC LIMIT 1`)
	r.measureEach(ctx, "Open a thread", func(int) { a.openEveryone(ctx, thread) })
	r.measureEach(ctx, "Mentions inbox, veteran", func(int) {
		v.call(ctx, http.MethodPost, "/query", []object{
			{"#p": []string{v.Config.PubKey().String()}, "kinds": sim.MessageKinds, "limit": 50},
			{"#p": []string{v.Config.PubKey().String()}, "kinds": []int{46010}, "limit": 50},
		}, nil)
	})
	r.measureEach(ctx, "Canvas of #everyone, which has none", func(int) {
		r.check(a.Stored(ctx, sim.Filter{"kinds": []int{40100}, "#h": []string{everyone}, "limit": 1}))
	})
}

func (r *run) searches(ctx context.Context) {
	for _, s := range []struct {
		name       string
		user, rank int
	}{
		{": common word", typical, 1},
		{": word in 0.5% of messages", typical, 300},
		{": rare word", typical, 30_000},
		{" as a guest: word in 3%", guest, 60},
		{" as a guest: common word", guest, 1},
	} {
		c := r.relay.client(s.user)
		var page struct{ Hits []object }
		r.measureEach(ctx, searchPrefix+s.name, func(int) {
			query := object{"query": prose.Word(s.rank), "prefix": true, "kinds": sim.MessageKinds}
			c.call(ctx, http.MethodPost, "/search", query, &page)
		})
		if s.rank == 1 && len(page.Hits) == 0 {
			r.check(fmt.Errorf("%s%s: no results", searchPrefix, s.name))
		}
	}
}

// directory checks that members, from the first to the last, get all their channels and can be found.
func (r *run) directory(ctx context.Context) {
	seeker := r.relay.client(typical)
	find := func(user int) bool {
		page := get(ctx, seeker, api.FindUsers, api.Paging{Search: nameOf(user)})
		return slices.ContainsFunc(page.Users, func(u api.User) bool { return u.PubKey == keyOf(user).PubKey() })
	}
	r.measureEach(ctx, "Find a person", func(int) { find(r.users - 1) })
	r.measureEach(ctx, "Browse channels", func(int) { get(ctx, seeker, api.ListChannels, api.ChannelQuery{}) })
	samples := min(r.repeats(250), r.users)
	complete := 0
	found := 0
	for i := range samples {
		user := i * (r.users - 1) / (samples - 1)
		a := r.relay.client(user)
		r.check(a.ListChannels(ctx))
		slices.Sort(a.Channels)
		if slices.Equal(a.Channels, r.channelsOf(ctx, user)) {
			complete++
		}
		if find(user) {
			found++
		}
	}
	r.seeChannels = float64(complete) / float64(samples)
	r.found = float64(found) / float64(samples)
}

// channelsOf returns the sorted h values of a user's channels, according to the database.
func (r *run) channelsOf(ctx context.Context, user int) []string {
	key := keyOf(user).PubKey()
	return one[[]string](ctx, r, `
SELECT ARRAY(SELECT c.h FROM ingest.channel_members m
    JOIN ingest.channels c ON (c.community_id, c.id) = (m.community_id, m.channel_id)
    WHERE m.community_id = @community AND m.pubkey = $1 ORDER BY c.h COLLATE "C")`, key[:])
}

func (r *run) loneWrites(ctx context.Context) {
	c := r.relay.client(typical)
	c.connect(ctx)
	defer c.Disconnect()
	n := r.repeats(2000)
	r.measure(ctx, opLoneWrite, n, func() {
		for range n {
			c.publish(ctx, nostr.KindChat, "hello", inChannel(r.smallChannel()))
		}
	})
}

// recruit returns apps for users who are spread over the company. Different offsets select different users.
func (r *run) recruit(offset int) (apps []*client) {
	for i := range r.online {
		apps = append(apps, r.relay.client(firstOrdinary+offset+i*(r.users-firstOrdinary-spare)/r.online))
	}
	return apps
}

// gather connects the apps that stay online.
func (r *run) gather(ctx context.Context) {
	r.crowd = r.recruit(0)
	r.measure(ctx, opConnect, len(r.crowd), func() { each(r.crowd, 4, func(a *client) { a.start(ctx) }) })
	if r.costs[opConnect].rechecks == 0 {
		r.check(fmt.Errorf("no statement contains %q, so access checks cannot be counted", accessCheck))
	}
	c := r.relay.client(owner)
	c.connect(ctx)
	defer c.Disconnect()
	r.postWidely(ctx, c)
	// Fanout checks a subscription at its first event, and the global topic has had none.
	c.publish(ctx, nostr.KindMetadata, fmt.Sprintf(`{"name":%q}`, nameOf(owner)))
	if !r.reduced || r.size != small {
		r.settle(ctx)
		r.awaitRevalidation(ctx)
	}
	r.calibrate(ctx)
}

// postWidely posts in the 20 largest open channels.
func (r *run) postWidely(ctx context.Context, c *client) {
	for n := range 30 {
		if n == 0 || n%3 != 0 && n < 29 {
			c.publish(ctx, nostr.KindChat, "hello", inChannel(n))
		}
	}
}

func (r *run) writes(ctx context.Context) {
	c := r.relay.client(typical)
	c.connect(ctx)
	defer c.Disconnect()
	post := func(tags ...nostr.Tag) func(int) {
		return func(int) { c.publish(ctx, nostr.KindChat, "see you at the standup in ten minutes", tags...) }
	}
	quiet := inChannel(r.smallChannel())
	r.measureMedian(ctx, "Post in #everyone", maxCalls, post(inChannel(0)))
	r.measureMedian(ctx, opPost, maxCalls, post(quiet))
	root := c.publish(ctx, nostr.KindChat, "root", quiet)
	r.settle(ctx)
	r.measureMedian(ctx, opReply, maxCalls, post(quiet, nostr.Tag{"e", root, "", "reply"}))
	c.awaitEndOfOverload(ctx)
	r.settle(ctx)
	r.measureEach(ctx, "Typing in #everyone", func(int) { c.publish(ctx, nostr.KindTyping, "", inChannel(0)) })
	r.measureEach(ctx, "One person comes and goes", func(int) {
		visitor := r.relay.client(r.users - 3)
		visitor.connect(ctx)
		visitor.publish(ctx, nostr.KindPresence, "online")
		visitor.Disconnect()
	})
}

func (r *run) memberships(ctx context.Context) {
	admin := r.relay.client(owner)
	newcomer := r.relay.client(r.users - 1)
	for _, c := range []*client{admin, newcomer} {
		c.connect(ctx)
		defer c.Disconnect()
	}
	command := func(name string, c *client, kind nostr.Kind, tags ...nostr.Tag) {
		r.measure(ctx, name, 1, func() { c.publish(ctx, kind, "", tags...) })
	}
	r.settle(ctx)
	r.measureRounds(ctx, maxCalls,
		operation{opJoin, func(int) { newcomer.publish(ctx, nostr.KindJoinRequest, "", inChannel(0)) }},
		operation{opLeave, func(int) { newcomer.publish(ctx, nostr.KindLeaveRequest, "", inChannel(0)) }})
	hires := 3 // each waits up to 30 seconds for a revalidation
	if r.reduced {
		hires = 7
	}
	r.measureRounds(ctx, hires,
		operation{opHire, func(i int) { admin.publish(ctx, nostr.KindRelayAddMember, "", naming(r.users+i)) }},
		operation{opAfterHire, func(int) {
			r.postWidely(ctx, admin)
			if !r.reduced {
				r.settle(ctx)
				r.awaitRevalidation(ctx)
			}
		}})
	r.provision(ctx, admin)
	command(opBan, admin, nostr.KindBan, naming(firstOrdinary+2)) // recruit skips this user
	r.measureMedian(ctx, opConverse, hires, func(i int) {
		newcomer.publish(ctx, nostr.KindOpenConversation, "", naming(r.users+i))
	})
	r.measureEach(ctx, "Create a channel", func(i int) {
		h := fmt.Sprint("new", i)
		admin.publish(ctx, nostr.KindCreateChannel, "", nostr.Tag{"h", h}, nostr.Tag{"name", h}, nostr.Tag{"unique_name"})
	})
	command("Delete a channel", admin, nostr.KindDeleteChannel, inChannel(29))
}

func (r *run) provision(ctx context.Context, admin *client) {
	var issued struct{ Token string }
	admin.call(ctx, http.MethodPost, "/api/tokens", object{"name": "directory", "scopes": []string{"scim"}}, &issued)
	provider := r.relay.client(owner)
	provider.UseToken(issued.Token)
	key := keyOf(r.users - 2).PubKey()
	person := one[string](ctx, r, `SELECT scim_id::text FROM ingest.people WHERE pubkey = $1`, key[:])
	group := one[string](ctx, r, `SELECT scim_id::text FROM ingest.groups WHERE handle = 'staff'`)
	r.measure(ctx, opSCIM, 1, func() {
		provider.call(ctx, http.MethodPatch, "/scim/v2/Groups/"+group+"?excludedAttributes=members", object{
			"schemas":    []string{"urn:ietf:params:scim:api:messages:2.0:PatchOp"},
			"Operations": []object{{"op": "add", "path": "members", "value": []object{{"value": person}}}},
		}, nil)
	})
	if !slices.Contains(r.channelsOf(ctx, r.users-2), everyone) {
		r.check(errors.New("the person whom SCIM added to staff is not in #everyone"))
	}
}

func (r *run) announce(ctx context.Context) {
	c := r.relay.client(owner)
	c.connect(ctx)
	defer c.Disconnect()
	r.devices = one[int](ctx, r, `
SELECT count(*) FROM workflow.devices JOIN ingest.channel_members USING (community_id, pubkey)
WHERE channel_id = 1 AND role <> 'owner'`)
	r.measure(ctx, "@channel, per device", r.devices, func() {
		start := time.Now()
		c.publish(ctx, nostr.KindChat, "@channel the building is closed", inChannel(0), nostr.Tag{"mention", "channel"})
		for r.pushes.reached() < r.devices && lifecycle.Sleep(ctx, quietTime) {
			if time.Since(start) > 2*answerTimeout {
				r.check(fmt.Errorf("@channel reached %d of %d devices", r.pushes.reached(), r.devices))
			}
		}
		r.announcement = time.Since(start)
	})
}

func (r *run) storms(ctx context.Context) {
	storm := func(name string) {
		r.measure(ctx, name, len(r.crowd), func() {
			each(r.crowd, 64, (*client).Disconnect)
			each(r.crowd, len(r.crowd), func(a *client) { a.reconnect(ctx) })
		})
	}
	storm(opReconnect)
	more := r.recruit(1)
	each(more, 4, func(a *client) { a.start(ctx) })
	r.crowd = append(r.crowd, more...)
	r.settle(ctx)
	storm(opReconnectMore)
	each(r.crowd, 4, func(a *client) { a.openEveryone(ctx, "") })
	r.settle(ctx)
	storm(opReconnectOpen)
	each(r.crowd, 64, (*client).Disconnect)
}
