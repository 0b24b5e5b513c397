package e2e_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"
	"uuid"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/prereq"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// groupFixture is a closed community with the empty group "design" and the private channel
// "studio". Lead owns the channel, Admin moderates the community from outside it, and Ann and Ben are
// members of the community.
type groupFixture struct {
	*testing.T
	c           *e2e.Cluster
	host        string
	admin, lead *sdk.Client
	socket      *e2e.Client // Lead's
}

const (
	design = "design"
	studio = "studio"
)

func TestGroups(t *testing.T) {
	prereq.Slow(t)
	t.Parallel()
	c := e2e.New(t, e2e.Gateways(2), e2e.Ingests(2))
	for name, test := range map[string]func(*groupFixture){
		"a link follows the group":            testGroupLink,
		"a removal ejects from a huddle":      testGroupHuddle,
		"a notice cannot be hidden or forged": testGroupNotice,
		"mentions are unread for members":     testGroupMentions,
		"approvals need group and channel":    testGroupApprovals,
	} {
		t.Run(name, func(t *testing.T) { test(newGroupFixture(t, c)) })
	}
}

func newGroupFixture(t *testing.T, c *e2e.Cluster) *groupFixture {
	t.Helper()
	f := &groupFixture{T: t, c: c, host: c.CreateCommunity(t, uuid.New().String()+".example", user(t, "owner"))}
	c.SetRole(t, f.host, user(t, "admin"), "admin")
	for _, name := range []string{"lead", "ann", "ben"} {
		c.PutMember(t, f.host, user(t, name))
	}
	f.admin = f.client("admin")
	f.lead = f.client("lead")
	f.socket = f.dial("lead")
	f.inStudio(f.socket, nostr.KindCreateChannel, nostrtest.Tag("name", "Studio"), nostrtest.Tag("private"))
	f.create(design)
	return f
}

func (f *groupFixture) key(name string) nostr.PubKey { return nostrtest.PubKey(user(f.T, name)) }

func (f *groupFixture) p(name string) nostrtest.Option { return pTag(user(f.T, name)) }

func (f *groupFixture) keys(names ...string) (keys []nostr.PubKey) {
	for _, name := range names {
		keys = append(keys, f.key(name))
	}
	return keys
}

func (f *groupFixture) client(name string) *sdk.Client {
	relay := sdk.New(sdk.Config{
		URL: "ws://" + f.host, Addr: strings.TrimPrefix(f.c.Gateway(1), "ws://"), Key: nostrtest.Key(user(f.T, name)),
	})
	f.Cleanup(relay.Close)
	return relay
}

func (f *groupFixture) dial(name string) *e2e.Client {
	return e2e.DialHost(f.T, f.c.Gateway(0), f.host, user(f.T, name))
}

func (f *groupFixture) inStudio(from *e2e.Client, k nostr.Kind, opts ...nostrtest.Option) *nostr.Event {
	f.Helper()
	return from.MustPublish(append(opts, nostrtest.Kind(k), nostrtest.Channel(studio), unique())...)
}

func (f *groupFixture) create(handle string) {
	f.Helper()
	_, err := api.CreateGroup.Call(f.Context(), f.admin, api.GroupRequest{Handle: handle})
	require.NoError(f, err)
}

func (f *groupFixture) add(handle string, names ...string) {
	f.Helper()
	_, err := api.UpdateGroup.Call(f.Context(), f.admin, api.GroupUpdate{Handle: handle, Add: f.keys(names...)})
	require.NoError(f, err)
}

func (f *groupFixture) remove(handle string, names ...string) {
	f.Helper()
	_, err := api.UpdateGroup.Call(f.Context(), f.admin, api.GroupUpdate{Handle: handle, Remove: f.keys(names...)})
	require.NoError(f, err)
}

func (f *groupFixture) link(handle string) {
	f.Helper()
	require.NoError(f, errOf(api.LinkGroup.Call(f.Context(), f.lead, api.GroupLink{Handle: handle, Channel: studio})))
}

func (f *groupFixture) workflows() *workflowFixture {
	return &workflowFixture{
		channelFixture: &channelFixture{T: f.T, c: f.c, id: studio, owner: f.socket},
		workflow:       uuid.New().String(), live: f.socket.Subscribe(inChannel(studio)),
	}
}

// requireMembers waits for the signed member list that the first of names can read. A loaded machine
// may leave part of a change to the background job.
func (f *groupFixture) requireMembers(names ...string) {
	f.Helper()
	var want []string
	for _, key := range f.keys(names...) {
		want = append(want, key.String())
	}
	slices.Sort(want)
	f.dial(names[0]).QueryUntil(func(lists []*nostr.Event) bool {
		var got []string
		for _, list := range lists {
			for tag := range list.Tags.All("p") {
				got = append(got, tag.Value())
			}
		}
		slices.Sort(got)
		return slices.Equal(want, got)
	}, ofKinds(nostr.KindChannelMembers))
}

func studioChat() nostr.Filter {
	filter := inChannel(studio)
	filter.Kinds = []nostr.Kind{nostr.KindChat}
	return filter
}

func testGroupLink(f *groupFixture) {
	f.add(design, "ann")
	f.link(design)
	f.requireMembers("lead", "ann")
	f.add(design, "ben")
	f.requireMembers("lead", "ann", "ben")
	linked, err := api.ListGroups.Call(f.Context(), f.lead, api.GroupQuery{Channel: studio})
	require.NoError(f, err)
	require.Equal(f, []api.Group{{Handle: design, Name: design, Source: api.SourceManual, MemberCount: 2}}, linked.Groups)

	filter := studioChat()
	filter.Limit = new(0)
	live := f.dial("ann").Subscribe(filter)
	f.remove(design, "ann")
	f.inStudio(f.socket, nostr.KindChat)
	require.Equal(f, wire.LabelClosed, live.NextFrame().Label, "the subscription must close before the next message")
	f.requireMembers("lead", "ben")

	// Readmission to the community does not restore a group.
	f.c.RemoveMember(f.T, f.host, user(f.T, "ben"))
	f.c.PutMember(f.T, f.host, user(f.T, "ben"))
	f.add(design, "ann")
	f.requireMembers("lead", "ann")
	require.NoError(f, errOf(api.DeleteGroup.Call(f.Context(), f.admin, api.GroupRef{Handle: design})))
	f.requireMembers("lead")
	awaitAudit(f.T, f.c, f.host, user(f.T, "owner"), "group.deleted")
}

func testGroupNotice(f *groupFixture) {
	w := f.workflows()
	w.accepted(w.save(f.socket, "name: Echo\ntrigger: {on: message_posted}\n"+
		"steps: [{id: a, action: request_approval, from: any, message: '{{trigger.text}}'}]"))
	f.add(design, "admin")
	f.link(design)
	notice := w.await(nostr.KindChat)

	// The admin now acts as an owner of the channel.
	admin := f.dial("admin")
	w.requireRejected("not yours to delete", admin, nostr.KindDeleteEvent, eTag(notice))
	_, response := e2e.Manage(f.T, f.c.Gateway(0), f.host, user(f.T, "admin"), "banevent", `["`+notice.ID.String()+`"]`)
	require.Contains(f, response, "cannot be deleted")
	require.Len(f, f.socket.Query(studioChat()), 1)
	w.requireRejected("only the relay", admin, nostr.KindChat, nostrtest.Tag(kind.NoticeTag, "member_joined"))

	f.inStudio(admin, nostr.KindChat, nostrtest.Content("ordinary"))
	request := w.await(nostr.KindApprovalRequested)
	require.Contains(f, request.Content, "ordinary")
	var list api.RunList
	require.NoError(f, callPath(f.Context(), f.lead, http.MethodGet, w.runsPath(), nil, &list))
	require.Len(f, list.Runs, 1, "the notice must trigger nothing")
}

func testGroupMentions(f *groupFixture) {
	mention := nostrtest.Tag(api.GroupTag, design)
	mentionsOf := func(name string) (ids []nostr.ID) {
		summary, err := api.GetUnread.Call(f.Context(), f.client(name), api.UnreadQuery{})
		require.NoError(f, err)
		for _, u := range slices.Concat(summary.Channels, summary.Threads) {
			ids = append(ids, u.MentionIDs...)
		}
		return ids
	}
	f.inStudio(f.socket, nostr.KindPutUser, f.p("ann"))
	f.inStudio(f.socket, nostr.KindPutUser, f.p("owner"))
	f.add(design, "ann", "ben")
	f.inStudio(f.socket, nostr.KindChat, mention, aged(time.Minute)) // before they joined the group
	soon := nostrtest.CreatedAt(time.Now().Unix() + 5)
	root := f.inStudio(f.socket, nostr.KindChat, mention, soon)
	reply := f.inStudio(f.socket, nostr.KindChat, mention, soon, replyTo(root))
	require.Equal(f, []nostr.ID{root.ID, reply.ID}, mentionsOf("ann"))
	require.Empty(f, mentionsOf("ben"), "he cannot read the channel")
	require.Empty(f, mentionsOf("owner"), "she is not in the group")
}

func testGroupApprovals(f *groupFixture) {
	f.c.PutMember(f.T, f.host, user(f.T, "visitor"))
	f.inStudio(f.socket, nostr.KindPutUser, f.p("ann"))
	f.inStudio(f.socket, nostr.KindPutUser, f.p("admin"))
	f.inStudio(f.socket, nostr.KindPutUser, f.p("visitor"), nostrtest.Tag("role", "guest"))
	w := f.workflows()
	w.accepted(w.save(f.socket, gatedWorkflow("group:design", "approved")))
	w.accepted(w.send(f.socket, nostr.KindTriggerWorkflow, w.workflow))
	require.Contains(f, w.await(nostr.KindWorkflowFailed).Content, "no_approver")

	f.add(design, "ann", "ben", "visitor")
	w.accepted(w.send(f.socket, nostr.KindTriggerWorkflow, w.workflow))
	request := w.await(nostr.KindApprovalRequested)
	for _, name := range []string{"ann", "ben", "visitor", "admin"} {
		asked := slices.ContainsFunc(request.Tags, func(t nostr.Tag) bool { return t.Value() == f.key(name).String() })
		require.Equal(f, name == "ann", asked, name)
	}
	grant := func(name string) e2e.Verdict { return w.send(f.dial(name), nostr.KindGrantApproval, request.DTag()) }
	f.add(design, "admin")
	w.rejected("not the designated approver", grant("admin"))
	w.rejected("not the designated approver", grant("lead"))
	w.rejected("not the designated approver", grant("visitor"))
	w.rejected("approval not found", grant("ben"))
	w.accepted(grant("ann"))
}
