package e2e_test

import (
	"net/http"
	"strconv"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
)

var matrixColumns = []column{
	{name: "admin of the community and the channel"},
	{name: "signed in", session: true, turn: true},
	{
		name: "turn finished", turn: true,
		revoke:    func(s *scene) { s.turn.finish("done", 0) },
		turnLacks: allRights,
	},
	{
		name: "session revoked", session: true,
		revoke:       (*scene).revokeSession,
		sessionLacks: allRights,
	},
	{
		name:    "admin outside the channel",
		arrange: func(s *scene) { s.joins = false },
		lacks:   channelRights,
	},
	{
		name:    "member outside the channel",
		arrange: func(s *scene) { s.joins = false },
		revoke:  (*scene).demote,
		lacks:   channelRights | moderate,
	},
	{
		name:    "stranger in an open community",
		arrange: func(s *scene) { s.joins = false },
		revoke: func(s *scene) {
			s.c.SetAccess(s, s.host, api.AccessOpen)
			s.c.RemoveMember(s, s.host, s.key("person"))
		},
		lacks:      channelRights | moderate | ownTokens,
		tokenLacks: allRights,
	},
	{
		name: "admin of another community at this host", session: true,
		arrange: func(s *scene) { s.home = "other-" + s.host },
		lacks:   allRights,
	},
	{
		name: "admin of another community at their own host",
		arrange: func(s *scene) {
			s.home = "other-" + s.host
			s.target = s.home
		},
		lacks: sameCommunity | sameChannel,
	},
	{
		name: "removed from the channel", session: true, turn: true, turnLacks: allRights,
		revoke: func(s *scene) {
			s.demote()
			s.command(s.owner, nostr.KindRemoveUser, s.inChannel(), pTag(s.key("person")))
		},
		lacks: channelRights | moderate,
	},
	{
		name:   "left the channel",
		revoke: func(s *scene) { s.command(s.dialPerson(), nostr.KindLeaveRequest, s.inChannel()) },
		lacks:  channelRights,
	},
	{
		name: "removed from the community", session: true, turn: true,
		revoke: func(s *scene) { s.command(s.owner, nostr.KindRelayRemoveMember, pTag(s.key("person"))) },
		lacks:  allRights,
	},
	{name: "demoted in the community", revoke: (*scene).demote, lacks: moderate},
	{
		name: "demoted to a guest of the channel", session: true,
		revoke: (*scene).makeReader,
		lacks:  channelRights&^readChannel | moderate,
	},
	{
		name: "reader of an announcement channel",
		revoke: func(s *scene) {
			s.command(s.owner, nostr.KindEditMetadata, s.inChannel(), nostrtest.Tag("join_role", "guest"))
			s.makeReader()
		},
		lacks: writeChannel | contribute | manageChannel | moderate,
	},
	{
		name:       "demoted to a guest of the community",
		revoke:     (*scene).makeGuest,
		lacks:      roam | moderate,
		agentLacks: allRights,
	},
	{
		name: "guest outside an open channel",
		arrange: func(s *scene) {
			s.joins = false
			s.visibility = "public"
		},
		revoke:     (*scene).makeGuest,
		lacks:      channelRights | roam | moderate,
		agentLacks: allRights,
	},
	{name: "banned", session: true, turn: true, revoke: (*scene).ban, lacks: allRights},
	{
		name: "banned member who owns the channel", session: true, turn: true,
		revoke: func(s *scene) {
			s.demote()
			s.command(s.owner, nostr.KindPutUser, s.inChannel(), pTag(s.key("person")), nostrtest.Tag("role", "owner"))
			s.ban()
		},
		lacks: allRights,
	},
	{
		name: "banned for an hour", session: true, turn: true,
		revoke: func(s *scene) {
			until := strconv.FormatInt(time.Now().Add(time.Hour).Unix(), 10)
			s.command(s.owner, nostr.KindBan, pTag(s.key("person")), nostrtest.Tag("expiration", until))
		},
		lacks: allRights,
	},
	{name: "offboarded", session: true, turn: true, revoke: (*scene).offboard, lacks: allRights},
	{
		name: "banned from an open community",
		revoke: func(s *scene) {
			s.c.SetAccess(s, s.host, api.AccessOpen)
			s.ban()
		},
		lacks: allRights,
	},
	{name: "key replaced", session: true, turn: true, revoke: (*scene).replaceKey, lacks: allRights},
	{
		name: "key replaced in an open community",
		revoke: func(s *scene) {
			s.c.SetAccess(s, s.host, api.AccessOpen)
			s.replaceKey()
		},
		lacks: allRights,
	},
	{name: "leased", revoke: func(s *scene) { s.leasePerson() }},
	{name: "unverified address of a declared owner", revoke: (*scene).claimOwnersAddress},
	{name: "no longer a declared owner", session: true, revoke: (*scene).undeclareOwner, lacks: moderate},
	{name: "left the declared owners' group", revoke: (*scene).leaveOwnersGroup, lacks: moderate},
	{name: "expired lease", session: true, turn: true, revoke: (*scene).expireLease, lacks: allRights},
	{name: "logged out of an open community", revoke: (*scene).logOutOfOpenCommunity, lacks: allRights},
	{
		name: "timed out",
		revoke: func(s *scene) {
			s.demote()
			until := strconv.FormatInt(time.Now().Add(time.Hour).Unix(), 10)
			s.command(s.owner, nostr.KindTimeout, pTag(s.key("person")), nostrtest.Tag("expiration", until))
		},
		lacks: post | moderate,
	},
	{
		// A request to vanish erases data, revokes tokens and removes agents from channels. It does not
		// end the person's memberships.
		name: "vanished", turn: true, turnLacks: allRights,
		revoke: func(s *scene) {
			s.c.AllowVanishing(s, s.host)
			// The request covers its own second, in which the rows must still be able to publish.
			s.command(s.dialPerson(), nostr.KindVanish, nostrtest.Tag("relay", "ALL_RELAYS"), aged(time.Minute))
		},
		agentLacks: channelRights,
		tokenLacks: allRights,
		ownLacks:   ownTokens | ownWebhooks,
	},
	{
		name:       "agent revoked",
		revoke:     func(s *scene) { s.command(s.dialPerson(), nostr.KindRevokeAgent, pTag(s.key("agent"))) },
		agentLacks: allRights,
	},
	{
		name: "channel deleted", turn: true, turnLacks: allRights,
		arrange: func(s *scene) { s.visibility = "public" },
		revoke:  (*scene).deleteChannel,
		lacks:   channelRights | ownWorkflows,
	},
	{
		name: "channel recreated by its owner", turn: true, turnLacks: allRights,
		revoke: func(s *scene) {
			s.command(s.owner, nostr.KindDeleteChannel, s.inChannel())
			s.c.EraseChannel(s, s.host, sceneChannel)
			s.createChannel(s.owner)
		},
		lacks:        channelRights | sameChannel | ownWorkflows,
		limitedLacks: allRights,
	},
	{
		name:    "channel recreated by an outsider",
		arrange: func(s *scene) { s.joins = false },
		revoke: func(s *scene) {
			s.command(s.owner, nostr.KindDeleteChannel, s.inChannel())
			s.c.EraseChannel(s, s.host, sceneChannel)
			outsider := s.dialPerson()
			s.createChannel(outsider)
			s.command(outsider, nostr.KindPutUser, s.inChannel(), pTag(s.key("owner")))
		},
		lacks:        sameChannel | ownWorkflows,
		agentLacks:   channelRights,
		limitedLacks: allRights,
	},
	{
		name: "channel recreated by a former member",
		revoke: func(s *scene) {
			member := s.dialPerson()
			live := member.Subscribe(s.newMessages())
			s.command(s.owner, nostr.KindDeleteChannel, s.inChannel())
			s.c.EraseChannel(s, s.host, sceneChannel)
			live.NextFrame() // fanout has closed the channel's subscriptions
			s.createChannel(member)
			s.command(member, nostr.KindPutUser, s.inChannel(), pTag(s.key("owner")))
		},
		lacks:        sameChannel | ownWorkflows | openSubscriptions,
		agentLacks:   channelRights,
		limitedLacks: allRights,
	},
}

// deleteChannel puts the channel into the trash.
func (s *scene) deleteChannel() {
	s.command(s.owner, nostr.KindDeleteChannel, s.inChannel())
	s.deleted = true
}

// demote makes the person an ordinary member of the community.
func (s *scene) demote() {
	s.command(s.owner, nostr.KindRelayChangeRole, pTag(s.key("person")), nostrtest.Tag("role", "member"))
}

// makeReader makes the person a guest of the channel, and an ordinary member of the community.
func (s *scene) makeReader() {
	s.demote()
	s.command(s.owner, nostr.KindPutUser, s.inChannel(), pTag(s.key("person")), nostrtest.Tag("role", "guest"))
}

// makeGuest makes the person a guest of the community.
func (s *scene) makeGuest() {
	s.command(s.owner, nostr.KindRelayChangeRole, pTag(s.key("person")), nostrtest.Tag("role", "guest"))
}

func (s *scene) ban() { s.command(s.owner, nostr.KindBan, pTag(s.key("person"))) }

func (s *scene) offboard() {
	body := `{"pubkeys":["` + nostrtest.PubKey(s.key("person")).String() + `"]}`
	require.True(s, s.targetOwner().can(http.MethodPost, api.Offboard.Route.Path(), body), s.lastResponse)
}

// replaceKey transfers the person's access to a new key.
func (s *scene) replaceKey() {
	s.c.Set(s, s.host, api.Settings{AllowLoneTransfer: new(true)})
	s.command(s.owner, nostr.KindIdentityArchiveRequest,
		nostrtest.Recovery(s, s.key("person"), s.key("successor"), s.host)...)
}
