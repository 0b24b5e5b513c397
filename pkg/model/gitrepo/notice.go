package gitrepo

import (
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// Limits on push notices.
const (
	// MaxNoticeUpdates is the number of refs that one notice names.
	MaxNoticeUpdates = 5
	// MaxPendingNotices is the number of a repository's notices that can wait for ingest. Later pushes
	// get none.
	MaxPendingNotices = 20
	// MaxCountedCommits is the largest value of Update.Commits.
	MaxCountedCommits = 1000
)

// Notice describes a push for the repository's channel. It is stored as JSON. It has no commit messages,
// because a channel can have readers who may not read its repositories.
type Notice struct {
	Pusher  nostr.PubKey
	Updates []Update
	// More is the number of further refs that the push changed.
	More int
	// Thread is set if an agent's turn pushed.
	Thread *Thread `json:",omitempty"`
	// Merged is the full name of the branch that the relay merged, if the push is such a merge.
	Merged string `json:",omitempty"`
}

// Thread is where an agent was asked for a change.
type Thread struct {
	// ChannelID is the channel's database key, and Channel is its h value.
	ChannelID int64
	Channel   string
	// Root is zero at the top level of a conversation.
	Root nostr.ID
}

// NewNotice returns the notice of a push. It has no updates unless the push changed a branch or a tag.
func NewNotice(pusher nostr.PubKey, updates []Update) Notice {
	shown := slices.DeleteFunc(slices.Clone(updates), func(u Update) bool {
		return u.Old == u.New || !strings.HasPrefix(u.Ref, BranchPrefix) && !strings.HasPrefix(u.Ref, TagPrefix)
	})
	n := min(len(shown), MaxNoticeUpdates)
	return Notice{Pusher: pusher, Updates: shown[:n], More: len(shown) - n}
}
