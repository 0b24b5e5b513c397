package kind

import (
	"cmp"
	"slices"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// Class determines how events of a kind are stored.
type Class uint8

// Storage classes. All except Unstored are defined by NIP-01.
const (
	// Regular events are all stored.
	Regular Class = iota
	// Replaceable events replace the author's previous event of the same kind.
	Replaceable
	// Ephemeral events are delivered live but not stored.
	Ephemeral
	// Addressable events replace the author's previous event with the same kind and d tag.
	Addressable
	// Unstored events are neither stored nor delivered live. They include some commands,
	// authentication tokens, and events that the relay synthesizes for a single response.
	Unstored
)

// Scope determines which channel an event belongs to.
type Scope uint8

const (
	// Optional events belong to the channel in their h tag, if they have one. Otherwise, see Inherits.
	Optional Scope = iota
	// Global events never belong to a channel. Any h tag is ignored.
	Global
	// Channel events require an h tag.
	Channel
	// Target events belong to the channel of the event they refer to. An h tag, if present, names that
	// channel.
	Target
	// State events describe the channel named by their d tag. Users who can read that channel receive
	// them on both channel and global subscriptions.
	State
	// Repository events describe Git repositories, and belong to the channel of a hosted one. Otherwise, they are
	// like Global events.
	Repository
)

// Sender restricts how events of a kind may be submitted.
type Sender uint8

const (
	// AnyWriter events may be sent by any user with write access.
	AnyWriter Sender = iota
	// WebSocketOnly is like AnyWriter, but the events cannot be submitted over HTTP.
	WebSocketOnly
	// Command events request an action. The relay either executes or rejects them.
	Command
	// Relay events must be signed with the relay's key, because clients treat them as authoritative.
	Relay
	// AuthToken events authenticate a connection or request. They must not be published, because any
	// reader could replay them.
	AuthToken
	// Reserved events are always rejected.
	Reserved
	// Unsupported events belong to a feature of Buzz that Apiary lacks. Only an import stores them.
	Unsupported
)

// Feeds is a bit set of the per-user feeds that include a kind.
type Feeds uint8

const (
	// Mentions contains events that name the reader in a p tag.
	Mentions Feeds = 1 << iota
	// NeedsAction contains events that name the reader in a p tag and require a response.
	NeedsAction
	// Activity contains other users' messages and job updates.
	Activity
)

// WorkflowTag marks an event that a workflow step published. Its values are the workflow ID, the
// run ID, the step ID and the length of the chain of runs. Clients cannot set it on kinds that
// trigger workflows.
const WorkflowTag = "apiary:workflow"

// WebhookTag marks a message that an incoming webhook posted. Its values are the webhook's name, its
// ID, a nonce and its creator's public key. Clients cannot set it.
const WebhookTag = "apiary:webhook"

// AssistantTag marks an event that the relay signed for a person's assistant. Its values are the name that
// the assistant gave itself, and the person's public key. Only the relay can name another key than the
// event's author.
const AssistantTag = "apiary:assistant"

// NoticeTag marks a message in which the relay itself tells a channel something. Its value is the type
// of the notice. Clients cannot set it. Such a message triggers no workflow.
const NoticeTag = "apiary:notice"

// PushNotice is the value of NoticeTag for a push to one of the channel's Git repositories.
const PushNotice = "git_push"

// IsAccessNotice reports whether ev tells a channel who has gained access to it. Such a message cannot be
// deleted or banned.
func IsAccessNotice(ev *nostr.Event) bool {
	notice, ok := ev.Tags.First(NoticeTag)
	return ok && notice != PushNotice
}

// PromptTag names a key that a workflow's definition itself addresses, as opposed to text from its
// trigger. An agent takes only such a message as a prompt from the workflow's owner.
const PromptTag = "apiary:prompt"

// AgentReplyTag marks an agent's reply, and the events of the workflow runs that it causes. Agents
// ignore them, so neither two agents nor an agent and a workflow can loop.
const AgentReplyTag = "agent-reply"

// StepsTag marks an agent's reply that has a record (kind 44201). Its values are the turn's last state, the
// number of its tool calls, and the number of the recorded calls that failed.
const StepsTag = "steps"

// Values of Rules.MaxAge.
const (
	// AnyAge is for events that stay valid, such as replaceable state and deletion requests.
	AnyAge time.Duration = -1
	// giftWrapAge is how far senders backdate gift wraps (NIP-17).
	giftWrapAge = 48 * time.Hour
)

// Rules describes how the relay handles a kind.
type Rules struct {
	Class      Class
	Scope      Scope
	Sender     Sender
	Readers    Readers
	Constraint Constraint
	Shape      Shape
	// CommandTag, if set, names a tag that makes an otherwise ordinary event a command.
	CommandTag string
	// MaxAge is how old a new event may be, in addition to the tolerated clock skew, or AnyAge.
	MaxAge time.Duration
	// Searchable kinds are added to the full-text index (NIP-50).
	Searchable bool
	// Audited kinds are recorded in the community's audit log.
	Audited bool
	// Triggers is set if the kind can start a workflow.
	Triggers bool
	// Feeds must be zero unless Readers is Public.
	Feeds Feeds
	// Known is set if the kind is registered.
	Known bool
}

// Info is a registry entry for one kind or a contiguous range of kinds.
type Info struct {
	// First and Last are the inclusive bounds of the range. They are equal for a single kind.
	First, Last nostr.Kind
	// Name is the name of the constant in package nostr without the "Kind" prefix. It is empty for
	// reserved ranges.
	Name string
	// Description is a short phrase for the reference documentation.
	Description string
	// Source is the NIP or BUD that defines the kind. It is empty for nonstandard kinds.
	Source string
	Rules
}

// Of returns the rules for k in constant time.
func Of(k nostr.Kind) Rules { return rules[index[k]] }

// RepositoryChannelTag asks the relay to host an announced Git repository for a channel's members.
const RepositoryChannelTag = nostr.BuzzChannelTag

// IsCommand reports whether the relay executes ev as a command.
func IsCommand(ev *nostr.Event) bool {
	r := Of(ev.Kind)
	return r.Sender == Command || r.CommandTag != "" && ev.Tags.Count(r.CommandTag) > 0
}

// Messages returns the kinds of channel messages, which people write, edit and reply to.
func Messages() []nostr.Kind {
	return []nostr.Kind{
		nostr.KindChat, nostr.KindStreamMessageV2, nostr.KindMessageDiff, nostr.KindForumPost, nostr.KindForumComment,
	}
}

// IsMessage reports whether k is among Messages.
func IsMessage(k nostr.Kind) bool { return slices.Contains(Messages(), k) }

// Inherits reports whether an event of kind k that has no h tag belongs to the channel of the events that it
// names. Replaceable and addressable kinds do not, because a list does not answer its entries.
func Inherits(k nostr.Kind) bool {
	r := Of(k)
	return r.Scope == Target || r.Scope == Optional && r.Class == Regular && r.Sender == AnyWriter && r.Readers == Public
}

// IsGit reports whether events of kind k are about a Git repository (NIP-34 and NIP-MP).
func IsGit(k nostr.Kind) bool {
	switch k {
	case nostr.KindGitPatch, nostr.KindGitPullRequest, nostr.KindGitPullRequestUpdate, nostr.KindGitIssue,
		nostr.KindGitStatusOpen, nostr.KindGitStatusMerged, nostr.KindGitStatusClosed, nostr.KindGitStatusDraft,
		nostr.KindGitRepository, nostr.KindGitState, nostr.KindProject:
		return true
	default:
		return false
	}
}

// IsSubjectTag reports whether t can name an event from which its own event inherits a channel.
func IsSubjectTag(t nostr.Tag) bool {
	return slices.Contains([]string{"E", "e", "A", "a", "I", "i", "q"}, t.Key())
}

// Answers returns the kinds that only comment on another event or repeat it. The relay must find that event to
// know who may read them.
func Answers() []nostr.Kind {
	return []nostr.Kind{nostr.KindRepost, nostr.KindGenericRepost, nostr.KindComment}
}

// IsAnswer reports whether k is among Answers.
func IsAnswer(k nostr.Kind) bool { return slices.Contains(Answers(), k) }

// AlsoGlobal reports whether a channel's events of kind k reach its readers on subscriptions without #h too.
// NIP-29 clients subscribe to channel state in that way, and NIP-34 clients know no channels.
func AlsoGlobal(k nostr.Kind) bool { return Of(k).Scope == State || IsGit(k) }

// IsState reports whether ev describes the channel in its d tag. A thread summary does not, although
// it shares its kind with the pin list.
func IsState(ev *nostr.Event) bool { return Of(ev.Kind).Scope == State && ev.Tags.Count("h") == 0 }

// All returns a copy of the registry in ascending order of kind.
func All() []Info { return slices.Clone(rows) }

// Lookup returns the entry for k and reports whether k is registered.
func Lookup(k nostr.Kind) (Info, bool) {
	i, found := slices.BinarySearchFunc(rows, k, func(row Info, k nostr.Kind) int {
		if row.First <= k && k <= row.Last {
			return 0
		}
		return cmp.Compare(row.First, k)
	})
	if !found {
		return Info{}, false
	}
	return rows[i], true
}

// List returns the registered kinds whose rules satisfy want, in ascending order.
func List(want func(Rules) bool) []nostr.Kind {
	var list []nostr.Kind
	for _, r := range rows {
		if !want(r.Rules) {
			continue
		}
		for k := int(r.First); k <= int(r.Last); k++ {
			list = append(list, nostr.Kind(k))
		}
	}
	return list
}

var (
	rows = withDefaults(table)
	// rules holds the distinct rule sets, of which there must be at most 256. index maps each kind to
	// its position in rules.
	rules, index = buildIndex(rows)
)

// withDefaults returns a copy of table with the derived fields filled in.
func withDefaults(table []Info) []Info {
	all := slices.Clone(table)
	for i := range all {
		r := &all[i]
		r.Last = max(r.First, r.Last)
		if r.Class != Unstored {
			r.Class = classOf(r.First)
		}
		r.Audited = isAudited(r.Rules) && r.Source != "NIP-SL" // it hides even that a message waits
		r.MaxAge = maxAge(r.Rules)
		r.Known = true
	}
	return all
}

func maxAge(r Rules) time.Duration {
	if r.Sender != Command && (r.Class == Replaceable || r.Class == Addressable) {
		return AnyAge
	}
	return r.MaxAge
}

func isAudited(r Rules) bool {
	return r.Sender != Reserved && r.Sender != Unsupported && r.Class != Ephemeral &&
		(r.Class != Unstored || r.Sender == Command)
}

// classOf returns the class of k's NIP-01 range.
func classOf(k nostr.Kind) Class {
	switch {
	case k.IsReplaceable():
		return Replaceable
	case k.IsEphemeral():
		return Ephemeral
	case k.IsAddressable():
		return Addressable
	default:
		return Regular
	}
}

// buildIndex builds the lookup tables for Of. The first rule sets are the defaults for unregistered
// kinds, indexed by Class.
func buildIndex(rows []Info) (rules []Rules, index *[1 << 16]uint8) {
	index = new([1 << 16]uint8)
	for c := Regular; c <= Addressable; c++ {
		r := Rules{Class: c}
		r.Audited = isAudited(r)
		r.MaxAge = maxAge(r)
		rules = append(rules, r)
	}
	for k := range index {
		index[k] = uint8(classOf(nostr.Kind(k)))
	}
	for _, row := range rows {
		i := slices.Index(rules, row.Rules)
		if i < 0 {
			i = len(rules)
			rules = append(rules, row.Rules)
		}
		for k := int(row.First); k <= int(row.Last); k++ {
			index[k] = uint8(i)
		}
	}
	return rules, index
}
