package clientcmd

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

// Limits on the tags shown in text output.
const (
	maxTags       = 6
	maxValueRunes = 48
)

// Output controls where and how events are printed.
type Output struct {
	// Stdout receives events. Stderr receives status messages and must be safe for concurrent use.
	Stdout, Stderr io.Writer
	// JSON prints each event as the relay sent it, instead of as text.
	JSON bool
	// ShowIDs starts each event's text with its ID.
	ShowIDs bool
}

// print writes one event. In text output, continuation lines are indented.
func (o Output) print(received client.Event, now time.Time) error {
	if o.JSON {
		_, err := fmt.Fprintf(o.Stdout, "%s\n", received.Raw)
		return err
	}
	event := received.Event
	parts := []string{formatTime(event.CreatedAt, now), event.PubKey.String()[:8]}
	if o.ShowIDs {
		parts = append([]string{event.ID.String()}, parts...)
	}
	if channel := channelOf(event); channel != "" {
		parts = append(parts, "#"+command.Printable(channel))
	}
	if label := label(event); label != "" {
		parts = append(parts, label)
	}
	if event.Content != "" {
		lines := strings.Split(event.Content, "\n")
		for i, line := range lines {
			lines[i] = command.Printable(line)
		}
		parts = append(parts, strings.Join(lines, "\n           "))
	}
	_, err := fmt.Fprintln(o.Stdout, strings.TrimRight(strings.Join(parts, "  "), " "))
	return err
}

// channelOf returns the channel that an event belongs to or, for channel state, describes.
func channelOf(event *nostr.Event) string {
	if kind.Of(event.Kind).Scope == kind.State {
		channel, _ := event.Tags.First("d")
		return channel
	}
	channel, _ := event.Channel()
	return channel
}

// label returns the text shown before the content: the parent of a reply, or the kind and tags of
// anything but a plain message.
func label(event *nostr.Event) string {
	if event.Kind == nostr.KindText || event.Kind == nostr.KindChat {
		if parent, ok := markedEventID(event.Tags, "reply"); ok {
			return "(reply to " + abbreviate(parent) + ")"
		}
		return ""
	}
	text := fmt.Sprintf("[kind %d", event.Kind)
	if info, ok := kind.Lookup(event.Kind); ok {
		text += ": " + info.Description
		if info.Sender == kind.Relay {
			text += ", signed by the relay"
		}
	}
	return text + "]" + formatTags(event)
}

// formatTags summarizes an event's tags, omitting the channel.
func formatTags(event *nostr.Event) string {
	var shown []string
	state := kind.Of(event.Kind).Scope == kind.State
	for _, t := range event.Tags {
		if t.Key() == "h" || state && t.Key() == "d" {
			continue
		}
		words := make([]string, 0, len(t))
		for _, v := range t[1:] {
			if v != "" {
				words = append(words, abbreviate(v))
			}
		}
		text := abbreviate(t.Key())
		if len(words) > 0 {
			text += "=" + strings.Join(words, " ")
		}
		shown = append(shown, text)
	}
	if more := len(shown) - maxTags; more > 0 {
		shown = append(shown[:maxTags], fmt.Sprintf("%d more", more))
	}
	if len(shown) == 0 {
		return ""
	}
	return "  " + strings.Join(shown, ", ")
}

// abbreviate shortens a tag value. Keys and IDs are cut to eight digits.
func abbreviate(text string) string {
	if _, err := nostr.ParseID(text); err == nil {
		return text[:8]
	}
	if runes := []rune(text); len(runes) > maxValueRunes {
		text = string(runes[:maxValueRunes]) + "…"
	}
	return command.Printable(text)
}

// formatTime returns the local time of day, with the date unless it is today.
func formatTime(createdAt int64, now time.Time) string {
	at := time.Unix(createdAt, 0)
	if at.Year() == now.Year() && at.YearDay() == now.YearDay() {
		return at.Format(time.TimeOnly)
	}
	return at.Format(time.DateTime)
}
