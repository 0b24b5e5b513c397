package access_test

import (
	"cmp"
	"slices"

	"github.com/apiary-relay/apiary/pkg/model/access"
)

// formerRank is stored with every ban.
const formerRank = access.RoleOwner

var banProbes = []probe{
	userProbe("Barred", access.Barred("mc.id", "mu.key"), nothing, isBarred),
	userProbe("ActiveRole", access.ActiveRole("mc.id", "mu.key"), nothing,
		func(c *community, user, _ string) any { return c.unlessBarred(user, c.user(user).Role) }),
	userProbe("ActiveChannelRole", access.ActiveChannelRole("mc.id", "ch.id", "mu.key"), allChannels,
		func(c *community, user, h string) any { return c.unlessBarred(user, c.channelRoles[pair{h, user}]) }),
	{
		name: "workflow.barred_keys", want: isBarred,
		query: forUsers(nothing, `(mc.id, mu.key) IN (SELECT * FROM workflow.barred_keys)`),
	},
	userProbe("HasBan", access.HasBan("mc.id", "mu.key"), nothing,
		func(c *community, user, _ string) any { return c.hasBan(user) }),
	userProbe("Listed", access.Listed("mc.id", "mu.key"), nothing,
		func(c *community, user, _ string) any { return c.isListed(user) }),
	userProbe("MayManage", access.MayManage("mc.id", "mu.key"), nothing,
		func(c *community, user, _ string) any { return c.mayManage(user) }),
	userProbe("Ownerless", access.Ownerless("mc.id", "ch"), allChannels,
		func(c *community, _, h string) any { return c.isOwnerless(h) }),
	userProbe("StandsIn", access.StandsIn("mc.id", "ch", "mu.key"), allChannels, func(c *community, user, h string) any {
		role := c.channelRoles[pair{h, user}]
		exists := func(user string) bool { return !c.isRetired(user) }
		precedes := func(user string) bool { return exists(user) && !c.isGuest(user) && c.agents[user].owner == "" }
		isNext := role == "admin" || role == "member" && c.channels[h].private && !c.anyWithRole(h, "admin", precedes)
		return isNext && !c.channels[h].conversation && !c.anyWithRole(h, "owner", exists) && c.mayManage(user)
	}),
	userProbe("Rank", access.Rank("mc.id", "mu.key"), nothing, func(c *community, user, _ string) any {
		if c.hasBan(user) || c.hasBan(c.agents[user].owner) {
			return cmp.Or(c.roles[user], formerRank)
		}
		return c.roles[user]
	}),
}

func isBarred(c *community, user, _ string) any { return !c.counts(user) }

func (c *community) isListed(user string) bool {
	return !c.isRetired(user) && !c.hasBan(user) && !c.hasBan(c.agents[user].owner)
}

// counts reports whether the user's roles count.
func (c *community) counts(user string) bool {
	return c.isListed(user) && !c.agents[user].suspended && !c.lacksOwner(user)
}

func (c *community) mayManage(user string) bool {
	return c.counts(user) && !c.isGuest(user) && c.agents[user].owner == ""
}

func (c *community) isOwnerless(h string) bool {
	return !c.channels[h].conversation && !c.anyWithRole(h, "owner", c.counts)
}

func (c *community) anyWithRole(h, role string, test func(user string) bool) bool {
	return slices.ContainsFunc(users, func(user string) bool {
		return c.channelRoles[pair{h, user}] == role && test(user)
	})
}

// abandonedCommunity returns a community of private channels, whose owners and admins have lost access in various ways.
func abandonedCommunity() *community {
	c := newCommunity("abandoned", "closed")
	// These have access only here.
	delete(c.bans, "suspended")
	delete(c.agents, "expiring agent")
	c.leases["suspended"] = past
	c.channelRoles = map[pair]string{
		{"lobby", "suspended"}: "owner", {"lobby", "admin"}: "admin",
		{"project", "archived"}: "admin", {"old", "expiring agent"}: "admin",
		{"team", "imported"}: "owner", {"team", "replaced"}: "owner",
		{"team", "guest"}: "admin", {"team", "member's agent"}: "admin",
	}
	for h, ch := range c.channels {
		ch.private = true
		c.channels[h] = ch
		c.channelRoles[pair{h, "member"}] = "member"
	}
	return c
}

func (c *community) unlessBarred(user string, role any) any {
	if barred, _ := isBarred(c, user, "").(bool); barred {
		return ""
	}
	return role
}

// leaversCommunity is like abandonedCommunity, but no key is retired, and bans have removed their keys' roles.
func leaversCommunity() *community {
	c := abandonedCommunity()
	c.name = "leavers"
	c.identities = map[string]identity{"archived": {}}
	delete(c.roles, "banned admin")
	delete(c.roles, "pardoned")
	c.channelRoles = map[pair]string{
		{"lobby", "replaced"}: "owner", {"lobby", "admin"}: "admin",
		{"old", "archived"}: "owner", {"old", "admin"}: "admin",
		{"project", "replaced"}: "admin", {"project", "member"}: "member",
		{"team", "banned admin"}: "admin", {"team", "member"}: "member",
	}
	return c
}
