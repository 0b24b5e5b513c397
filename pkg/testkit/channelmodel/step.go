package channelmodel

import (
	"slices"

	"pgregory.net/rapid"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// Step is a command and its expected outcome.
type Step struct {
	// Actor is the sender's public key.
	Actor string
	// Kind and Tags form the command. The caller adds the h tag.
	Kind nostr.Kind
	Tags nostr.Tags
	// Allowed reports whether the relay should accept the command.
	Allowed bool
	// After is the resulting state. It is unchanged if the command is rejected.
	After Channel
	// Signed lists the state kinds that the relay should republish, in ascending order.
	Signed []nostr.Kind
}

var (
	signsMetadata = []nostr.Kind{nostr.KindChannelMetadata}
	signsMembers  = []nostr.Kind{nostr.KindChannelAdmins, nostr.KindChannelMembers}
	signsAll      = []nostr.Kind{
		nostr.KindChannelMetadata, nostr.KindChannelAdmins, nostr.KindChannelMembers, nostr.KindChannelRoles,
	}
)

// Pick draws uniformly from list. rapid.SampledFrom is heavily biased toward the first elements.
func Pick[T any](t *rapid.T, label string, list ...T) T {
	const bits = 10
	n := 0
	for _, bit := range rapid.SliceOfN(rapid.Bool(), bits, bits).Draw(t, label) {
		n <<= 1
		if bit {
			n++
		}
	}
	return list[n*len(list)>>bits]
}

// commands lists the command generators with their relative weights.
var commands = []struct {
	weight int
	draw   func(c *Channel, t *rapid.T, actor, target string) Step
}{
	{1, func(c *Channel, t *rapid.T, actor, _ string) Step {
		return c.Create(actor, Pick(t, "private", false, true))
	}},
	{6, func(c *Channel, t *rapid.T, actor, target string) Step {
		return c.Put(actor, target, Pick(t, "role", "", owner, admin, member, guest, "bot"))
	}},
	{3, func(c *Channel, _ *rapid.T, actor, target string) Step { return c.Remove(actor, target) }},
	{1, func(c *Channel, _ *rapid.T, actor, _ string) Step { return c.Leave(actor) }},
	{2, func(c *Channel, t *rapid.T, actor, _ string) Step { return c.Join(actor, pickCode(t)) }},
	{2, func(c *Channel, t *rapid.T, actor, _ string) Step { return c.Invite(actor, pickCode(t)) }},
	{2, func(c *Channel, t *rapid.T, actor, _ string) Step {
		return c.Edit(actor, Pick(t, "tag", "topic", "purpose", "about"), Pick(t, "text", "", "bees", "honey"))
	}},
	{2, func(c *Channel, t *rapid.T, actor, _ string) Step {
		return c.Edit(actor, "visibility", Pick(t, "visibility", "open", "private"))
	}},
	{2, func(c *Channel, t *rapid.T, actor, _ string) Step {
		return c.Edit(actor, "archived", Pick(t, "archived", "false", "false", "true"))
	}},
	{2, func(c *Channel, _ *rapid.T, actor, _ string) Step { return c.Post(actor) }},
	{1, func(c *Channel, _ *rapid.T, actor, _ string) Step { return c.Delete(actor) }},
}

func pickCode(t *rapid.T) string { return Pick(t, "code", "open sesame", "open barley") }

// Draw generates a command whose actor and target are among keys. It favors managers as actors and
// members as targets, because most other commands would be rejected.
func (c *Channel) Draw(t *rapid.T, keys []string) Step {
	choose := func(label string, preferred func(key string) bool) string {
		candidates := slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return !preferred(key) })
		if len(candidates) == 0 || Pick(t, "any", false, false, true) {
			candidates = keys
		}
		return Pick(t, label, candidates...)
	}
	actor := choose("actor", c.manages)
	target := choose("target", func(key string) bool { return c.Roles[key] != "" && key != actor })
	switch {
	case !c.Exists && Pick(t, "create", true, false):
		return commands[0].draw(c, t, actor, target)
	case len(c.Roles) == 1 && Pick(t, "fill", true, false):
		return commands[1].draw(c, t, actor, choose("non-member", func(key string) bool { return c.Roles[key] == "" }))
	}
	var indexes []int
	for i, command := range commands {
		for range command.weight {
			indexes = append(indexes, i)
		}
	}
	return commands[Pick(t, "command", indexes...)].draw(c, t, actor, target)
}

// step builds a Step, calling apply on the resulting state if the command is allowed.
func (c *Channel) step(
	actor string, kind nostr.Kind, tags nostr.Tags, allowed bool, signed []nostr.Kind, apply func(*Channel),
) Step {
	s := Step{Actor: actor, Kind: kind, Tags: tags, Allowed: allowed, After: c.clone()}
	if allowed {
		s.Signed = signed
		apply(&s.After)
		s.After.revokeStaleCodes()
	}
	return s
}

// Create creates the channel with actor as its owner (kind 9007).
func (c *Channel) Create(actor string, private bool) Step {
	tags := nostr.Tags{{"name", "#Hall"}}
	if private {
		tags = append(tags, nostr.Tag{"private"})
	}
	return c.step(actor, nostr.KindCreateChannel, tags, !c.Exists, signsAll, func(after *Channel) {
		*after = Channel{
			Exists: true, Private: private, Name: "Hall", Roles: map[string]string{actor: owner}, codes: map[string]string{},
		}
	})
}

// Put adds target or changes its role (kind 9000). An empty role keeps an existing member's role.
func (c *Channel) Put(actor, target, role string) Step {
	tags := nostr.Tags{{"p", target}}
	if role != "" {
		tags = append(tags, nostr.Tag{"role", role})
	}
	oldRole := c.Roles[target]
	newRole := role
	switch {
	case newRole == "" && oldRole == "":
		newRole = member
	case newRole == "":
		newRole = oldRole
	}
	signed := signsMembers
	if oldRole == newRole {
		signed = nil
	}
	ranks := []string{"", guest, "bot", member, admin, owner}
	demotes := slices.Index(ranks, newRole) < slices.Index(ranks, oldRole)
	allowed := c.Visible(actor) && (!c.Archived || demotes) && c.canSetRole(actor, oldRole, newRole)
	return c.step(actor, nostr.KindPutUser, tags, allowed, signed, func(after *Channel) {
		after.Roles[target] = newRole
		if demotes && newRole == guest && c.Private { // the guest could leave, and return with any of the codes
			clear(after.codes)
		}
	})
}

// canSetRole reports whether actor may change a user's role. It assumes that actor can see the
// channel.
func (c *Channel) canSetRole(actor, oldRole, newRole string) bool {
	switch {
	case oldRole == newRole:
		return c.Roles[actor] != guest
	case c.Roles[actor] == owner:
		return oldRole != owner || c.Owners() > 1
	case c.Roles[actor] == admin:
		return oldRole != owner && newRole != owner
	case c.Roles[actor] == guest, c.Roles[actor] == "bot" && c.Private && newRole == member:
		return false
	}
	return oldRole == "" && newRole != owner && newRole != admin
}

// Remove removes target from the channel (kind 9001).
func (c *Channel) Remove(actor, target string) Step {
	return c.removeMember(nostr.KindRemoveUser, nostr.Tags{{"p", target}}, actor, target)
}

// Leave removes actor from the channel (kind 9022).
func (c *Channel) Leave(actor string) Step {
	return c.removeMember(nostr.KindLeaveRequest, nil, actor, actor)
}

func (c *Channel) removeMember(kind nostr.Kind, tags nostr.Tags, actor, target string) Step {
	oldRole := c.Roles[target]
	allowed := c.Visible(actor) && oldRole != "" && (oldRole != owner || c.Owners() > 1) &&
		(actor == target || c.Roles[actor] == owner || (c.Roles[actor] == admin && oldRole != owner))
	return c.step(actor, kind, tags, allowed, signsMembers, func(after *Channel) {
		delete(after.Roles, target)
		if actor != target { // a removed member could return with any of the codes
			clear(after.codes)
		}
	})
}

// Join adds actor as a member (kind 9021). A private channel requires a valid code.
func (c *Channel) Join(actor, code string) Step {
	allowed := c.Exists && (!c.Private || c.validCode(code)) && !c.Archived && c.Roles[actor] == ""
	return c.step(actor, nostr.KindJoinRequest, nostr.Tags{{"code", code}}, allowed, signsMembers, func(after *Channel) {
		after.Roles[actor] = member
	})
}

// Invite creates an invite code (kind 9009).
func (c *Channel) Invite(actor, code string) Step {
	allowed := c.Exists && !c.Archived && c.manages(actor)
	return c.step(actor, nostr.KindCreateInvite, nostr.Tags{{"code", code}}, allowed, nil, func(after *Channel) {
		after.codes[code] = actor
	})
}

// Edit sets one metadata tag (kind 9002): topic, purpose, about, visibility or archived.
func (c *Channel) Edit(actor, tag, value string) Step {
	allowed := c.Exists && !c.Archived && c.manages(actor)
	switch {
	case tag == "topic", tag == "purpose":
		allowed = c.Exists && !c.Archived && c.Roles[actor] != "" && c.Roles[actor] != guest
	case tag == "archived" && value == "false", tag == "visibility" && value == "private":
		allowed = c.Exists && c.manages(actor)
	}
	return c.step(actor, nostr.KindEditMetadata, nostr.Tags{{tag, value}}, allowed, signsMetadata, func(after *Channel) {
		switch tag {
		case "topic":
			after.Topic = value
		case "purpose":
			after.Purpose = value
		case "about":
			after.About = value
		case "visibility":
			after.Private = value == "private"
			if after.Private && !c.Private { // the codes of an open channel are not secret
				clear(after.codes)
			}
		case "archived":
			after.Archived = value == "true"
		}
	})
}

// Post sends a chat message (kind 9).
func (c *Channel) Post(actor string) Step {
	allowed := c.Visible(actor) && !c.Archived && c.Roles[actor] != guest
	return c.step(actor, nostr.KindChat, nil, allowed, nil, func(*Channel) {})
}

// Delete deletes the channel (kind 9008).
func (c *Channel) Delete(actor string) Step {
	allowed := c.Exists && c.Roles[actor] == owner
	return c.step(actor, nostr.KindDeleteChannel, nil, allowed, nil, func(after *Channel) { *after = Channel{} })
}
