package policy

import (
	"fmt"
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
)

// commonTags are allowed on every command. They describe the event or make it unique, and ask nothing of
// its handler.
var commonTags = strings.Fields("- alt auth client client-id expiration nonce previous reason request " +
	kind.AgentReplyTag + " " + kind.AssistantTag + " " + kind.WorkflowTag)

// settingTags describe a channel. NIP-29 clients edit one by sending back its whole kind 39000, so they
// include d, P, created_at and ttl_deadline.
const settingTags = "h name about picture banner topic purpose visibility private public restricted unrestricted " +
	"closed open hidden visible ttl archived previous_required join_role unique_name no-livekit t " +
	"d P created_at ttl_deadline"

// commandTags holds the other tags of each command, separated by spaces.
var commandTags = map[nostr.Kind]string{
	nostr.KindPutUser:                  "h p role",
	nostr.KindRemoveUser:               "h p",
	nostr.KindEditMetadata:             settingTags + " auto_join",
	nostr.KindDeleteEvent:              "h e a k p action_id reason_code public_reason",
	nostr.KindCreateChannel:            settingTags + " channel_type p",
	nostr.KindDeleteChannel:            "h",
	nostr.KindCreateInvite:             "h code",
	nostr.KindUpdatePinList:            "h e a",
	nostr.KindPinMessage:               "h e",
	nostr.KindUnpinMessage:             "h e",
	nostr.KindJoinRequest:              "h code",
	nostr.KindLeaveRequest:             "h",
	nostr.KindRelayAddMember:           "p role",
	nostr.KindRelayRemoveMember:        "p",
	nostr.KindRelayChangeRole:          "p role",
	nostr.KindRelaySetProfile:          "icon outgoing_webhooks thread_replies_in_channel",
	nostr.KindIdentityArchiveRequest:   "p replaced-by transfer recovery-code",
	nostr.KindIdentityUnarchiveRequest: "p",
	nostr.KindRevokeAgent:              "p",
	nostr.KindBan:                      "p",
	nostr.KindUnban:                    "p",
	nostr.KindTimeout:                  "p",
	nostr.KindUntimeout:                "p",
	nostr.KindResolveReport:            "report status action",
	nostr.KindRelayJoinRequest:         "claim policy_receipt",
	nostr.KindOpenConversation:         "p d private history",
	nostr.KindAddToConversation:        "h p d private history",
	nostr.KindHideConversation:         "h",
	nostr.KindSendLater:                "d generation not_before",
	nostr.KindTriggerWorkflow:          "h d",
	nostr.KindGrantApproval:            "h d",
	nostr.KindDenyApproval:             "h d",
}

// documentKinds are commands that clients also read as content, so other tags are for those clients.
var documentKinds = []nostr.Kind{
	nostr.KindGitRepository, nostr.KindWorkflow, nostr.KindHuddleStarted, nostr.KindHuddleEnded,
}

// checkCommandTags rejects a command with a tag that the relay does not implement, because OK would imply
// that it was applied.
func checkCommandTags(ev *nostr.Event) Verdict {
	if slices.Contains(documentKinds, ev.Kind) {
		return Verdict{}
	}
	own := strings.Fields(commandTags[ev.Kind])
	for _, tag := range ev.Tags {
		if !slices.Contains(own, tag.Key()) && !slices.Contains(commonTags, tag.Key()) {
			return reject(fault.Unsupported, fmt.Sprintf("kind %d does not support the tag %.40q", ev.Kind, tag.Key()))
		}
	}
	return Verdict{}
}
