package journal

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// narrower returns the JSON value of a setting that is as strict as recorded, or nil if current is that already.
// recorded is as fmt.Sprint writes it.
type narrower func(current any, recorded string) any

// narrowers has the settings that limit who can read or act.
var narrowers = map[string]narrower{
	"access":                 ordered("public", "open", "closed"),
	"downloads":              ordered("public", "auto", "members"),
	"agents":                 ordered("admit", "refuse"),
	"attachments":            ordered("any", "local"),
	"unknown_kinds":          ordered("allow", "registry-only"),
	"outgoing_webhooks":      ordered(true, false),
	"key_export":             ordered(true, false),
	"allow_takeover":         ordered(true, false),
	"allow_lone_transfer":    ordered(true, false),
	"hide_notification_text": ordered(false, true),
	"forbid_vanishing":       ordered(false, true),
	"provider_names":         ordered(false, true),
	"provider_email":         ordered(false, true),
	"session_days":           limit(-1),
	"token_days":             limit(-1),
	"min_pow":                limit(+1),
	"allowed_access":         subset,
}

// IsRestriction reports whether the journal has the changes of a community's setting.
func IsRestriction(setting string) bool { return narrowers[setting] != nil }

// Narrow returns the value that a Restrict gives its setting, or nil if the current value is as strict. Both are as
// package json decodes them.
func (a Act) Narrow(current any) any {
	if !IsRestriction(a.Target) {
		return nil
	}
	return narrowers[a.Target](current, a.Value)
}

// ordered takes the values from the most permissive to the strictest.
func ordered(values ...any) narrower {
	return func(current any, recorded string) any {
		i := slices.IndexFunc(values, func(v any) bool { return fmt.Sprint(v) == recorded })
		if i <= max(slices.Index(values, current), 0) {
			return nil
		}
		return values[i]
	}
}

// limit is for a number that gets stricter in the direction of sign.
func limit(sign float64) narrower {
	return func(current any, recorded string) any {
		before, _ := current.(float64)
		after, err := strconv.ParseFloat(recorded, 64)
		if err != nil || (after-before)*sign <= 0 {
			return nil
		}
		return after
	}
}

func subset(current any, recorded string) any {
	before, _ := current.([]any)
	allowed := strings.Fields(strings.Trim(recorded, "[]"))
	after := slices.DeleteFunc(slices.Clone(before), func(v any) bool { return !slices.Contains(allowed, fmt.Sprint(v)) })
	if len(after) == len(before) {
		return nil
	}
	return after
}
