package e2e_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// matrixReaders are the events' author, the user in their p tags, the community's owner, an
// unrelated member and a non-member.
var matrixReaders = []string{"author", "recipient", "owner", "other", "nonmember"}

// accessMatrix holds events of every restricted kind, and a few public ones, in every scope where
// they can occur.
type accessMatrix struct {
	*testing.T
	c       *e2e.Cluster
	host    string
	clients map[string]*e2e.Client
	// Channel IDs. Only the author and the recipient are members of the private channel.
	open, private, lobby string
	conversation         string
	roots                map[string]*nostr.Event // thread roots, by channel
	events               []scopedEvent
}

// scopedEvent is an event with its channel, which is empty for the global topic.
type scopedEvent struct {
	*nostr.Event
	channel string
}

// testAccessMatrix checks every reader on every read path against the kind registry.
//
// New kinds are covered automatically, but one that needs special setup requires an entry in
// specialKinds. Add new read paths to readPaths or queryModes.
func testAccessMatrix(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	mx := &accessMatrix{
		T: t, c: c, host: c.CreateCommunity(t, "matrix.example", user(t, "owner")), clients: map[string]*e2e.Client{},
		open: "matrix-open", private: "matrix-private", lobby: "matrix-lobby", roots: map[string]*nostr.Event{},
	}
	for _, name := range []string{"author", "recipient", "other"} {
		c.PutMember(t, mx.host, user(t, name))
	}
	for i, name := range matrixReaders[:4] {
		client := e2e.ConnectHost(t, c.Gateway(i), mx.host, user(t, name))
		var attested []nostrtest.Option
		if name == "author" { // some kinds require the author to be the recipient's agent
			attested = append(attested, attestedBy(t, user(t, "recipient"), user(t, name), ""))
		}
		require.True(t, client.Authenticate("ws://"+mx.host, attested...).OK)
		mx.clients[name] = client
	}
	author, owner := mx.clients["author"], mx.clients["owner"]
	owner.MustPublish(nostrtest.Kind(nostr.KindCreateChannel), nostrtest.Channel(mx.open))
	owner.MustPublish(nostrtest.Kind(nostr.KindCreateChannel), nostrtest.Channel(mx.lobby))
	author.MustPublish(nostrtest.Kind(nostr.KindCreateChannel), nostrtest.Channel(mx.private), nostrtest.Tag("private"))
	author.MustPublish(nostrtest.Kind(nostr.KindPutUser), nostrtest.Channel(mx.private), pTag(user(t, "recipient")))
	live := mx.subscribeAll()
	mx.publishAll()
	mx.checkLive(live)
	c.Settle(t, mx.host) // a workflow run's status events would change the counts
	mx.checkStored()
	mx.checkModes()
	mx.checkLookups()
}

// canRead returns the expected access, based on channel membership and the kind registry.
func (mx *accessMatrix) canRead(reader string, e *scopedEvent) bool {
	if reader == "nonmember" || (e.channel == mx.private && reader != "author" && reader != "recipient") {
		return false
	}
	return kind.AudienceOf(e.Event).Has(nostrtest.PubKey(user(mx.T, reader)), reader == "owner")
}

// specialKinds creates events of the kinds that send cannot publish directly.
var specialKinds = map[nostr.Kind]func(mx *accessMatrix) scopedEvent{
	nostr.KindReminder: func(mx *accessMatrix) scopedEvent {
		return scopedEvent{Event: mx.clients["author"].MustPublish(remindIn(3600, "gate", pTag(user(mx.T, "recipient")))...)}
	},
	nostr.KindJoinRequest: func(mx *accessMatrix) scopedEvent {
		return scopedEvent{
			mx.clients["author"].MustPublish(nostrtest.Kind(nostr.KindJoinRequest), nostrtest.Channel(mx.lobby)), mx.lobby,
		}
	},
	nostr.KindReadPositions: func(mx *accessMatrix) scopedEvent {
		recipient := user(mx.T, "recipient")
		notices := mx.clients["recipient"].Subscribe(kindAddressedTo(nostr.KindReadPositions, recipient))
		defer notices.Close()
		marks := `{"marks":[{"channel":"` + mx.private + `"}]}`
		status, body := e2e.Post(mx.T, mx.c.Gateway(0), mx.host, recipient, "/api/read", marks)
		require.Equal(mx, http.StatusOK, status, body)
		return scopedEvent{Event: notices.Next()}
	},
	nostr.KindNotificationsChanged: func(mx *accessMatrix) scopedEvent {
		recipient := user(mx.T, "recipient")
		notices := mx.clients["recipient"].Subscribe(kindAddressedTo(nostr.KindNotificationsChanged, recipient))
		defer notices.Close()
		status, body := e2e.Post(mx.T, mx.c.Gateway(0), mx.host, recipient, "/api/notifications/preferences",
			`{"keywords":["matrix"]}`)
		require.Equal(mx, http.StatusOK, status, body)
		return scopedEvent{Event: notices.Next()}
	},
	nostr.KindMemberAdded: func(mx *accessMatrix) scopedEvent {
		mx.clients["owner"].MustPublish(nostrtest.Kind(nostr.KindPutUser), nostrtest.Channel(mx.lobby),
			pTag(user(mx.T, "recipient")))
		return mx.notification(nostr.KindMemberAdded)
	},
	nostr.KindMemberRemoved: func(mx *accessMatrix) scopedEvent {
		mx.clients["owner"].MustPublish(nostrtest.Kind(nostr.KindRemoveUser), nostrtest.Channel(mx.lobby),
			pTag(user(mx.T, "recipient")))
		return mx.notification(nostr.KindMemberRemoved)
	},
	nostr.KindOpenConversation: func(mx *accessMatrix) scopedEvent {
		ev, response := mx.command(nostr.KindOpenConversation, pTag(user(mx.T, "recipient")))
		mx.conversation = response.Channel
		return scopedEvent{Event: ev}
	},
	nostr.KindAddToConversation: func(mx *accessMatrix) scopedEvent {
		ev, _ := mx.command(nostr.KindAddToConversation, nostrtest.Channel(mx.conversation), pTag(user(mx.T, "other")))
		return scopedEvent{Event: ev}
	},
	nostr.KindHideConversation: func(mx *accessMatrix) scopedEvent {
		ev, _ := mx.command(nostr.KindHideConversation, nostrtest.Channel(mx.conversation))
		return scopedEvent{Event: ev}
	},
	nostr.KindSendLater:       (*accessMatrix).pendingSend,
	nostr.KindSendLaterStatus: (*accessMatrix).failSend,
	nostr.KindTriggerWorkflow: (*accessMatrix).triggerWorkflow,
	nostr.KindGrantApproval:   func(mx *accessMatrix) scopedEvent { return mx.decide(nostr.KindGrantApproval) },
	nostr.KindDenyApproval:    func(mx *accessMatrix) scopedEvent { return mx.decide(nostr.KindDenyApproval) },
	nostr.KindHiddenConversations: func(mx *accessMatrix) scopedEvent {
		found := mx.clients["author"].Query(hiddenListFilter(mx.T, "author"))
		require.Len(mx, found, 1)
		return scopedEvent{Event: found[0]}
	},
}

// command sends a conversation command as the author.
func (mx *accessMatrix) command(k nostr.Kind, opts ...nostrtest.Option) (*nostr.Event, conversation) {
	mx.Helper()
	ev := mx.clients["author"].Sign(append(opts, nostrtest.Kind(k), unique())...)
	return ev, readConversation(mx.T, mx.clients["author"].Publish(ev))
}

// notification returns the recipient's membership notification for the lobby.
func (mx *accessMatrix) notification(k nostr.Kind) scopedEvent {
	mx.Helper()
	for _, ev := range mx.clients["recipient"].Query(kindAddressedTo(k, user(mx.T, "recipient"))) {
		if h, _ := ev.Tags.First("h"); h == mx.lobby {
			return scopedEvent{Event: ev}
		}
	}
	require.FailNow(mx, "no notification found")
	return scopedEvent{}
}

// searchWord is the content of every unencrypted event that send publishes.
const searchWord = "gatekeeping"

// sharedDTag satisfies the d tag rules of every kind.
var sharedDTag = strings.Repeat("0a", 32)

// send publishes an event with every tag that a kind or a read path requires.
func (mx *accessMatrix) send(k nostr.Kind, channel string, opts ...nostrtest.Option) *nostr.Event {
	mx.Helper()
	opts = append(opts, nostrtest.Kind(k), pTag(user(mx.T, "recipient")), nostrtest.Tag("d", sharedDTag),
		nostrtest.Content(searchWord), unique(),
		nostrtest.Tag("agent", nostrtest.PubKey(user(mx.T, "author")).String()), nostrtest.Tag("frame", "telemetry"))
	if kind.Of(k).Shape.Encrypted {
		opts = append(opts, encrypted(searchWord))
	}
	if channel != "" {
		opts = append(opts, nostrtest.Channel(channel))
	}
	if root := mx.roots[channel]; root != nil {
		opts = append(opts, nostrtest.Tag("e", root.ID.String(), "", "reply"))
	}
	ev := mx.clients["author"].Sign(opts...)
	require.Equal(mx, e2e.Verdict{OK: true}, mx.clients["author"].Publish(ev),
		"kind %d needs an entry in specialKinds", k)
	mx.events = append(mx.events, scopedEvent{ev, channel})
	return ev
}

// unsupportedKinds are in the registry but not accepted by the relay.
var unsupportedKinds = append(kind.List(func(r kind.Rules) bool { return r.Sender == kind.Unsupported }),
	nostr.KindPushLease)

func (mx *accessMatrix) publishAll() {
	mx.Helper()
	for _, channel := range []string{mx.open, mx.private} {
		mx.roots[channel] = mx.send(nostr.KindChat, channel)
		for _, k := range []nostr.Kind{nostr.KindChat, nostr.KindReaction, nostr.KindMessageEdit} {
			mx.send(k, channel)
		}
	}
	mx.send(nostr.KindText, "")
	kinds := kind.List(func(r kind.Rules) bool { return r.Readers != kind.Public && r.Class != kind.Unstored })
	slices.SortStableFunc(kinds, func(x, y nostr.Kind) int { // relay-signed kinds depend on earlier commands
		return cmp.Compare(kind.Of(x).Sender, kind.Of(y).Sender)
	})
	for _, k := range kinds {
		switch {
		case slices.Contains(unsupportedKinds, k):
			ev := mx.clients["author"].Sign(nostrtest.Kind(k), nostrtest.Tag("d", sharedDTag))
			require.False(mx, mx.clients["author"].Publish(ev).OK, "kind %d is no longer unsupported", k)
		case specialKinds[k] != nil:
			mx.events = append(mx.events, specialKinds[k](mx))
		default:
			mx.send(k, "")
			if kind.Of(k).Scope == kind.Optional {
				mx.send(k, mx.open)
				mx.send(k, mx.private)
			}
		}
	}
}

// subscribeAll opens a live subscription per reader and topic.
func (mx *accessMatrix) subscribeAll() map[string]map[string]*e2e.Sub {
	mx.Helper()
	none := 0
	live := map[string]map[string]*e2e.Sub{}
	for reader, client := range mx.clients {
		live[reader] = map[string]*e2e.Sub{"": client.Subscribe(nostr.Filter{Limit: &none})}
		for _, channel := range []string{mx.open, mx.private, mx.lobby} {
			f := inChannel(channel)
			f.Limit = &none
			live[reader][channel] = client.Subscribe(f)
		}
	}
	return live
}

// checkLive checks the events that each subscription received.
func (mx *accessMatrix) checkLive(live map[string]map[string]*e2e.Sub) {
	mx.Helper()
	markers := map[string]nostr.ID{"": mx.clients["author"].MustPublish(unique()).ID}
	for _, channel := range []string{mx.open, mx.lobby, mx.private} {
		markers[channel] = mx.clients["author"].MustPublish(nostrtest.Kind(nostr.KindChat),
			nostrtest.Channel(channel), unique()).ID
	}
	for reader, subs := range live {
		for channel, s := range subs {
			if channel == mx.private && reader != "author" && reader != "recipient" {
				continue // receives no marker; checked below
			}
			var got []string
			for ev := s.Next(); ev.ID != markers[channel]; ev = s.Next() {
				got = append(got, ev.ID.String())
			}
			mx.requireExactly(reader, got, func(e *scopedEvent) bool { return e.channel == channel },
				"live in "+strconv.Quote(channel))
		}
	}
	for _, reader := range []string{"owner", "other"} {
		live[reader][mx.private].RequireEmpty()
	}
}

// requireExactly requires got to contain each matching, readable event once, and none of the
// matrix's other events.
func (mx *accessMatrix) requireExactly(reader string, got []string, matches func(e *scopedEvent) bool, path string) {
	mx.Helper()
	found := map[string]int{}
	for _, id := range got {
		found[id]++
	}
	for i := range mx.events {
		e := &mx.events[i]
		want := 0
		if matches(e) && mx.canRead(reader, e) {
			want = 1
		}
		require.Equal(mx, want, found[e.ID.String()], "%s, %s: kind %d in %q", path, reader, e.Kind, e.channel)
	}
}

type namedFilter struct {
	name   string
	filter nostr.Filter
}

func (q *namedFilter) matches(e *scopedEvent) bool {
	f := q.filter
	channels, scoped := f.Tag('h')
	f.Tags = slices.DeleteFunc(slices.Clone(f.Tags), func(c nostr.TagCondition) bool { return c.Name == 'h' })
	return kind.Of(e.Kind).Class != kind.Ephemeral && f.Match(e.Event) && (!scoped || slices.Contains(channels, e.channel))
}

// filters returns one filter of each type. Filters on constrained kinds are limited to the reader's
// own key.
func (mx *accessMatrix) filters(reader string) []namedFilter {
	var all []nostr.ID
	for i := range mx.events {
		all = append(all, mx.events[i].ID)
	}
	self := nostrtest.PubKey(user(mx.T, reader))
	tag := func(name byte, values ...string) []nostr.TagCondition {
		return []nostr.TagCondition{{Name: name, Values: values}}
	}
	list := []namedFilter{
		{"everything", nostr.Filter{}},
		{"ids", nostr.Filter{IDs: all}},
		{"author", byAuthor(user(mx.T, "author"))},
		{"p", nostr.Filter{Tags: tag('p', nostrtest.PubKey(user(mx.T, "recipient")).String())}},
		{"d", nostr.Filter{Tags: tag('d', sharedDTag)}},
		{"e", nostr.Filter{Tags: tag('e', mx.roots[mx.open].ID.String(), mx.roots[mx.private].ID.String())}},
		{"channels", nostr.Filter{Tags: tag('h', mx.open, mx.private, mx.lobby)}},
		{"kinds", nostr.Filter{Kinds: kind.List(func(r kind.Rules) bool {
			return r.Readers != kind.Public && r.Constraint == kind.Unconstrained
		})}},
	}
	for _, k := range kind.List(func(r kind.Rules) bool { return r.Constraint != kind.Unconstrained }) {
		f := nostr.Filter{Kinds: []nostr.Kind{k}, Tags: tag('p', self.String())}
		if kind.Of(k).Constraint == kind.OwnAuthor {
			f = nostr.Filter{Kinds: []nostr.Kind{k}, Authors: []nostr.PubKey{self}}
		}
		list = append(list, namedFilter{"kind " + strconv.Itoa(int(k)), f})
	}
	return list
}

// readPaths are the ways to query stored events. Each returns event IDs.
var readPaths = map[string]func(mx *accessMatrix, reader string, f nostr.Filter) []string{
	"REQ": func(mx *accessMatrix, reader string, f nostr.Filter) []string {
		if mx.clients[reader] == nil {
			return nil // the non-member has no connection
		}
		return ids(mx.clients[reader].Query(f))
	},
	"/query": func(mx *accessMatrix, reader string, f nostr.Filter) []string { return mx.queryWith(reader, f, "") },
	"/query page": func(mx *accessMatrix, reader string, f nostr.Filter) []string {
		return mx.queryWith(reader, f, `,"page":1`)
	},
	"/query before_id": func(mx *accessMatrix, reader string, f nostr.Filter) []string {
		return mx.queryWith(reader, f, fmt.Sprintf(`,"until":%d,"before_id":"%s"`, time.Now().Unix()+60, nostr.ID{}))
	},
}

// queryWith calls /query with extra JSON fields appended to the filter.
func (mx *accessMatrix) queryWith(reader string, f nostr.Filter, extra string) []string {
	mx.Helper()
	body := string(f.AppendJSON(nil))
	if body == "{}" {
		extra = strings.TrimPrefix(extra, ",")
	}
	return mx.query(reader, strings.TrimSuffix(body, "}")+extra+"}")
}

// query calls /query with one JSON filter and returns the event IDs.
func (mx *accessMatrix) query(reader, filter string) (found []string) {
	mx.Helper()
	status, response := e2e.Post(mx.T, mx.c.Gateway(1), mx.host, user(mx.T, reader), "/query", "["+filter+"]")
	if reader == "nonmember" {
		require.Equal(mx, http.StatusForbidden, status)
		require.JSONEq(mx,
			`{"code":"relay_membership_required","error":"relay_membership_required","message":"not a relay member"}`, response)
		return nil
	}
	require.Equal(mx, http.StatusOK, status, response)
	var events []struct{ ID string }
	require.NoError(mx, json.Unmarshal([]byte(response), &events))
	for _, ev := range events {
		found = append(found, ev.ID)
	}
	return found
}

func (mx *accessMatrix) checkStored() {
	mx.Helper()
	for _, reader := range matrixReaders {
		list := mx.filters(reader)
		if reader == "nonmember" {
			list = list[:1]
		}
		for _, q := range list {
			stored := 0
			for path, try := range readPaths {
				if path != "REQ" && len(q.filter.Kinds) == 1 {
					continue // too many combinations; HTTP constraints are checked below
				}
				got := try(mx, reader, q.filter)
				stored = len(got)
				mx.requireExactly(reader, got, q.matches, path+" "+q.name)
			}
			mx.checkCounts(reader, q, stored)
		}
	}
	// Every path rejects a filter on a constrained kind that is not limited to the reader's key.
	for _, k := range kind.List(func(r kind.Rules) bool { return r.Constraint != kind.Unconstrained }) {
		f := nostr.Filter{Kinds: []nostr.Kind{k}}
		reason := kind.FilterRejection(&f, nil)
		require.Equal(mx, "restricted: "+reason, mx.clients["other"].RequireRejected(f))
		for _, path := range []string{"/query", "/count"} {
			status, response := e2e.Post(mx.T, mx.c.Gateway(0), mx.host, user(mx.T, "other"), path,
				"["+string(f.AppendJSON(nil))+"]")
			require.Equal(mx, http.StatusForbidden, status)
			require.JSONEq(mx, `{"code":"forbidden","error":"restricted: `+reason+`"}`, response)
		}
	}
}

// checkCounts requires COUNT and /count to agree with the number of events returned.
func (mx *accessMatrix) checkCounts(reader string, q namedFilter, stored int) {
	mx.Helper()
	status, response := e2e.Post(mx.T, mx.c.Gateway(0), mx.host, user(mx.T, reader), "/count",
		"["+string(q.filter.AppendJSON(nil))+"]")
	if reader == "nonmember" {
		require.Equal(mx, http.StatusForbidden, status)
		return
	}
	require.EqualValues(mx, stored, mx.clients[reader].Count(q.filter), "COUNT %s, %s", q.name, reader)
	var counted struct{ Count int }
	require.NoError(mx, json.Unmarshal([]byte(response), &counted), response)
	require.Equal(mx, stored, counted.Count, "/count %s, %s", q.name, reader)
}
