package policy

import (
	"encoding/json"
	"regexp"
	"strings"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/gitrepo"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
)

// Subject is an event that another event answers, quotes or reposts. An event without an h tag is stored in the
// channel of its subjects. A reference that the relay cannot parse has neither an ID nor an address.
//
// NIP-29 requires that tag, but many apps omit it from comments and reposts. Storing those outside
// any channel would show replies to private messages to everyone, and refusing them would break
// those apps. With the subject's channel, reads, search, files and retention need no further rule.
// The lookup keeps such an event off the cached write path.
//
// A missing subject may have been private, so a comment or repost of it is refused. Notes and
// unregistered kinds often refer to events on other relays, so an open community refuses those only
// if they mark the missing event as a thread's root or reply. Every community refuses an event about a hosted
// repository that its author cannot read. That reveals only that the name is taken, as creating it would.
type Subject struct {
	ID      nostr.ID
	Address Address
	// quoted is true if the event only cites the subject.
	quoted bool
	// version is true for an ID that accompanies an address (NIP-22). That version may have been replaced.
	version bool
	// marked is true if the tag makes the event a reply, whatever its kind (NIP-10).
	marked bool
	// described is true for a repository that the event describes or lists. It may be hosted elsewhere.
	described bool
}

// SubjectKey identifies a subject in a community.
type SubjectKey struct {
	Community tenant.ID
	Subject
}

// StoredSubject says where a subject is.
type StoredSubject struct {
	// Channel is empty if the subject has none, or if it is a repository whose channel has been erased.
	Channel string
	// Hosted is true for a repository that the community hosts.
	Hosted bool
}

var (
	// noSubject rejects an event whose subject is missing or hidden, and so may be private.
	noSubject = Invalid("the event that this one refers to was not found").WithCode(errcode.TargetEventNotFound)

	severalChannels = Invalid("the event refers to events in several channels; add an h tag")

	severalPrivateChannels = Invalid("a project cannot list the repositories of more than one private channel")

	notOpenChannel = Invalid("the whole community reads this kind, so its h tag must name an open channel")

	// encodedEvent matches the NIP-19 forms of a reference, which tags must not use.
	encodedEvent = regexp.MustCompile(`^(nostr:)?(note|nevent|naddr)1`)
)

// Repository returns the name of the hosted repository that the address could belong to, or "".
func (a Address) Repository() string {
	if a.Kind != nostr.KindGitRepository || !gitrepo.ValidName(a.D) {
		return ""
	}
	return a.D
}

// parseSubjects sets ve.Subjects, unless the event has a channel or its kind has its own rule for its target.
func (ve *ValidatedEvent) parseSubjects() {
	ev := ve.Event
	if ve.Channel == "" {
		ve.Subjects = describedRepositories(ev)
	}
	if ve.Channel != "" || !kind.Inherits(ev.Kind) || ve.Deletion != nil || ve.Reaction != nil || ve.Reference != nil {
		return
	}
	hasAddress := map[string]bool{"E": ev.Tags.Count("A") > 0, "e": ev.Tags.Count("a") > 0}
	add := func(name, value string, marked bool) {
		s := Subject{quoted: name == "q", version: hasAddress[name], marked: marked}
		if id, err := nostr.ParseID(strings.ToLower(value)); err == nil {
			s.ID = id
		} else if at, author, ok := ParseAddress(value); ok {
			s.Address = Address{author, at}
		} else if strings.EqualFold(name, "i") && !encodedEvent.MatchString(value) {
			return // such as a web page (NIP-73)
		}
		ve.Subjects = append(ve.Subjects, s)
	}
	for _, tag := range ev.Tags {
		if kind.IsSubjectTag(tag) {
			add(tag.Key(), tag.Value(), len(tag) > 3 && (tag[3] == "root" || tag[3] == "reply"))
		}
	}
	if ev.Kind == nostr.KindRepost || ev.Kind == nostr.KindGenericRepost {
		var embedded struct{ ID string }
		if json.Unmarshal([]byte(ev.Content), &embedded) == nil && embedded.ID != "" {
			add("e", embedded.ID, false)
		}
	}
}

// describedRepositories returns the subjects of a project, of a repository's state, or of an announcement that names
// no channel. NIP-34 clients publish the last two for a hosted repository as they do for any other.
func describedRepositories(ev *nostr.Event) (subjects []Subject) {
	switch ev.Kind {
	case nostr.KindGitRepository, nostr.KindGitState:
		return []Subject{{Address: Address{ev.PubKey, Coordinate{nostr.KindGitRepository, ev.DTag()}}, described: true}}
	case nostr.KindProject:
		for tag := range ev.Tags.All("a") {
			at, author, _ := ParseAddress(tag.Value()) // see checkProject
			subjects = append(subjects, Subject{Address: Address{author, at}, described: true})
		}
		return subjects
	default:
		return nil
	}
}

// subjectChannel returns the channel of the subjects that the author can read, or "" if they have none. A project
// can span open channels, so only a private one confines it.
func (ve *ValidatedEvent) subjectChannel(st *State) (string, Verdict) {
	channel := ""
	missing := false
	isProject := ve.Event.Kind == nostr.KindProject
	for _, s := range ve.Subjects {
		subject, stored := st.Subjects[SubjectKey{ve.Community, s}]
		h := subject.Channel
		readable := stored && (h != "" || !subject.Hosted) && ve.authorReads(h, st)
		switch {
		case !readable && subject.Hosted && ve.Import == nil:
			return "", noSubject
		case !readable:
			missing = missing || ve.requires(s, st)
		case isProject && !st.Channels[ChannelKey{ve.Community, h}].Private:
		case channel == "":
			channel = h
		case isProject && h != channel:
			return channel, severalPrivateChannels
		case h != "" && h != channel:
			return channel, severalChannels
		}
	}
	// A private thread can go on after one of its comments was deleted.
	if missing && !st.Channels[ChannelKey{ve.Community, channel}].Private {
		return channel, noSubject
	}
	return channel, Verdict{}
}

// authorReads reports whether the author can read channel h, or the events outside channels if h is empty. It
// ignores who sent the event. Otherwise, a public community would publish a comment that precedes its login.
func (ve *ValidatedEvent) authorReads(h string, st *State) bool {
	key := ChannelKey{ve.Community, h}
	channel := access.Channel{
		Private: st.Channels[key].Private, Member: st.ChannelRoles[ChannelMemberKey{key, ve.Actor()}] != "",
	}
	return ve.Import != nil || st.user(ve.Community, ve.Actor()).Sees(channel)
}

// requires reports whether the event must be rejected if s is not found.
func (ve *ValidatedEvent) requires(s Subject, st *State) bool {
	switch {
	case s.described:
		return false
	case s.marked && ve.Import == nil:
		return !st.Communities[ve.Community].Public
	case s.version, ve.Import == nil && st.Communities[ve.Community].Public:
		return false
	case ve.Import != nil && !ve.Import.Complete: // an export does not say which channel an event has inherited
		return !ve.Import.PublicSource
	case ve.Import != nil && kind.IsGit(ve.Event.Kind) && !s.quoted: // the repository may be private, or arrive later
		return true
	case ve.Import == nil && st.Communities[ve.Community].Closed:
		return true
	}
	return kind.IsAnswer(ve.Event.Kind) && !s.quoted
}

// authorizeNamedChannel rejects an event, such as a status, whose author may expect its h tag to keep it private. A
// channel that the author cannot read may be on another relay.
func (ve *ValidatedEvent) authorizeNamedChannel(st *State) Verdict {
	wasPublic := ve.Import != nil && (ve.Import.Complete || ve.Import.PublicSource)
	channel := st.Channels[ChannelKey{ve.Community, ve.NamedChannel}]
	if channel.Private && ve.authorReads(ve.NamedChannel, st) && !wasPublic {
		return notOpenChannel
	}
	return Verdict{}
}
