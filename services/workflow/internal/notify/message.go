package notify

import (
	"cmp"
	"encoding/json"
	"regexp"
	"strings"
	"time"
	"unicode"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
)

const (
	// maxMentions is the number of a message's p tags that notify.
	maxMentions = 200
	// Lengths in a notification, in characters.
	maxNameLength = 60
	maxTextLength = 200
)

// reasons is the set of reasons to notify one user of one message. The values are stored.
type reasons int

const (
	mentioned reasons = 1 << iota
	inConversation
	followsThread
	inAudience // of @channel or a group mention
	usedKeyword
	watchesChannel
	reminded // the message is the user's own reminder

	// direct reasons concern few users per message.
	direct = mentioned | inConversation | followsThread | reminded
)

// wanted returns the reasons that the user's level in a channel allows.
func (r reasons) wanted(p *api.Preferences, channel string) reasons {
	switch p.Channels[channel] {
	case api.LevelNone:
		return 0
	case api.LevelMentions:
		return r &^ (inConversation | watchesChannel)
	case api.LevelAll:
		return r
	default:
		return r &^ watchesChannel
	}
}

func decode(raw []byte) (*nostr.Event, error) {
	limits := wire.DefaultLimits()
	limits.Frame = len(raw)
	return wire.DecodeEvent(raw, limits)
}

// mentions returns the keys in ev's p tags. A workflow's first p tag only names its owner.
func mentions(ev *nostr.Event) (keys [][]byte) {
	skip := ev.Tags.Count("buzz:workflow") > 0
	for tag := range ev.Tags.All("p") {
		key, err := nostr.ParsePubKey(tag.Value())
		if err == nil && !skip && len(keys) < maxMentions {
			keys = append(keys, key[:])
		}
		skip = false
	}
	return keys
}

// mentionsChannel reports whether ev has @channel. @here is meant for those who are not away.
func mentionsChannel(ev *nostr.Event) bool {
	return ev.Tags.Has("mention", "channel")
}

// previewColumns selects a preview from m, a row of workflow.recent_messages.
const previewColumns = `m.id, m.committed_at AS time, m.h AS channel, m.channel_name, m.in_conversation,
    CASE WHEN m.in_thread THEN m.root_id END AS thread, m.body, m.edit,
    CASE WHEN a.author IS NULL THEN m.profile END AS profile, a.author`

// previewAuthor must follow m in the FROM clause of previewColumns.
const previewAuthor = `
LEFT JOIN LATERAL (
    SELECT to_json(n) FROM workflow.author_names n WHERE n.community_id = m.community_id AND n.seq = m.seq LIMIT 1
) AS a (author) ON true`

// preview holds what a notification shows of a message.
type preview struct {
	ID             []byte
	Time           time.Time
	Channel        string
	ChannelName    string
	InConversation bool
	Thread         []byte // nil in the top level
	Body           commitlog.JSON
	Edit           commitlog.JSON
	Profile        commitlog.JSON
	Author         *api.Name // without its PubKey; nil until ingest has recorded a name
}

// render returns one line of title and one of text. Neither has control characters.
func (p *preview) render(lang language, hideText bool) (title, text string) {
	var ev nostr.Event
	if decoded, err := decode(p.Body); err == nil {
		ev = *decoded
	}
	title = p.author(lang, &ev)
	if !p.InConversation {
		title = lang.sprintf("%s in #%s", title, oneLine(cmp.Or(p.ChannelName, p.Channel), maxNameLength))
	}
	if edit, err := decode(p.Edit); err == nil {
		ev.Content = edit.Content
	}
	if _, ok := pusherOf(&ev); ok {
		_, ev.Content, _ = strings.Cut(ev.Content, " ") // it starts with a link to the pusher's profile
	}
	switch {
	case p.isCall():
		return title, lang.sprintf("Called you")
	case ev.Kind == nostr.KindHuddleStarted:
		return title, lang.sprintf("Started a huddle")
	case ev.Kind == nostr.KindApprovalRequested && hideText:
		return title, lang.sprintf("Approval needed")
	case ev.Kind == nostr.KindApprovalRequested:
		var request struct{ Message string }
		_ = json.Unmarshal([]byte(ev.Content), &request) // the title is enough
		return title, oneLine(lang.sprintf("Approval needed: %s", request.Message), maxTextLength)
	case hideText:
		ev.Content = ""
	case ev.Content == "" && ev.Tags.Count("q") > 0: // the recipient may be unable to read the quoted message
		return title, lang.sprintf("Shared a message")
	}
	return title, cmp.Or(oneLine(withoutMarkup(ev.Content), maxTextLength), lang.sprintf("New message"))
}

// pusherOf returns the user whose Git push the relay announces with ev.
func pusherOf(ev *nostr.Event) (nostr.PubKey, bool) {
	text, _ := ev.Tags.First("pusher")
	pusher, err := nostr.ParsePubKey(text)
	if err != nil || ev.Tags.Count(kind.NoticeTag) == 0 { // only the relay can set that tag
		return nostr.PubKey{}, false
	}
	return pusher, true
}

// askingAgent returns the hosted agent for which the relay requests an approval with ev.
func askingAgent(ev *nostr.Event) (nostr.PubKey, bool) {
	text, _ := ev.Tags.First("agent")
	agent, err := nostr.ParsePubKey(text)
	return agent, err == nil && ev.Kind == nostr.KindApprovalRequested
}

// isCall reports whether the message starts a huddle in a conversation.
func (p *preview) isCall() bool {
	if !p.InConversation {
		return false
	}
	ev, err := decode(p.Body)
	return err == nil && ev.Kind == nostr.KindHuddleStarted
}

// maxMarkupBytes is how much of a message is searched for markup. A notification shows far less.
const maxMarkupBytes = 8 << 10

// markup matches the commonest Markdown, and captures its text. Single markers stay, because they are as
// often part of a path or a name.
var markup = regexp.MustCompile(`!?\[([^\]\n]*)\]\(https?:[^)\s]+\)|\*\*(\S[^*\n]*)\*\*|~~(\S[^~\n]*)~~|` +
	"(?m:^```\\w*$)|`([^`\\n]+)`")

// profileLink matches a mention by key (NIP-27). A few of them would fill a notification.
var profileLink = regexp.MustCompile(`nostr:(?:npub|nprofile)1[a-z0-9]+`)

func withoutMarkup(text string) string {
	n := min(len(text), maxMarkupBytes)
	return profileLink.ReplaceAllString(markup.ReplaceAllString(text[:n], "$1$2$3$4"), "@…") + text[n:]
}

func (p *preview) author(lang language, ev *nostr.Event) string {
	by := kind.BylineOf(ev)
	if by.Mark == kind.WebhookTag {
		return lang.sprintf("%s (bot)", oneLine(by.Name, maxNameLength))
	}
	if _, ok := askingAgent(ev); ok {
		return lang.sprintf("Agent")
	}
	if by.Mark == kind.AssistantTag {
		return lang.sprintf("Assistant") // its name is its own claim
	}
	if by.Mark == kind.WorkflowTag || ev.Kind == nostr.KindApprovalRequested {
		return lang.sprintf("Workflow")
	}
	if _, ok := pusherOf(ev); ok {
		return "Git"
	}
	if p.Author != nil {
		return api.Name{PubKey: ev.PubKey, Name: oneLine(p.Author.Name, maxNameLength), Borrowed: p.Author.Borrowed}.Label()
	}
	var profile struct {
		DisplayName string `json:"display_name"`
		Name        string `json:"name"`
	}
	if event, err := decode(p.Profile); err == nil {
		_ = json.Unmarshal([]byte(event.Content), &profile) // the key stands in for a missing name
	}
	return cmp.Or(oneLine(cmp.Or(profile.DisplayName, profile.Name), maxNameLength), ev.PubKey.String()[:8])
}

// oneLine shortens text to length characters. It collapses whitespace, and drops the characters that
// could hide or reorder what follows.
func oneLine(text string, length int) string {
	var line []rune
	gap := false
	for _, r := range text {
		switch {
		case unicode.IsSpace(r):
			gap = len(line) > 0
		case unicode.In(r, unicode.Cc, unicode.Bidi_Control):
		case gap:
			line = append(line, ' ', r)
			gap = false
		default:
			line = append(line, r)
		}
		if len(line) > length {
			return string(line[:length-1]) + "…"
		}
	}
	return string(line)
}
