package access_test

import (
	"slices"

	"github.com/apiary-relay/apiary/pkg/model/access"
)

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
		isNext := role == "admin" || role == "member" && c.channels[h].private && !c.anyWithRole(h, "admin", c.mayManage)
		return isNext && c.isOwnerless(h) && c.mayManage(user)
	}),
}

func isBarred(c *community, user, _ string) any { return !c.counts(user) }

func (c *community) isListed(user string) bool {
	return !c.isRetired(user) && !c.hasBan(user) && !c.hasBan(c.agents[user].owner)
}

// counts reports whether the user's roles count.
func (c *community) counts(user string) bool { return c.isListed(user) && !c.agents[user].suspended }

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
		{"project", "suspended"}: "admin", {"old", "expiring agent"}: "admin",
		{"team", "banned admin"}: "admin", {"team", "guest"}: "admin", {"team", "member's agent"}: "admin",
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
