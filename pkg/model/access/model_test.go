package access_test

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
)

// Times in Unix seconds. The database's clock is between now and future.
const (
	never     = 0 // as an expiration
	past      = 1_000_000_000
	now       = 1_500_000_000
	future    = 4_000_000_000
	farFuture = 4_100_000_000
)

func unexpired(expiration int64) bool { return expiration == never || expiration > now }

// anonymous is the name of the zero key.
const anonymous = "anonymous"

// users has one name for each way to have, lack or lose access.
var users = []string{
	"owner", "admin", "member", "guest", "lone guest", "stranger", "vanished",
	"banned admin", "suspended", "pardoned", "timed out", "timeout ended",
	"member's agent", "expiring agent", "expired agent", "provisional agent", "guest's agent", "stranger's agent",
	"banned admin's agent", "suspended's agent", "pardoned's agent", "timed out's agent", "timeout ended's agent",
	"lapsed", "lapsed's agent", "outsider's agent",
	"archived", "replaced", "imported", "unconfirmed agent", "bot",
}

// readers are the key sets of connections. A plus sign separates the names.
var readers = append([]string{
	"", anonymous, "guest+admin", "guest+lone guest", "banned admin+stranger", "banned admin+lone guest",
}, users...)

// key returns the 32 bytes that stand for a name as a key, an event ID or a file's hash.
func key(name string) (k nostr.PubKey) {
	if name != anonymous {
		copy(k[:], fmt.Sprintf("%-32s", name))
	}
	return k
}

func namesOf(reader string) []string {
	return strings.FieldsFunc(reader, func(r rune) bool { return r == '+' })
}

// pair is a key of two names.
type pair struct{ object, user string }

type agent struct {
	owner       string
	until       int64
	provisional bool
	suspended   bool
}

// identity is an archived key.
type identity struct {
	imported   bool
	replacedBy string
}

type channel struct{ private, archived, conversation, restricted, announcement bool }

// channelIDs are the same in every community, so that a statement fails if it omits the community.
var channelIDs = map[string]int64{"lobby": 1, "project": 2, "old": 3, "team": 4, "board": 5, "deleted": 6}

type repository struct {
	owner, channel string
	orphaned       bool
}

var repositories = map[string]repository{
	"tools":   {owner: "timed out", channel: "team"},
	"bot":     {owner: "member's agent", channel: "project"},
	"claimed": {owner: "provisional agent", channel: "project"},
	"orphan":  {owner: "member", channel: "team", orphaned: true},
}

type event struct {
	kind            nostr.Kind
	author, channel string
	// to holds the names in the p tags.
	to             []string
	shared, orphan bool
	// readers are the names to which ingest has confined the event.
	readers []string
	// age is the number of seconds before now.
	age, expires int64
}

// events are stored in every community. One with a public audience attaches a file of its own name.
var events = map[string]event{
	"note":             {kind: nostr.KindText, author: "member"},
	"guest's note":     {kind: nostr.KindText, author: "guest"},
	"member's profile": {kind: nostr.KindMetadata, author: "member"},
	"admin's profile":  {kind: nostr.KindMetadata, author: "admin"},
	"in lobby":         {kind: nostr.KindChat, author: "admin", channel: "lobby"},
	"guest's in lobby": {kind: nostr.KindChat, author: "guest", channel: "lobby"},
	"in project":       {kind: nostr.KindChat, author: "admin", channel: "project"},
	"in team":          {kind: nostr.KindChat, author: "member", channel: "team"},
	"in board":         {kind: nostr.KindChat, author: "owner", channel: "board"},
	"in deleted":       {kind: nostr.KindChat, author: "member", channel: "deleted"},

	"expired in lobby":          {kind: nostr.KindChat, channel: "lobby", author: "member", expires: now},
	"hidden in lobby":           {kind: nostr.KindChat, channel: "lobby", author: "member", expires: -future},
	"expiring in lobby":         {kind: nostr.KindChat, channel: "lobby", author: "member", age: 1, expires: future},
	"before vanishing in lobby": {kind: nostr.KindChat, channel: "lobby", author: "vanished", age: 1},
	"after vanishing in lobby":  {kind: nostr.KindChat, channel: "lobby", author: "vanished"},

	"expired":            {kind: nostr.KindText, author: "member", expires: now},
	"expiring":           {kind: nostr.KindText, author: "member", expires: future},
	"before vanishing":   {kind: nostr.KindText, author: "vanished", age: 1},
	"after vanishing":    {kind: nostr.KindText, author: "vanished"},
	"comment":            {kind: nostr.KindComment, author: "member"},
	"orphan":             {kind: nostr.KindComment, author: "member", orphan: true},
	"deletion":           {kind: nostr.KindDeletion, author: "member"},
	"confined deletion":  {kind: nostr.KindDeletion, author: "member", readers: []string{"member", "guest"}},
	"older note":         {kind: nostr.KindText, author: "member", age: 1},
	"direct message":     {kind: nostr.KindDirectMessage, author: "admin", to: []string{"guest", "banned admin"}},
	"message to ghost":   {kind: nostr.KindDirectMessage, author: "admin", to: []string{"vanished"}, age: 1},
	"old gift wrap":      {kind: nostr.KindGiftWrap, author: "one-time", to: []string{"vanished", "member"}, age: 1},
	"new gift wrap":      {kind: nostr.KindGiftWrap, author: "one-time", to: []string{"vanished"}},
	"reminder":           {kind: nostr.KindReminder, author: "member", to: []string{"admin"}},
	"private persona":    {kind: nostr.KindPersona, author: "member"},
	"shared persona":     {kind: nostr.KindPersona, author: "member", shared: true},
	"metric":             {kind: nostr.KindTurnMetric, author: "member's agent", to: []string{"member"}},
	"metric for two":     {kind: nostr.KindTurnMetric, author: "member's agent", to: []string{"member", "admin"}},
	"report":             {kind: nostr.KindReport, author: "member", to: []string{"guest"}},
	"report by an admin": {kind: nostr.KindReport, author: "admin"},
}

func (e event) createdAt() int64 { return now - e.age }

func (e event) readerKeys() (keys [][]byte) {
	for _, name := range e.readers {
		keys = append(keys, bytesOf(name))
	}
	return keys
}

// signed returns the event as the relay would receive it, but with the name as its ID.
func (e event) signed(name string) *nostr.Event {
	ev := &nostr.Event{ID: nostr.ID(key(name)), PubKey: key(e.author), Kind: e.kind, CreatedAt: e.createdAt()}
	for _, user := range e.to {
		ev.Tags = append(ev.Tags, nostr.Tag{"p", key(user).String()})
	}
	if e.shared {
		ev.Tags = append(ev.Tags, nostr.Tag{"shared", "true"})
	}
	return ev
}

// community holds the rows of one community. Its methods derive the facts that the Go rules take.
type community struct {
	id                      int64
	name, access            string
	archived, refusesAgents bool

	roles          map[string]access.Role
	bots           map[string]bool
	agents         map[string]agent
	identities     map[string]identity
	bans, timeouts map[string]int64 // expirations
	leases         map[string]int64 // expirations
	vanished       map[string]int64 // the time of the request
	channels       map[string]channel
	channelRoles   map[pair]string

	uploads                map[pair]int64 // the time of the signature
	attached, channelFiles map[string]bool
	blocked                map[string]bool // files in the trash
}

func newCommunity(name, mode string) *community {
	c := &community{
		name: name, access: mode,
		roles: map[string]access.Role{
			"owner": access.RoleOwner, "admin": access.RoleAdmin, "banned admin": access.RoleAdmin,
			"guest": access.RoleGuest, "lone guest": access.RoleGuest,
			"member": access.RoleMember, "vanished": access.RoleMember, "suspended": access.RoleMember,
			"pardoned": access.RoleMember, "timed out": access.RoleMember, "timeout ended": access.RoleMember,
			"lapsed": access.RoleAdmin, "outsider's agent": access.RoleMember, "pardoned's agent": access.RoleMember,
		},
		bots: map[string]bool{"bot": true},
		agents: map[string]agent{
			"expiring agent":    {owner: "member", until: future},
			"expired agent":     {owner: "member", until: past},
			"provisional agent": {owner: "member", provisional: true},
			"unconfirmed agent": {owner: "member", until: past, suspended: true},
		},
		identities: map[string]identity{"archived": {}, "replaced": {replacedBy: "member"}, "imported": {imported: true}},
		bans:       map[string]int64{"banned admin": never, "suspended": future, "pardoned": past},
		timeouts: map[string]int64{
			"timed out": farFuture, "timed out's agent": future, "timeout ended": past,
		},
		leases:   map[string]int64{"lapsed": past, "banned admin": past, "member": future, "member's agent": farFuture},
		vanished: map[string]int64{"vanished": now - 1},
		channels: map[string]channel{
			"lobby": {}, "project": {}, "old": {archived: true}, "team": {private: true},
			"board": {private: true, conversation: true},
		},
		channelRoles: map[pair]string{
			{"lobby", "admin"}: "owner", {"old", "member"}: "owner", {"board", "owner"}: "owner",
			{"project", "member"}: "member", {"project", "guest"}: "member", {"project", "bot"}: "member",
			{"team", "member"}: "admin", {"team", "guest"}: "guest", {"team", "member's agent"}: "bot",
			{"team", "banned admin"}: "owner", {"team", "timed out"}: "member", {"team", "stranger"}: "member",
		},
		uploads: map[pair]int64{
			{"in board", "member"}: now - 1, {"in team", "vanished"}: now - 1, {"in deleted", "vanished"}: now,
			{"expired", "admin"}: now, {"note", "owner"}: now,
		},
		attached: map[string]bool{}, channelFiles: map[string]bool{},
	}
	for _, user := range users {
		if owner, ok := strings.CutSuffix(user, "'s agent"); ok {
			c.agents[user] = agent{owner: owner}
		}
	}
	for name, e := range events {
		if kind.Of(e.kind).Readers == kind.Public && !e.orphan && e.readers == nil {
			c.attached[name] = true
			c.channelFiles[name] = true
		}
	}
	return c
}

// completeCommunities have the same rows and differ in their settings.
func completeCommunities() []*community {
	noAgents := newCommunity("no agents", "closed")
	noAgents.refusesAgents = true
	archived := newCommunity("archived", "open")
	archived.archived = true
	return []*community{
		newCommunity("closed", "closed"), newCommunity("open", "open"), newCommunity("public", "public"), noAgents,
		archived,
	}
}

// differingCommunities expose a statement that takes a row from another community. The first three give
// the same users other rows, and the others each lack a third of the rows.
func differingCommunities() []*community {
	rearranged := newCommunity("rearranged", "closed")
	rearranged.roles["lone guest"] = access.RoleMember
	rearranged.channels["lobby"] = channel{announcement: true}
	rearranged.channels["project"] = channel{restricted: true}
	rearranged.timeouts = nil
	rearranged.leases = nil
	rearranged.bots = nil
	rearranged.roles["bot"] = access.RoleMember
	rearranged.vanished = map[string]int64{"owner": past}
	rearranged.channelRoles = map[pair]string{
		{"lobby", "guest"}: "member", {"team", "guest"}: "member", {"project", "lone guest"}: "admin",
		{"team", "bot"}: "member", {"lobby", "bot"}: "guest",
	}
	list := []*community{rearranged, abandonedCommunity(), leaversCommunity()}
	for i := range 6 {
		c := newCommunity("partial "+strconv.Itoa(i), "closed")
		thin(c.roles, c.name+" roles")
		thin(c.bots, c.name+" bots")
		thin(c.agents, c.name+" agents")
		thin(c.identities, c.name+" identities")
		thin(c.bans, c.name+" bans")
		thin(c.leases, c.name+" leases")
		thin(c.timeouts, c.name+" timeouts")
		thin(c.vanished, c.name+" vanished")
		thin(c.channels, c.name+" channels")
		thin(c.channelRoles, c.name+" channel roles")
		thin(c.uploads, c.name+" uploads")
		c.blocked = map[string]bool{"note": true}
		thin(c.attached, c.name+" attachments")
		thin(c.channelFiles, c.name+" channel files")
		maps.DeleteFunc(c.channelRoles, func(p pair, _ string) bool { return !c.hasChannel(p.object) })
		list = append(list, c)
	}
	return list
}

// thin deletes a third of the rows. The seed determines which.
func thin[K comparable, V any](rows map[K]V, seed string) {
	maps.DeleteFunc(rows, func(k K, _ V) bool { return sha256.Sum256(fmt.Append(nil, seed, k))[0]%3 == 0 })
}

func (c *community) settings() access.Community {
	return access.Community{Active: !c.archived, Closed: c.access == "closed", Public: c.access == "public"}
}

func (c *community) user(name string) access.User {
	if name == anonymous {
		return access.User{Anonymous: true}
	}
	a := c.agents[name]
	sponsor := c.roles[a.owner]
	sponsored := sponsor != "" && sponsor != access.RoleGuest && unexpired(a.until) && !c.refusesAgents
	return access.User{
		Role: c.roles[name], Member: c.roles[name] != "" || sponsored || c.bots[name],
		LockedOut: c.hasBan(name) || c.hasBan(a.owner) || !unexpired(c.leasedUntil(name)) ||
			a.suspended || c.isRetired(name) || c.lacksOwner(name),
	}
}

// lacksOwner reports whether the user is a member whose owner is outside the closed community.
func (c *community) lacksOwner(name string) bool {
	owner := c.agents[name].owner
	return c.access == "closed" && c.roles[name] != "" && owner != "" && c.roles[owner] == ""
}

func (c *community) isRetired(name string) bool { return c.identities[name] != identity{} }

func (c *community) isGuest(name string) bool { return c.roles[name] == access.RoleGuest }

func (c *community) hasBan(name string) bool {
	expiration, ok := c.bans[name]
	return ok && unexpired(expiration)
}

// leasedUntil returns never if neither the user nor its owner has a lease.
func (c *community) leasedUntil(name string) int64 {
	own := c.leases[name]
	inherited := c.leases[c.agents[name].owner]
	return min(cmp.Or(own, inherited), cmp.Or(inherited, own))
}

// timedOutUntil returns 0 if neither the user nor its owner is timed out.
func (c *community) timedOutUntil(name string) int64 {
	if until := max(c.timeouts[name], c.timeouts[c.agents[name].owner]); until > now {
		return until
	}
	return 0
}

// ownerOf returns "" unless the user has signed an attestation.
func (c *community) ownerOf(name string) string {
	if c.agents[name].provisional {
		return ""
	}
	return c.agents[name].owner
}

func (c *community) hasChannel(h string) bool {
	_, ok := c.channels[h]
	return ok
}

func (c *community) channel(h, user string) access.Channel {
	return access.Channel{Private: c.channels[h].private, Member: c.channelRoles[pair{h, user}] != ""}
}

func (c *community) sees(user, h string) bool {
	return c.hasChannel(h) && c.user(user).Sees(c.channel(h, user))
}

func (c *community) posts(user, h string) any {
	ch := c.channels[h]
	seat := access.Seat{Role: c.channelRoles[pair{h, user}], Restricted: ch.restricted, Announcement: ch.announcement}
	return c.sees(user, h) && seat.Posts()
}

func (c *community) sharesChannel(user, other string) bool {
	for h := range c.channels {
		if c.channel(h, user).Member && c.channel(h, other).Member {
			return true
		}
	}
	return false
}

func (c *community) hasVanished(user string, at int64) bool { return c.vanished[user] >= at }

func (c *community) isLive(e event) bool {
	return unexpired(e.expires) && !c.hasVanished(e.author, e.createdAt())
}

// workflowRole returns nil if the user has no access to the channel.
func (c *community) workflowRole(user, h string, writing bool) any {
	if !c.user(user).Reads(c.settings(), c.channel(h, user)) {
		return nil
	}
	role := c.channelRoles[pair{h, user}]
	if writing && (c.channels[h].archived || c.timedOutUntil(user) != 0 || role == "guest") {
		return nil
	}
	if role != "" && role != "guest" && c.bots[user] {
		return "admin"
	}
	return role
}

// repositoryRole returns nil if the user has no role in the repository.
func (c *community) repositoryRole(user, name string) any {
	r := repositories[name]
	role := c.channelRoles[pair{r.channel, user}]
	switch {
	case r.orphaned, role == "":
		return nil
	case role != "guest" && c.isGuest(user):
		return "member"
	case user == r.owner, user == c.ownerOf(r.owner):
		return "owner"
	}
	return role
}

func (c *community) uploaded(user, file string) bool {
	at, ok := c.uploads[pair{file, user}]
	return ok && !c.hasVanished(user, at) && !c.blocked[file]
}

func (c *community) readsFile(user, file string) bool {
	e := events[file]
	switch {
	case !c.channelFiles[file], c.uploaded(user, file):
		return true
	case !c.attached[file], !c.isLive(e):
		return false
	case e.channel != "":
		return c.sees(user, e.channel)
	}
	return !c.isGuest(user) || access.GuestReads(e.kind, false, c.sharesChannel(user, e.author))
}

// reader is a connection. It has the union of the access of its admitted keys.
type reader struct {
	*community
	admitted bool
	// keys holds the admitted keys, or only the zero key if there are none.
	keys []string
}

func (c *community) reader(name string) reader {
	keys := slices.DeleteFunc(namesOf(name), func(user string) bool { return !c.user(user).Admitted(c.settings()) })
	if len(keys) > 0 {
		return reader{community: c, admitted: true, keys: keys}
	}
	return reader{community: c, admitted: name == "" && c.access == "open" && !c.archived, keys: []string{anonymous}}
}

func (r reader) hasKey(test func(user string) bool) bool { return slices.ContainsFunc(r.keys, test) }

func (r reader) moderates(user string) bool { return r.user(user).Moderates(r.settings()) }

func (r reader) seesChannel(h string) bool {
	return r.hasKey(func(user string) bool { return r.sees(user, h) })
}

func (r reader) seesChannelOf(e event) bool { return e.channel == "" || r.seesChannel(e.channel) }

func (r reader) inGuestScope(e event) bool {
	return e.channel != "" || e.orphan || e.readers != nil || r.hasKey(func(user string) bool {
		return !r.isGuest(user) || access.GuestReads(e.kind, user == e.author, r.sharesChannel(user, e.author))
	})
}

func (r reader) notVanished(e event) bool { return !r.hasVanished(e.author, e.createdAt()) }

func (r reader) inAudience(e event) bool {
	audience := kind.AudienceOf(e.signed(""))
	if e.orphan {
		audience = kind.Author.Audience(e.signed(""))
	}
	if e.readers != nil {
		audience = kind.ConfinedTo(e.readerKeys())
	}
	return r.hasKey(func(user string) bool {
		if e.kind == nostr.KindGiftWrap && r.hasVanished(user, e.createdAt()) {
			return false
		}
		return audience.Has(key(user), r.moderates(user))
	})
}

func (r reader) seesEvent(e event) bool {
	return r.admitted && r.seesChannelOf(e) && r.inGuestScope(e) && r.notVanished(e) && r.inAudience(e)
}
