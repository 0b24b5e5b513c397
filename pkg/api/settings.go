package api

import (
	"cmp"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
)

// Operations on the community's settings.
var (
	// GetSettings returns the settings that the caller may see.
	GetSettings = define[Empty, SettingsView](Route{Pattern: "GET /api/settings", Service: Ingest, Caller: Member})
	// UpdateSettings changes the settings in the body, and keeps the others. If the caller may not change
	// one of them, it changes none.
	UpdateSettings = define[Settings, SettingsView](Route{
		Pattern: "PATCH /api/settings", Service: Ingest, Caller: Moderator, MaxBody: maxSettingsBody,
	})
)

// Limits of settings.
const (
	MaxNameBytes        = 256
	MaxDescriptionBytes = 4096
	MaxIconURLBytes     = 2048
	MaxIconDataBytes    = 96 << 10
	MaxPowBits          = 64
	MaxRetentionDays    = 36500
	MaxDefaultChannels  = 10

	maxSettingsBody = 128 << 10
)

// Access says who can use a community.
type Access string

// Values of the access setting.
const (
	// AccessClosed admits only members.
	AccessClosed Access = "closed"
	// AccessOpen admits any authenticated key.
	AccessOpen Access = "open"
	// AccessPublic is like open, and also serves public data to anonymous clients.
	AccessPublic Access = "public"
)

// Settings holds a community's settings. In an update, an absent field keeps its value.
//
// Each field is the column of ingest.communities that has its JSON name. The role tag is the lowest role
// that may change it. Only moderators see the operator's fields.
type Settings struct {
	// Name is shown to clients (NIP-11).
	Name *string `json:"name,omitempty" role:"moderator"`
	// Description is shown to clients (NIP-11).
	Description *string `json:"description,omitempty" role:"moderator"`
	// Icon is an http or https URL, an image as a data URL, or empty.
	Icon *string `json:"icon,omitempty" role:"moderator"`
	// MinPow is the proof of work that events need, in bits (NIP-13).
	MinPow *int `json:"min_pow,omitempty" role:"moderator"`
	// OutgoingWebhooks allows workflows to call other servers.
	OutgoingWebhooks *bool `json:"outgoing_webhooks,omitempty" role:"moderator"`
	// Downloads is public, members or auto. Auto means members in a closed community, and public
	// otherwise. Only the operator can choose public if allowed_access has neither open nor public.
	Downloads *string `json:"downloads,omitempty" role:"moderator"`
	// Attachments is local if messages may attach only the community's files, or any.
	Attachments *string `json:"attachments,omitempty" role:"moderator"`
	// HideNotificationText keeps message text out of push and email. They still name the author and the
	// channel.
	HideNotificationText *bool `json:"hide_notification_text,omitempty" role:"moderator"`
	// DefaultChannels lists the IDs of up to 10 channels that new members join, except guests and
	// agents. Any member must be able to join each channel.
	DefaultChannels *[]string `json:"default_channels,omitempty" role:"moderator"`

	// Access says who can use the community. An owner chooses from allowed_access.
	Access *Access `json:"access,omitempty" role:"owner"`
	// RetentionDays is how long messages and files are kept, or 0 for forever. A shorter period starts
	// after 7 days. An owner chooses between min_retention_days and max_retention_days.
	RetentionDays *int `json:"retention_days,omitempty" role:"owner"`
	// Agents is admit if a closed community admits its members' agents (NIP-OA), or refuse.
	Agents *string `json:"agents,omitempty" role:"owner"`
	// SessionDays is the maximum age of a session. Lowering it also shortens the existing sessions.
	SessionDays *int `json:"session_days,omitempty" role:"owner"`
	// TokenDays is the maximum age of an API token or an assistant's grant. Lowering it also shortens
	// the existing tokens and grants.
	TokenDays *int `json:"token_days,omitempty" role:"owner"`
	// KeyExport lets people export the key that the relay holds for them. An exported key cannot be revoked
	// except by replacing it.
	KeyExport *bool `json:"key_export,omitempty" role:"owner"`
	// ForbidVanishing refuses requests to erase all of a user's events (NIP-62), and to delete an account. Until
	// it is set, it is true exactly while the community is closed.
	ForbidVanishing *bool `json:"forbid_vanishing,omitempty" role:"owner"`
	// LegalHold keeps deleted and replaced events for the operator's export, until 30 days after it is
	// turned off. It also pauses retention, and refuses vanishing and the community's deletion.
	LegalHold *bool `json:"legal_hold,omitempty" role:"owner"`
	// ProviderNames gives everyone who uses company sign-in the name that the provider has for them.
	ProviderNames *bool `json:"provider_names,omitempty" role:"owner"`
	// ProviderEmail sends email only to the address that the provider has verified for each person.
	ProviderEmail *bool `json:"provider_email,omitempty" role:"owner"`

	// UnknownKinds is allow, or registry-only to reject the kinds that the relay does not know.
	UnknownKinds *string `json:"unknown_kinds,omitempty" role:"operator"`
	// AllowTakeover lets a moderator take over a person's channels and conversations, if a second
	// moderator approves.
	AllowTakeover *bool `json:"allow_takeover,omitempty" role:"operator"`
	// AllowLoneTransfer lets an owner replace a key or assign an imported author alone, while the community has no two
	// moderators who could approve it. Imported authors need no such permission in its first 7 days.
	AllowLoneTransfer *bool `json:"allow_lone_transfer,omitempty" role:"operator"`
	// AllowedAccess lists the values of access that an owner may choose.
	AllowedAccess *[]Access `json:"allowed_access,omitempty" role:"operator"`
	// MinRetentionDays is the shortest period that an owner may choose.
	MinRetentionDays *int `json:"min_retention_days,omitempty" role:"operator"`
	// MaxRetentionDays is the longest period that an owner may choose, or 0 to allow forever.
	MaxRetentionDays *int `json:"max_retention_days,omitempty" role:"operator"`
	// ApprovedClientID lets an owner move the accounts of company sign-in to this client of their issuer,
	// once. Whoever controls that client's claims can then sign in as anyone.
	ApprovedClientID *string `json:"approved_client_id,omitempty" role:"operator"`
	// AuthTimeIssuers lists the issuers that have sent auth_time in an owner's or admin's sign-in. A sign-in at one of
	// them is never recent without that claim. The relay adds the issuers, and the operator can only empty the list.
	AuthTimeIssuers *[]string `json:"auth_time_issuers,omitempty" role:"operator"`
	// Quotas holds the overrides of the relay's default quotas, by name. 0 is unlimited. An update keeps
	// the overrides that it does not name, and removes those that it sets to -1 or null.
	Quotas *Quotas `json:"quotas,omitempty" role:"operator"`
}

// Quotas maps the names of quotas to limits.
type Quotas map[string]int64

// UnmarshalJSONFrom reads a null limit as -1, which removes the override like a JSON merge patch
// (RFC 7396). It would otherwise be 0, which is unlimited.
func (q *Quotas) UnmarshalJSONFrom(decoder *jsontext.Decoder) error {
	var limits map[string]*int64
	if err := json.UnmarshalDecode(decoder, &limits); err != nil {
		return err
	}
	*q = Quotas{}
	for name, limit := range limits {
		(*q)[name] = *cmp.Or(limit, new(int64(-1)))
	}
	return nil
}

// SettingsView is a community's settings as one caller sees them.
type SettingsView struct {
	Settings
	// Editable names the settings that the caller may change.
	Editable []string `json:"editable"`
	// Declared names the settings that only the operator's declaration can change. It has sign_in for all
	// of company sign-in. DeclaredIn says where the declaration is kept. Only moderators see either.
	Declared   []string `json:"declared,omitempty"`
	DeclaredIn string   `json:"declared_in,omitempty"`
	// PendingRetention is present while retention_days has been shortened, and is not in force yet.
	PendingRetention *PendingRetention `json:"pending_retention,omitempty"`
}

// RetentionDelay is the time after which a shorter retention period starts.
const RetentionDelay = 7 * 24 * time.Hour

// PendingRetention describes the wait for a shorter retention period.
type PendingRetention struct {
	// StartsAt is when the shorter period starts, in Unix seconds.
	StartsAt int64 `json:"starts_at"`
	// PreviousDays is the period until then, or 0 for forever.
	PreviousDays int `json:"previous_days"`
}

// Setting describes a field of Settings.
type Setting struct {
	// Name is the field's JSON name.
	Name string
	// Role is Moderator, Owner or Operator.
	Role Caller
	// Value is the field itself, which is a pointer and can be set.
	Value reflect.Value
}

// All returns the fields of s in order, including the absent fields.
func (s *Settings) All() []Setting {
	var all []Setting
	for field, value := range reflect.ValueOf(s).Elem().Fields() {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		all = append(all, Setting{Name: name, Role: Caller(field.Tag.Get("role")), Value: value})
	}
	return all
}

// Present returns the fields of s that are set.
func (s *Settings) Present() []Setting {
	return slices.DeleteFunc(s.All(), func(f Setting) bool { return f.Value.IsNil() })
}

// Validate returns an error that describes the first invalid field. The server also checks the quotas.
func (s *Settings) Validate() error {
	accesses := []Access{AccessClosed, AccessOpen, AccessPublic}
	err := cmp.Or(
		maxText("name", s.Name, MaxNameBytes),
		maxText("description", s.Description, MaxDescriptionBytes),
		maxText("approved_client_id", s.ApprovedClientID, MaxNameBytes),
		checkIcon(s.Icon),
		upTo("min_pow", s.MinPow, MaxPowBits),
		oneOf("downloads", s.Downloads, "auto", "members", "public"),
		oneOf("attachments", s.Attachments, "local", "any"),
		checkDefaultChannels(s.DefaultChannels),
		oneOf("access", s.Access, accesses...),
		upTo("retention_days", s.RetentionDays, MaxRetentionDays),
		oneOf("agents", s.Agents, "admit", "refuse"),
		oneOf("unknown_kinds", s.UnknownKinds, "allow", "registry-only"),
		upTo("min_retention_days", s.MinRetentionDays, MaxRetentionDays),
		upTo("max_retention_days", s.MaxRetentionDays, MaxRetentionDays),
	)
	if s.TokenDays != nil && (*s.TokenDays < 1 || *s.TokenDays > MaxTokenDays) {
		err = cmp.Or(err, fmt.Errorf("token_days must be from 1 to %d", MaxTokenDays))
	}
	if s.SessionDays != nil && (*s.SessionDays < 1 || *s.SessionDays > MaxSessionDays) {
		err = cmp.Or(err, fmt.Errorf("session_days must be from 1 to %d", MaxSessionDays))
	}
	if s.AllowedAccess != nil {
		for _, access := range *s.AllowedAccess {
			err = cmp.Or(err, oneOf("each allowed_access", &access, accesses...))
		}
	}
	return err
}

func maxText(name string, text *string, maxBytes int) error {
	if text != nil && (len(*text) > maxBytes || strings.ContainsRune(*text, 0) || !utf8.ValidString(*text)) {
		return errcode.TextTooLong.Errorf("%s must be text of at most %d bytes", name, maxBytes)
	}
	return nil
}

func upTo(name string, n *int, maximum int) error {
	if n != nil && (*n < 0 || *n > maximum) {
		return errcode.NumberTooLarge.Errorf("%s must be from 0 to %d", name, maximum)
	}
	return nil
}

func oneOf[T ~string](name string, value *T, allowed ...T) error {
	if value == nil || slices.Contains(allowed, *value) {
		return nil
	}
	var names []string
	for _, a := range allowed {
		names = append(names, string(a))
	}
	last := len(names) - 1
	return fmt.Errorf("%s must be %s or %s", name, strings.Join(names[:last], ", "), names[last])
}

func checkDefaultChannels(ids *[]string) error {
	invalid := func(id string) bool { return !nostr.ValidChannelID(id) }
	if ids != nil && (len(*ids) > MaxDefaultChannels || slices.ContainsFunc(*ids, invalid)) {
		return errcode.TooManyItems.Errorf("default_channels must have at most %d channel IDs", MaxDefaultChannels)
	}
	return nil
}

func checkIcon(icon *string) error {
	if icon == nil || *icon == "" || isIcon(*icon) {
		return nil
	}
	return errcode.IconInvalid.Errorf("icon must be an http or https URL, or an image as a data URL")
}

func isIcon(icon string) bool {
	unprintable := func(r rune) bool { return unicode.IsSpace(r) || unicode.IsControl(r) }
	switch {
	case strings.ContainsFunc(icon, unprintable):
		return false
	case strings.HasPrefix(icon, "data:"):
		return strings.HasPrefix(icon, "data:image/") && len(icon) <= MaxIconDataBytes
	}
	u, err := url.Parse(icon)
	return err == nil && (u.Scheme == "https" || u.Scheme == "http") && u.Host != "" && len(icon) <= MaxIconURLBytes
}
