// Package payload converts the body of an incoming webhook to a Markdown message. It reads the
// formats of Slack's and Mattermost's incoming webhooks, Alertmanager, Grafana and GitHub, and plain text.
package payload

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"mime"
	"regexp"
	"strings"

	"github.com/apiary-relay/apiary/pkg/text/charset"
	"github.com/apiary-relay/apiary/pkg/text/jsonvalue"
	"github.com/apiary-relay/apiary/pkg/text/markdown"
)

// MaxTextSize is the size at which a message is truncated, in bytes.
const MaxTextSize = 40_000

// Format names a sender's format in metrics and audit records.
type Format string

// The supported formats.
const (
	Slack        Format = "slack"
	Mattermost   Format = "mattermost"
	PlainText    Format = "text"
	Alertmanager Format = "alertmanager"
	Grafana      Format = "grafana"
	GitHub       Format = "github"
)

// Message is a converted request.
type Message struct {
	Format Format
	// Text is valid UTF-8 Markdown. It is never empty, and has at most MaxTextSize bytes.
	Text string
	// MayMention is set if the sender wrote the text. GitHub's users and the labels of alerts mention nobody.
	MayMention bool
	// Thread, unless empty, names the subject. Messages about one subject share a thread.
	Thread string
	// Resolved is set if the message ends its subject, so that the next one opens a new thread.
	Resolved bool
	// Occurrence identifies the alerts of a notification, with their states and start times. It is empty
	// if the request does not identify them.
	Occurrence string
	// IDs, Cut and Dropped are as in mrkdwn.Result.
	IDs          []string
	Cut, Dropped bool
}

// Request is what a sender has sent.
type Request struct {
	// Body is a JSON object, a URL-encoded form with one in the field "payload", or plain text.
	Body []byte
	// ContentType and GitHubEvent are the headers Content-Type and X-GitHub-Event, if any.
	ContentType, GitHubEvent string
	// Mattermost is set if the sender used Mattermost's path, and so writes Markdown.
	Mattermost bool
	// Known translates the IDs in Message.IDs, as in mrkdwn.Converter.
	Known map[string]string
}

// Parse converts a request. Errors are safe to show to the sender.
func Parse(req Request) (m Message, err error) {
	if text := plainText(req); text != "" {
		m = Message{Format: PlainText, Text: text}
	} else {
		m, err = parseJSON(req)
	}
	m.Text = strings.ToValidUTF8(m.Text, "\uFFFD")
	m.Cut = m.Cut || len(m.Text) > MaxTextSize
	m.Text = markdown.Truncate(m.Text, MaxTextSize)
	return m, err
}

// startsJSON matches a body with JSON, which many senders label as plain text.
var startsJSON = regexp.MustCompile(`^\s*(?:payload=)?(?:\{|%7[Bb])`)

// plainText returns Markdown that shows a text/plain body as it is, or "" for any other body.
func plainText(req Request) string {
	mediaType, _, _ := mime.ParseMediaType(req.ContentType)
	if mediaType != "text/plain" {
		return ""
	}
	text, err := charset.Decode(req.Body, req.ContentType)
	if err != nil || startsJSON.MatchString(text) { // decode reports the error
		return ""
	}
	return markdown.Render(markdown.Paragraph{{Text: strings.TrimSpace(text)}})
}

func parseJSON(req Request) (m Message, err error) {
	root, err := decode(req.Body, req.ContentType)
	if err != nil {
		return m, err
	}
	isSlack := root.Has("text") || root.Has("blocks") || root.Has("attachments")
	switch {
	case req.GitHubEvent != "" && !isSlack: // Gitea sends the header in Slack's format too
		m = parseGitHub(req.GitHubEvent, root)
	case root.Has("alerts") && !isSlack:
		m, err = parseAlerts(root)
	default:
		m, err = parseSlack(root, req)
		m.MayMention = req.GitHubEvent == ""
	}
	return m, err
}

// decode takes only the charset from contentType, because curl and many scripts label JSON as a form.
func decode(raw []byte, contentType string) (jsonvalue.Value, error) {
	text, err := charset.Decode(raw, contentType)
	if err != nil {
		return jsonvalue.Value{}, charset.ErrBody
	}
	if text != string(raw) { // a form's payload must not be converted again
		contentType = ""
	}
	if text = strings.TrimSpace(text); text == "" {
		return jsonvalue.Value{}, errors.New(`the body is empty; send JSON such as {"text": "Hello"}`)
	}
	if strings.IndexAny(text, "{[") != 0 {
		if text, err = charset.Decode(formPayload(text), contentType); err != nil {
			return jsonvalue.Value{}, charset.ErrBody
		}
	}
	if text == "" {
		return jsonvalue.Value{}, errors.New(`the body must be JSON, a form with JSON in the field "payload", or text/plain`)
	}
	root, err := decodeJSON([]byte(text))
	if err == nil && !root.IsObject() {
		return jsonvalue.Value{}, errors.New("the JSON must be an object")
	}
	return root, err
}

// decodeJSON decodes one value, and accepts the mistakes that repairJSON corrects.
func decodeJSON(text []byte) (jsonvalue.Value, error) {
	text = repairJSON(text)
	decoder := json.NewDecoder(bytes.NewReader(text))
	v, err := jsonvalue.Decode(decoder)
	if err != nil {
		return jsonvalue.Value{}, fmt.Errorf("the JSON is malformed: %w", err)
	}
	if len(bytes.TrimSpace(text[decoder.InputOffset():])) > 0 {
		return jsonvalue.Value{}, errors.New("the JSON is followed by other data")
	}
	return v, nil
}

// formPayload returns a form's field "payload". It also accepts JSON that was not URL-encoded, as
// sent by curl -d 'payload={...}'.
func formPayload(form string) []byte {
	_, raw, _ := strings.Cut("&"+form, "&payload=")
	if strings.ContainsAny(raw, `"'`) && json.Valid(repairJSON([]byte(raw))) {
		return []byte(raw)
	}
	// Unlike url.ParseQuery, this keeps a value that has a semicolon or a stray percent sign.
	value, _, _ := strings.Cut(strings.ReplaceAll(raw, "+", " "), "&")
	return percentEscape.ReplaceAllFunc([]byte(value), func(escape []byte) []byte {
		decoded, _ := hex.DecodeString(string(escape[1:]))
		return decoded
	})
}

var percentEscape = regexp.MustCompile(`%[0-9A-Fa-f]{2}`)
