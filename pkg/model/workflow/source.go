package workflow

import (
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/nip19"
)

// The methods in this file separate what a step's author wrote from what its trigger supplied.

// Source returns the step's text as it is written, with its placeholders.
func (s *Step) Source() string { return s.text.source() }

// LiteralRecipient returns the recipient of a send_dm step, unless it comes from a placeholder.
func (s *Step) LiteralRecipient() (nostr.PubKey, bool) {
	key, err := nip19.ParsePubKey(s.to.source())
	return key, err == nil
}

// CanRender reports whether some values of its placeholders make the step's text equal to text.
func (s *Step) CanRender(text string) bool {
	afterPlaceholder := false
	for i, segment := range s.text {
		found := true
		switch {
		case segment.variable != "":
		case !afterPlaceholder:
			text, found = strings.CutPrefix(text, segment.source)
		case i == len(s.text)-1:
			return strings.HasSuffix(text, segment.source)
		default:
			_, text, found = strings.Cut(text, segment.source)
		}
		if !found {
			return false
		}
		afterPlaceholder = segment.variable != ""
	}
	return afterPlaceholder || text == ""
}

func (t template) source() string {
	var b strings.Builder
	for _, s := range t {
		b.WriteString(s.source)
	}
	return b.String()
}
