package api

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/nip19"
)

// Operations on who a key stands for, and on the community's records.
var (
	// ListTransfers lists up to 500 transfers that wait for another moderator, newest first. To approve
	// one, send the same kind 9035 request.
	ListTransfers = define[Empty, TransferList](Route{Pattern: "GET /api/transfers", Service: Ingest, Caller: Moderator})
	// WithdrawTransfer withdraws the caller's own approval of a key's transfer, if there is one.
	WithdrawTransfer = define[TransferRef, Empty](Route{
		Pattern: "DELETE /api/transfers/{pubkey}", Service: Ingest, Caller: Moderator,
	})
	// GetEarlierProfile returns the newest profile of the keys that the caller's key has replaced. The relay cannot
	// sign for the new key, so its client publishes the copy.
	GetEarlierProfile = define[Empty, EarlierProfile](Route{
		Pattern: "GET /api/earlier-profile", Service: Ingest, Caller: Member,
	})
	// ListEarlierData returns a page of what the caller's earlier keys in escrow have stored, oldest first. The
	// caller must have signed in to the company account that had those keys.
	ListEarlierData = define[EarlierDataQuery, EarlierDataPage](Route{
		Pattern: "GET /api/earlier-data", Service: Ingest, Caller: Member,
	})

	// LookUpNames returns the name to show for each key that has a name or a standing. A guest gets only the keys
	// that share a channel with it, and a token that is limited to channels only those in its channels.
	LookUpNames = define[NameLookup, NameList](Route{
		Pattern: "POST /api/names", Service: Ingest, Caller: Member, Scopes: []string{ScopeMessagesRead},
		MaxBody: 64 << 10, ReadOnly: true, Compress: true,
	})

	// ExportHold returns a page of a community's events in commit order, including private events and
	// the events that a legal hold has kept. Each call is audited.
	ExportHold = operate[HoldQuery, HoldPage]("GET /operator/communities/hold")
)

// EarlierProfile is the response of [GetEarlierProfile].
type EarlierProfile struct {
	// Event has kind 0. It is absent if there is no such profile.
	Event RawEvent `json:"event,omitempty"`
}

// EarlierDataQuery is the request of [ListEarlierData].
type EarlierDataQuery struct {
	// Kind must be replaceable or addressable, such as 30300 for saved messages.
	Kind int `json:"-" query:"kind"`
	// After is the previous page's Next.
	After string `json:"-" query:"after"`
}

// EarlierDataPage is the response of [ListEarlierData].
type EarlierDataPage struct {
	Items []EarlierData `json:"items"`
	// Next is empty after the last page.
	Next string `json:"next,omitempty"`
}

// EarlierData is an event outside any channel that an earlier key has signed.
type EarlierData struct {
	Event RawEvent `json:"event"`
	// Text is the decrypted content. It is absent unless the key has encrypted that for itself (NIP-44).
	Text string `json:"text,omitempty"`
}

// TransferMode is the value of the transfer tag in kind 9035.
type TransferMode string

// Modes of a transfer.
const (
	// TransferReplace retires a key or imported author, and gives all of its access to the successor.
	TransferReplace TransferMode = ""
	// TransferUnlink is like TransferReplace, but the key's company account does not follow.
	TransferUnlink TransferMode = "unlink"
	// TransferTakeover gives a moderator the key's channels, and removes the key from the community.
	TransferTakeover TransferMode = "takeover"
)

// TransferList holds the transfers that wait for approval.
type TransferList struct {
	Transfers []PendingTransfer `json:"transfers"`
}

// PendingTransfer holds the tags of a kind 9035 request that waits for approval.
type PendingTransfer struct {
	PubKey    nostr.PubKey `json:"pubkey"`
	Successor nostr.PubKey `json:"successor"`
	Mode      TransferMode `json:"mode"`
	// RecoveryCode is empty for a takeover and for an imported author.
	RecoveryCode string         `json:"recovery_code"`
	ApprovedBy   []nostr.PubKey `json:"approved_by"`
	// ExpiresAt is when the latest approval expires.
	ExpiresAt time.Time `json:"expires_at"`
}

// TransferRef selects the key whose access would be transferred.
type TransferRef struct {
	PubKey nostr.PubKey `json:"-" path:"pubkey"`
}

// MaxNameLookup is the maximum number of keys in a NameLookup.
const MaxNameLookup = 500

// NameLookup selects users.
type NameLookup struct {
	// PubKeys contains at most 500 keys.
	PubKeys []nostr.PubKey `json:"pubkeys"`
	// Profiles also asks for the events that describe the users. An API token cannot set it, and queries them.
	Profiles bool `json:"profiles,omitempty"`
}

// Validate checks the number of keys.
func (q *NameLookup) Validate() error {
	if len(q.PubKeys) > MaxNameLookup {
		return fmt.Errorf("pubkeys must have at most %d elements", MaxNameLookup)
	}
	return nil
}

// NameList holds names in no particular order.
type NameList struct {
	Names []Name `json:"names"`
	// Events answers NameLookup.Profiles. It has the profiles (kind 0), general statuses (30315) and archive
	// announcements (8002) that the caller can read. Beyond 3 MiB, the largest events are left out.
	Events []RawEvent `json:"events,omitempty"`
}

// Name is the display name of a key.
type Name struct {
	PubKey nostr.PubKey `json:"pubkey"`
	// Name is one line of at most 80 characters. It is empty for a key that has only a standing.
	Name string `json:"name"`
	// Borrowed is true if another person had a similar name first. Clients should then show the end of
	// the key beside the name.
	Borrowed bool `json:"borrowed"`
	// FromProvider is true if the name comes from company sign-in, and the user cannot change it.
	FromProvider bool `json:"from_provider"`
	// Owner is set for an agent. A hosted agent's profile has no attestation that would name its owner.
	Owner nostr.PubKey `json:"owner,omitzero"`
	// Bot is true for one of the community's bots. Unlike the field in a profile, nobody else can claim it.
	Bot bool `json:"bot,omitempty"`
	// Standing is guest for a guest of the community, deactivated for a person without access, and otherwise
	// absent. A replaced key has the standing of its replacement.
	Standing string `json:"standing,omitempty"`
}

// Label returns the name, followed by the last six characters of the npub if it is borrowed.
func (n Name) Label() string {
	if !n.Borrowed {
		return n.Name
	}
	npub, _ := nip19.Ref{Type: nip19.PubKey, PubKey: n.PubKey}.Encode() // a key always encodes
	return n.Name + " (" + npub[len(npub)-6:] + ")"
}

// HoldQuery selects a page of a community's records.
type HoldQuery struct {
	HostQuery
	// After is the previous page's next.
	After int64 `json:"-" query:"after"`
	// Deleted selects only the events that the hold has kept.
	Deleted bool `json:"-" query:"deleted"`
}

// HoldPage holds up to 1,000 records, or about 2 MiB.
type HoldPage struct {
	Records []HoldRecord `json:"records"`
	// Next continues the export. An empty page marks the end of the export.
	Next int64 `json:"next"`
}

// HoldRecord is a signed event, and what the relay knows of it.
type HoldRecord struct {
	Event      json.RawMessage `json:"event"`
	ReceivedAt time.Time       `json:"received_at"`
	// DeletedAt is when the event was deleted or replaced. It is absent for any other event.
	DeletedAt *time.Time `json:"deleted_at,omitempty"`
}
