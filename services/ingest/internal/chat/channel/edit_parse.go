package channel

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

func parseEdit(ve *policy.ValidatedEvent) (*Edit, policy.Verdict) {
	edit, v := parseFields(ve.Event.Tags)
	if !v.Accepted() {
		return nil, v
	}
	if ve.Event.Tags.Count("channel_type") > 0 {
		return nil, policy.Invalid("channel_type cannot be changed")
	}
	switch value, _ := ve.Event.Tags.First("auto_join"); value {
	case "true", "false":
		edit.Default = new(value == "true")
	case "": // absent, or copied from the channel's metadata
	default:
		return nil, policy.Invalid("auto_join must be true or false")
	}
	if !edit.changesChannel() && edit.Default == nil {
		return nil, policy.Invalid("an edit must have at least one of name, about, picture, banner, archived, topic, " +
			"purpose, visibility, ttl, t, join_role, auto_join")
	}
	// Only a copy of kind 39000 has a d tag. In NIP-29, a flag that it omits is off.
	if tags := ve.Event.Tags; tags.Count("d") > 0 && tags.Count("private")+tags.Count("visibility") == 0 {
		edit.publicCopy = true
		edit.Restricted = cmp.Or(edit.Restricted, new(false))
		edit.Closed = cmp.Or(edit.Closed, new(false))
		if isTrue(edit.Announcement) { // its metadata has the restricted flag, whatever is stored
			edit.Restricted = nil
		}
	}
	return edit, policy.Verdict{}
}

var textTags = []struct {
	tag string
	max int
	set func(*Edit, *string)
}{
	{"name", maxNameBytes, func(e *Edit, v *string) { e.Name = v }},
	{"about", maxTextBytes, func(e *Edit, v *string) { e.About = v }},
	{"picture", maxURLBytes, func(e *Edit, v *string) { e.Picture = v }},
	{"banner", maxURLBytes, func(e *Edit, v *string) { e.Banner = v }},
	{"topic", maxTextBytes, func(e *Edit, v *string) { e.Topic = v }},
	{"purpose", maxTextBytes, func(e *Edit, v *string) { e.Purpose = v }},
}

// parseFields parses the settings of a channel, and ignores other tags.
func parseFields(tags nostr.Tags) (*Edit, policy.Verdict) {
	edit := &Edit{}
	for _, f := range textTags {
		v, ok := tags.First(f.tag)
		switch {
		case !ok:
			continue
		case len(v) > f.max:
			return nil, policy.Invalid(fmt.Sprintf("channel %s exceeds %d bytes", f.tag, f.max)).WithCode(errcode.TextTooLong)
		case strings.ContainsRune(v, 0): // Postgres text cannot hold NUL
			return nil, policy.Invalid("channel " + f.tag + " contains a NUL character")
		}
		if f.tag == "name" {
			// Some clients include the # that they display before the name.
			if v = strings.TrimSpace(strings.TrimLeft(v, "#")); v == "" {
				return nil, policy.Invalid("channel name is required").WithCode(errcode.NameRequired)
			}
		}
		f.set(edit, &v)
	}
	for _, parse := range []func(*Edit, nostr.Tags) policy.Verdict{
		(*Edit).parseVisibility, (*Edit).parseAccessFlags, (*Edit).parseJoinRole, (*Edit).parseTTL,
		(*Edit).parseFlags, (*Edit).parseLabels,
	} {
		if v := parse(edit, tags); !v.Accepted() {
			return nil, v
		}
	}
	return edit, policy.Verdict{}
}

// parseVisibility accepts both Buzz's visibility tag and NIP-29's private and public flags. Private wins,
// because an app that does not know the public tag copies it from the channel's metadata.
func (e *Edit) parseVisibility(tags nostr.Tags) policy.Verdict {
	visibility, ok := tags.First("visibility")
	private := tags.Count("private") > 0
	public := tags.Count("public") > 0
	switch {
	case ok && visibility != visibilityOpen && visibility != visibilityPrivate:
		return policy.Invalid("visibility must be open or private")
	case ok:
		private = private || visibility == visibilityPrivate
		public = public || visibility == visibilityOpen
	}
	if private || public {
		e.Private = &private
	}
	return policy.Verdict{}
}

// parseAccessFlags parses the NIP-29 flags and their opposites. An absent flag is left unchanged,
// because Buzz clients send only the fields that they edit.
func (e *Edit) parseAccessFlags(tags nostr.Tags) policy.Verdict {
	for _, f := range []struct {
		on, off string
		dst     **bool
	}{{"restricted", "unrestricted", &e.Restricted}, {"closed", "open", &e.Closed}, {"hidden", "visible", &e.Hidden}} {
		on := tags.Count(f.on) > 0
		off := tags.Count(f.off) > 0
		if on && off {
			return policy.Invalid("a channel cannot be both " + f.on + " and " + f.off)
		}
		if on || off {
			*f.dst = &on
		}
	}
	return policy.Verdict{}
}

// checkAccessFlags rejects combinations that the relay cannot enforce. private is the channel's setting
// before the edit.
func (e *Edit) checkAccessFlags(private bool) policy.Verdict {
	set(&private, e.Private)
	switch {
	case private && (isFalse(e.Restricted) || isFalse(e.Closed) || isFalse(e.Hidden)):
		return policy.Verdict{Reason: fault.Unsupported, Message: "a private channel is always restricted, closed and hidden"}
	case !private && e.Hidden != nil && *e.Hidden:
		return policy.Verdict{Reason: fault.Unsupported, Message: "only a private channel can be hidden"}
	}
	return policy.Verdict{}
}

func (e *Edit) parseJoinRole(tags nostr.Tags) policy.Verdict {
	if tags.Count("join_role") == 0 {
		return policy.Verdict{}
	}
	role, _ := tags.First("join_role")
	if Role(role) != RoleMember && Role(role) != RoleGuest {
		return policy.Verdict{Reason: fault.Unsupported, Message: "join_role must be member or guest"}
	}
	e.Announcement = new(Role(role) == RoleGuest)
	return policy.Verdict{}
}

func (e *Edit) parseTTL(tags nostr.Tags) policy.Verdict {
	text, ok := tags.First("ttl")
	if !ok {
		return policy.Verdict{}
	}
	var ttl int32
	if text != "" {
		n, err := strconv.ParseInt(text, 10, 64)
		if err != nil || n < 1 || n > math.MaxInt32 {
			return policy.Invalid("ttl must be a positive number of seconds, or empty for none")
		}
		ttl = int32(n)
	}
	e.TTL = &ttl
	return policy.Verdict{}
}

func (e *Edit) parseFlags(tags nostr.Tags) policy.Verdict {
	for _, f := range []struct {
		tag string
		dst **bool
	}{{"archived", &e.Archived}, {"previous_required", &e.PreviousRequired}} {
		text, ok := tags.First(f.tag)
		if !ok {
			continue
		}
		on := text == "true" || text == "" && f.tag == "previous_required" // as in the channel's metadata
		if !on && text != "false" {
			return policy.Invalid(f.tag + " must be true or false")
		}
		*f.dst = &on
	}
	return policy.Verdict{}
}
