package main

import (
	"fmt"
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr/kind"
)

// generateKinds returns a TypeScript module that names each kind as Go does. For example,
// nostr.KindChat becomes Kind.Chat.
func generateKinds() string {
	var text strings.Builder
	text.WriteString("// Generated from pkg/nostr/kind by \"make gen-api\". Do not edit.\n\n")
	text.WriteString("/** The event kinds. See services/docs/reference/kinds.md. */\nexport const Kind = {\n")
	for _, info := range kind.All() {
		if info.Name != "" { // a reserved range has no name
			fmt.Fprintf(&text, "  /** %s */\n  %s: %d,\n", info.Description, info.Name, info.First)
		}
	}
	text.WriteString("} as const;\n")
	return text.String()
}
