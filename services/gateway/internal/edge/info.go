package edge

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"mime"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/model/retention"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/nipsl"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/rpc/nostrpb"
	"github.com/apiary-relay/apiary/services/gateway/internal/query"
)

// infoMediaType is the media type of the NIP-11 document.
const infoMediaType = "application/nostr+json"

// Info holds the NIP-11 fields that all communities share. Limits that are 0 are omitted.
type Info struct {
	// Software is the project's URL, and Version is the running version.
	Software, Version string
	// PubKey is the contact for communities without an owner, and Self is the relay's signing key.
	// Both are hex public keys and may be empty. ServeInfo takes Self from Relay.Key.
	PubKey, Self string
	// Extensions lists the optional features that are enabled.
	Extensions []string
	// Wire holds the limits on messages.
	Wire wire.Limits
	// MaxSubs is how many subscriptions a connection may have open.
	MaxSubs int
	// MaxSubValues is how many filter values those subscriptions may have in total.
	MaxSubValues int64
	// MaxChannels is how many #h values a request may have, and MaxLiveChannels how many a live-only
	// REQ may have.
	MaxChannels, MaxLiveChannels int
	// MaxLimit and DefaultLimit apply to a filter's limit field.
	MaxLimit, DefaultLimit int
	// CreatedAtWindow is how far an event's created_at may be from now.
	CreatedAtWindow time.Duration
}

// document is the NIP-11 relay information document.
type document struct {
	Name          string            `json:"name"`
	Description   string            `json:"description"`
	Icon          string            `json:"icon,omitempty"`
	PubKey        string            `json:"pubkey,omitempty"`
	Self          string            `json:"self,omitempty"`
	SupportedNIPs []int             `json:"supported_nips"`
	Extensions    []string          `json:"supported_extensions"`
	Software      string            `json:"software"`
	Version       string            `json:"version"`
	Limitation    limitation        `json:"limitation"`
	Retention     []retentionRule   `json:"retention,omitempty"`
	SendLater     *nipsl.Descriptor `json:"send_later,omitempty"`
	Snapshot      snapshotInfo      `json:"read_state_snapshot,omitzero"`
}

// snapshotInfo advertises the filter field read_state_snapshot (NIP-RS).
type snapshotInfo struct {
	Version   int    `json:"version"`
	Community string `json:"community_id"`
	MaxEvents int    `json:"max_events"`
	MaxBytes  int    `json:"max_event_array_bytes"`
}

// retentionRule gives the lifetime of some kinds, or of all others, in seconds. null is forever.
type retentionRule struct {
	Kinds [][2]int `json:"kinds,omitempty"`
	Time  *int64   `json:"time"`
}

type limitation struct {
	MaxMessageLength    int   `json:"max_message_length,omitempty"`
	MaxSubscriptions    int   `json:"max_subscriptions,omitempty"`
	MaxFilters          int   `json:"max_filters,omitempty"`
	MaxLimit            int   `json:"max_limit,omitempty"`
	DefaultLimit        int   `json:"default_limit,omitempty"`
	MaxSubIDLength      int   `json:"max_subid_length,omitempty"`
	MaxEventTags        int   `json:"max_event_tags,omitempty"`
	MaxContentLength    int   `json:"max_content_length,omitempty"`
	MinPowDifficulty    int   `json:"min_pow_difficulty"`
	AuthRequired        bool  `json:"auth_required"`
	PaymentRequired     bool  `json:"payment_required"`
	RestrictedWrites    bool  `json:"restricted_writes"`
	CreatedAtLowerLimit int64 `json:"created_at_lower_limit,omitempty"`
	CreatedAtUpperLimit int64 `json:"created_at_upper_limit,omitempty"`
	// Limits for which NIP-11 has no field.
	MaxChannels           int   `json:"max_channels,omitempty"`
	MaxLiveChannels       int   `json:"max_live_channels,omitempty"`
	MaxHTTPFilters        int   `json:"max_http_filters"`
	MaxListValues         int   `json:"max_list_values,omitempty"`
	MaxRequestValues      int   `json:"max_request_values"`
	MaxSubscriptionValues int64 `json:"max_subscription_values,omitempty"`
	MaxSearchLength       int   `json:"max_search_length,omitempty"`
	// Reminder support (NIP-ER). MaxNotBeforeDelta is in seconds.
	DueDeliveryMode   string `json:"due_delivery_mode"`
	MaxNotBeforeDelta int64  `json:"max_not_before_delta"`
}

// render returns the NIP-11 document of a community.
func (i *Info) render(c *Community) ([]byte, error) {
	window := int64(i.CreatedAtWindow / time.Second)
	maxAge := window
	if c.Public {
		maxAge = 0
	}
	extensions := slices.Concat(supportedExtensions, i.Extensions)
	if i.Self != "" { // the cursor key is derived from the relay key
		extensions = append(extensions, wire.ResumeExtension)
	}
	var sendLater *nipsl.Descriptor
	if i.Self != "" && i.MaxLimit >= 2*nipsl.MaxPending { // one request must return all of an author's instructions
		extensions = append(extensions, nipsl.Extension)
		sendLater = nipsl.Describe(i.Wire.Content)
	}
	var rules []retentionRule
	if c.RetentionDays != retention.Forever {
		rules = []retentionRule{{Kinds: retention.KeptRanges()}, {Time: new(c.RetentionDays * retention.Day)}}
	}
	var snapshot snapshotInfo
	if c.UUID != "" { // an unknown host has no community to name
		snapshot = snapshotInfo{
			Version: 1, Community: c.UUID, MaxEvents: query.MaxSnapshotEvents, MaxBytes: query.MaxSnapshotBytes,
		}
	}
	return json.Marshal(document{
		Name:          c.Name,
		Description:   c.Description,
		Icon:          c.Icon,
		PubKey:        cmp.Or(c.Owner, i.PubKey),
		Self:          i.Self,
		SupportedNIPs: i.nips(c),
		Extensions:    extensions,
		Software:      i.Software,
		Version:       i.Version,
		Retention:     rules,
		SendLater:     sendLater,
		Snapshot:      snapshot,
		Limitation: limitation{
			MaxMessageLength:      i.Wire.Frame,
			MaxSubscriptions:      i.MaxSubs,
			MaxFilters:            i.Wire.Filters,
			MaxLimit:              i.MaxLimit,
			DefaultLimit:          i.DefaultLimit,
			MaxSubIDLength:        i.Wire.SubID,
			MaxEventTags:          i.Wire.Tags,
			MaxContentLength:      i.Wire.Content,
			MinPowDifficulty:      c.MinPow,
			AuthRequired:          !c.Public,
			RestrictedWrites:      c.Closed || c.MinPow > 0,
			CreatedAtLowerLimit:   maxAge,
			CreatedAtUpperLimit:   window,
			MaxChannels:           i.MaxChannels,
			MaxLiveChannels:       i.MaxLiveChannels,
			MaxHTTPFilters:        nostrpb.MaxFilters,
			MaxListValues:         i.Wire.ListValues,
			MaxRequestValues:      nostrpb.MaxValues,
			MaxSubscriptionValues: i.MaxSubValues,
			MaxSearchLength:       i.Wire.Search,
			DueDeliveryMode:       "push",
			MaxNotBeforeDelta:     int64(nostr.MaxReminderDelay / time.Second),
		},
	})
}

// nips returns the advertised NIPs. NIP-29 and NIP-43 need a relay key to sign member lists. Buzz's
// apps take NIP-43 to mean that only members have access, so open communities omit it.
func (i *Info) nips(c *Community) []int {
	return slices.DeleteFunc(slices.Clone(supportedNIPs), func(n int) bool {
		return i.Self == "" && (n == 29 || n == 43) || n == 43 && !c.Closed
	})
}

// ServeInfo serves the NIP-11 document regardless of the Accept header.
func (rl *Relay) ServeInfo(w http.ResponseWriter, r *http.Request) {
	info := rl.Info
	info.Self = rl.Key.Get(r.Context())
	doc, _ := info.render(CommunityFrom(r.Context())) // a document always marshals
	sum := sha256.Sum256(doc)
	h := w.Header()
	h.Set("Content-Type", infoMediaType)
	h.Set("Cache-Control", "no-cache") // clients revalidate, so changes are visible immediately
	h.Set("ETag", `"`+hex.EncodeToString(sum[:16])+`"`)
	h.Set("Vary", "Accept")
	http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(doc))
}

// isInfoRequest reports whether r will be answered by ServeInfo.
func isInfoRequest(r *http.Request) bool {
	return (r.Method == http.MethodGet || r.Method == http.MethodHead) && !isUpgrade(r) &&
		(r.URL.Path == "/info" || r.URL.Path == "/" && acceptsInfo(r))
}

func acceptsInfo(r *http.Request) bool {
	for accepted := range strings.SplitSeq(strings.Join(r.Header.Values("Accept"), ","), ",") {
		if t, _, err := mime.ParseMediaType(accepted); err == nil && t == infoMediaType {
			return true
		}
	}
	return false
}
