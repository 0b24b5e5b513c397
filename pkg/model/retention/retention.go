// Package retention defines retention periods and the event kinds that they apply to.
package retention

import (
	"math"
	"sync"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
)

// A period is a number of days up to MaxDays, or one of the other values.
const (
	Default = -1 // the community's period for a channel, and Forever for a community
	Forever = 0
	MaxDays = api.MaxRetentionDays
)

// Day is the length of a day in seconds.
const Day = 24 * 60 * 60

// Keeps reports whether events of kind k hold current state, which retention never deletes.
func Keeps(k nostr.Kind) bool {
	switch k {
	case nostr.KindDeletion, nostr.KindVanish, nostr.KindReport, nostr.KindPublicChatMetadata,
		nostr.KindCanvas, nostr.KindHuddleGuidelines, nostr.KindConversationCreated,
		nostr.KindRelayMemberAdded, nostr.KindRelayMemberRemoved, nostr.KindIdentityArchived, nostr.KindIdentityUnarchived:
		return true
	case nostr.KindTriggerWorkflow, nostr.KindGrantApproval, nostr.KindDenyApproval,
		nostr.KindHuddleStarted, nostr.KindHuddleEnded:
		return false
	default:
		return k.IsReplaceable() || k.IsAddressable() || kind.Of(k).Sender == kind.Command ||
			nostr.KindGitPatch <= k && k <= nostr.KindGitStatusDraft
	}
}

// KeptRanges returns the kinds that Keeps accepts, as inclusive ranges. Do not modify the result.
var KeptRanges = sync.OnceValue(func() (ranges [][2]int) {
	for k := range math.MaxUint16 + 1 {
		last := len(ranges) - 1
		switch {
		case !Keeps(nostr.Kind(k)):
		case last >= 0 && ranges[last][1] == k-1:
			ranges[last][1] = k
		default:
			ranges = append(ranges, [2]int{k, k})
		}
	}
	return ranges
})
