package api

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
)

// allowance lists what one scope permits. The issuer's own permissions apply too.
type allowance struct {
	reads, writes []nostr.Kind
	// tags lists the tags that a published event may have. It omits tags with side effects, such as
	// expiration, and tags that readers trust because only the relay sets them.
	tags []string
}

// allowances lists all events that a credential other than a session may read and write. A kind or
// a tag is denied until it is listed here.
var allowances = map[string]allowance{
	// It omits personal lists, and everything that can hold a secret, such as a request to join with its invite code.
	ScopeMessagesRead: {reads: append(kind.Messages(),
		nostr.KindMetadata, nostr.KindAgentProfile, nostr.KindUserStatus, nostr.KindText, nostr.KindArticle,
		nostr.KindReaction, nostr.KindForumVote, nostr.KindMessageEdit, nostr.KindMessagePin, nostr.KindCanvas,
		nostr.KindDeletion, nostr.KindDeleteEvent, nostr.KindSystemMessage,
		nostr.KindChannelMetadata, nostr.KindChannelAdmins, nostr.KindChannelMembers, nostr.KindChannelPins,
		nostr.KindWindowBounds, nostr.KindThreadBounds, nostr.KindIdentityArchived, nostr.KindArchivedIdentities,
		nostr.KindApprovalRequested, nostr.KindApprovalGranted, nostr.KindApprovalDenied,
		nostr.KindHuddleStarted, nostr.KindHuddleEnded, nostr.KindTurnRecord,
	)},
	// It omits edits and deletions, which could change the person's own words.
	ScopeMessagesWrite: {
		writes: []nostr.Kind{
			nostr.KindChat, nostr.KindForumPost, nostr.KindForumComment, nostr.KindReaction, nostr.KindCanvas,
		},
		tags: []string{"h", "e", "p", "k", "imeta", "previous", "nonce", nostr.RevisionTag, GroupTag, "mention"},
	},
	// An agent has its own key, so it edits only its own words.
	ScopeTurn: {
		writes: []nostr.Kind{nostr.KindMessageEdit, nostr.KindOpenConversation},
		tags:   []string{"attachments", "broadcast", "request"},
	},
	// A bot reads nothing. Ingest limits its edits and deletions to what the token has posted.
	ScopeBot: {
		writes: []nostr.Kind{
			nostr.KindChat, nostr.KindForumPost, nostr.KindForumComment, nostr.KindReaction, nostr.KindMessageEdit,
			nostr.KindDeletion, nostr.KindOpenConversation, nostr.KindEditMetadata, nostr.KindPinMessage,
			nostr.KindUnpinMessage,
		},
		tags: []string{"h", "e", "p", "k", "imeta", "nonce", "broadcast", "request", GroupTag, "mention", "topic"},
	},
	ScopeChannelsWrite: {
		writes: []nostr.Kind{nostr.KindCreateChannel, nostr.KindPutUser},
		tags:   []string{"name", "about", "private", "visibility", "unique_name", "archived"},
	},
	ScopeReposRead: {reads: []nostr.Kind{
		nostr.KindGitRepository, nostr.KindGitState, nostr.KindGitPatch, nostr.KindGitPullRequest,
		nostr.KindGitPullRequestUpdate, nostr.KindGitIssue, nostr.KindGitStatusOpen, nostr.KindGitStatusMerged,
		nostr.KindGitStatusClosed, nostr.KindGitStatusDraft,
	}},
	ScopeWorkflowsRead: {reads: []nostr.Kind{
		nostr.KindWorkflow, nostr.KindWorkflowTriggered, nostr.KindWorkflowStepStarted, nostr.KindWorkflowStepCompleted,
		nostr.KindWorkflowStepFailed, nostr.KindWorkflowCompleted, nostr.KindWorkflowFailed, nostr.KindWorkflowCanceled,
	}},
}

// IsScoped reports whether g belongs to a credential other than a session.
func (g *Grant) IsScoped() bool { return g != nil && !g.IsSession() }

// allowed returns the sum of the allowances of g's scopes.
func (g *Grant) allowed() (sum allowance) {
	for _, scope := range g.Scopes {
		sum.reads = append(sum.reads, allowances[scope].reads...)
		sum.writes = append(sum.writes, allowances[scope].writes...)
		sum.tags = append(sum.tags, allowances[scope].tags...)
	}
	return sum
}

// ReadableKinds returns the kinds that a scoped credential may read, in ascending order.
func (g *Grant) ReadableKinds() []nostr.Kind { return slices.Sorted(slices.Values(g.allowed().reads)) }

// MayRead reports whether g allows reading events of kind k.
func (g *Grant) MayRead(k nostr.Kind) bool {
	return !g.IsScoped() || slices.Contains(g.allowed().reads, k)
}

// CheckPublish returns an error that says why g does not allow publishing ev.
//
// An event must name its one channel. Without an h tag, a reaction would follow its target into any channel. With
// one, ingest requires the event's target, parent and root to be in that channel too.
func (g *Grant) CheckPublish(ev *nostr.Event) error {
	if !g.IsScoped() {
		return nil
	}
	allowed := g.allowed()
	if !slices.Contains(allowed.writes, ev.Kind) {
		return fmt.Errorf("kind %d cannot be published by an assistant, in a turn or with an API token", ev.Kind)
	}
	for _, tag := range ev.Tags {
		if !slices.Contains(allowed.tags, tag.Key()) {
			return fmt.Errorf("this credential cannot set the tag %.32q; use only %s",
				tag.Key(), strings.Join(allowed.tags, ", "))
		}
	}
	if g.IsTurn() && ev.Tags.Count(GroupTag)+ev.Tags.Count("mention") > 0 {
		return errors.New("an agent can mention people, but not a group or the whole channel")
	}
	channels := 1
	if ev.Kind == nostr.KindOpenConversation || ev.Kind == nostr.KindCreateChannel {
		channels = 0
	}
	channel, _ := ev.Tags.First("h")
	// What a turn writes outside its thread waits for the approval of the agent's owner, in any channel.
	if ev.Tags.Count("h") != channels || !g.IsTurn() && !g.HasChannel(channel) {
		return errors.New("the event must belong to exactly one of the API token's channels")
	}
	return nil
}
