// Package payload converts the body of an incoming webhook to a Markdown message. It reads the
// formats of Slack's incoming webhooks, Alertmanager, Grafana and GitHub.
package payload

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strings"
)

// MaxTextSize is the size at which a message is truncated, in bytes.
const MaxTextSize = 40_000

// Format names a sender's format in metrics and audit records.
type Format string

// The supported formats.
const (
	Slack        Format = "slack"
	Alertmanager Format = "alertmanager"
	Grafana      Format = "grafana"
	GitHub       Format = "github"
)

// Message is a converted request.
type Message struct {
	Format Format
	// Text is valid UTF-8 Markdown. It is never empty, and has at most MaxTextSize bytes.
	Text string
	// Thread, unless empty, names the subject. Messages about one subject share a thread.
	Thread string
	// Resolved is set if the message ends its subject, so that the next one opens a new thread.
	Resolved bool
	// Occurrence distinguishes alert notifications that have the same text but are about different
	// occurrences of their alerts.
	Occurrence string
}

// Parse converts a body that is a JSON object, or a URL-encoded form with one in the field
// "payload". githubEvent is the request's X-GitHub-Event header, if any. Errors are safe to show to
// the sender.
func Parse(body []byte, githubEvent string) (m Message, err error) {
	root, err := decode(body)
	if err != nil {
		return m, err
	}
	switch {
	case githubEvent != "":
		m = parseGitHub(githubEvent, root)
	case root.has("alerts") && !root.has("text") && !root.has("blocks") && !root.has("attachments"):
		m, err = parseAlerts(root)
	default:
		m, err = parseSlack(root)
	}
	m.Text = truncate(strings.ToValidUTF8(strings.TrimSpace(m.Text), "\uFFFD"), MaxTextSize)
	return m, err
}

// decode ignores the Content-Type, because curl and many scripts label JSON as a form.
func decode(body []byte) (value, error) {
	body = bytes.TrimSpace(bytes.TrimPrefix(body, []byte("\uFEFF")))
	if len(body) == 0 {
		return value{}, errors.New(`the body is empty; send JSON such as {"text": "Hello"}`)
	}
	if bytes.IndexAny(body, "{[") != 0 {
		body = formPayload(string(body))
	}
	if len(body) == 0 {
		return value{}, errors.New(`the body must be JSON, or a form with JSON in the field "payload"`)
	}
	decoder := json.NewDecoder(bytes.NewReader(body))
	decoder.UseNumber()
	var root any
	if err := decoder.Decode(&root); err != nil {
		return value{}, fmt.Errorf("the JSON is malformed: %w", err)
	}
	if len(bytes.TrimSpace(body[decoder.InputOffset():])) > 0 {
		return value{}, errors.New("the JSON is followed by other data")
	}
	if _, ok := root.(map[string]any); !ok {
		return value{}, errors.New("the JSON must be an object")
	}
	return value{root}, nil
}

// formPayload returns a form's field "payload". It also accepts JSON that was not URL-encoded, as
// sent by curl -d 'payload={...}'.
func formPayload(form string) []byte {
	if raw, ok := strings.CutPrefix(form, "payload="); ok && json.Valid([]byte(raw)) && strings.Contains(raw, `"`) {
		return []byte(raw)
	}
	fields, _ := url.ParseQuery(form) // a malformed field is left out
	return []byte(fields.Get("payload"))
}

// value is a decoded JSON value. Senders disagree about types, so a missing field or one of another
// type reads as empty instead of failing the message.
type value struct{ v any }

// get follows a path of field names that are separated by dots.
func (v value) get(path string) value {
	for name := range strings.SplitSeq(path, ".") {
		object, _ := v.v.(map[string]any)
		v = value{object[name]}
	}
	return v
}

func (v value) has(path string) bool { return v.get(path).v != nil }

// text returns the string, number or Boolean at path.
func (v value) text(path string) string { return v.get(path).scalar() }

func (v value) scalar() string {
	switch v.v.(type) {
	case string, json.Number, bool:
		return fmt.Sprint(v.v)
	}
	return ""
}

func (v value) list(path string) []value { return v.get(path).items() }

func (v value) items() (items []value) {
	list, _ := v.v.([]any)
	for _, item := range list {
		items = append(items, value{item})
	}
	return items
}

// fields returns the nonempty scalar fields of the object at path.
func (v value) fields(path string) map[string]string {
	object, _ := v.get(path).v.(map[string]any)
	fields := map[string]string{}
	for name, field := range object {
		if text := (value{field}).scalar(); text != "" {
			fields[name] = text
		}
	}
	return fields
}
