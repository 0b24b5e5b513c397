package main

import (
	_ "embed"
	"fmt"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr/kind"
)

//go:embed kinds.md.tmpl
var kindsIntro string

// kindsPage renders the introduction followed by the table of kinds.
func kindsPage() []byte {
	var b strings.Builder
	b.WriteString(kindsIntro)
	b.WriteString("\n| Kind | Name | Description | Source | Storage | Channel | Sender | Readers | Filter | " +
		"Shape | Age | Flags |\n")
	b.WriteString("| --- | --- | --- | --- | --- | --- | --- | --- | --- | --- | --- | --- |\n")
	for _, row := range kind.All() {
		for _, cell := range []string{
			kindRange(row), row.Name, row.Description, row.Source, classes[row.Class], scopes[row.Scope],
			describeSender(row.Rules), readers[row.Readers], constraints[row.Constraint], describeShape(row.Shape),
			describeAge(row.MaxAge), flagLetters(row.Rules),
		} {
			b.WriteString("| ")
			if cell != "" {
				b.WriteString(cell + " ")
			}
		}
		b.WriteString("|\n")
	}
	return []byte(b.String())
}

func kindRange(row kind.Info) string {
	if row.First == row.Last {
		return fmt.Sprint(row.First)
	}
	return fmt.Sprintf("%d–%d", row.First, row.Last)
}

func describeAge(maxAge time.Duration) string {
	switch maxAge {
	case 0:
		return ""
	case kind.AnyAge:
		return "any"
	}
	return fmt.Sprintf("%g h", maxAge.Hours())
}

func describeShape(f kind.Shape) string {
	var parts []string
	if w := dTagRules[f.D]; w != "" {
		parts = append(parts, w)
	}
	if f.OneP {
		parts = append(parts, "one `p`")
	}
	if f.Encrypted {
		parts = append(parts, "encrypted")
	}
	return strings.Join(parts, ", ")
}

func describeSender(r kind.Rules) string {
	if r.CommandTag != "" {
		return "command with `" + r.CommandTag + "`"
	}
	return senders[r.Sender]
}

// flagLetters returns the contents of the Flags column.
func flagLetters(r kind.Rules) string {
	var letters strings.Builder
	for _, m := range []struct {
		set    bool
		letter string
	}{
		{r.Searchable, "S"},
		{r.Audited, "A"},
		{r.Triggers, "W"},
		{r.Feeds&kind.Mentions != 0, "M"},
		{r.Feeds&kind.NeedsAction != 0, "N"},
		{r.Feeds&kind.Activity != 0, "F"},
	} {
		if m.set {
			letters.WriteString(m.letter)
		}
	}
	return letters.String()
}

// Cell text for each rule. Defaults are left blank.
var (
	classes = map[kind.Class]string{
		kind.Regular: "regular", kind.Replaceable: "replaceable", kind.Ephemeral: "ephemeral",
		kind.Addressable: "addressable", kind.Unstored: "unstored",
	}
	scopes = map[kind.Scope]string{
		kind.Optional: "", kind.Global: "none", kind.Channel: "required", kind.Target: "target", kind.State: "`d` tag",
		kind.Repository: "repository",
	}
	senders = map[kind.Sender]string{
		kind.AnyWriter: "", kind.WebSocketOnly: "WebSocket", kind.Command: "command", kind.Relay: "relay",
		kind.AuthToken: "auth token", kind.Reserved: "reserved", kind.Unsupported: "unsupported",
	}
	readers = map[kind.Readers]string{
		kind.Public: "", kind.Parties: "parties", kind.Author: "author", kind.Shared: "if shared", kind.Owner: "owner",
		kind.Moderators: "moderators",
	}
	dTagRules = map[kind.DTagRule]string{
		kind.AnyDTag: "", kind.NonEmptyDTag: "one `d`", kind.SlugDTag: "slug `d`", kind.HashDTag: "hash `d`",
	}
	constraints = map[kind.Constraint]string{
		kind.Unconstrained: "", kind.OwnP: "own `#p`", kind.OwnAuthor: "own `authors`",
		kind.OwnAuthorOrP: "own `#p` or `authors`", kind.AnyP: "any `#p`",
	}
)
