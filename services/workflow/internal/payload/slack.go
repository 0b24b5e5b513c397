package payload

import (
	"errors"
	"fmt"
	"strings"

	"github.com/apiary-relay/apiary/pkg/text/jsonvalue"
	"github.com/apiary-relay/apiary/pkg/text/markdown"
	"github.com/apiary-relay/apiary/pkg/text/mrkdwn"
)

// parseSlack ignores channel and the icon fields. It puts username into the text, so that senders who share a
// webhook can be told apart, and none can pose as the message's author.
func parseSlack(root jsonvalue.Value, req Request) (Message, error) {
	for _, name := range []string{"blocks", "attachments"} {
		// Slack's Web API takes these lists as JSON in a string, and some senders do so here too.
		if encoded := root.Text(name); encoded != "" {
			if list, err := decodeJSON([]byte(encoded)); err == nil {
				root.Set(name, list)
			}
		}
		if root.Has(name) && !root.Get(name).IsList() {
			return Message{}, fmt.Errorf("%q must be a list", name)
		}
	}
	result := mrkdwn.Converter{Notifies: true, Markdown: req.Mattermost, Known: req.Known}.Convert(root)
	m := Message{Format: Slack, Text: result.Text(), IDs: result.IDs, Cut: result.Cut, Dropped: result.Dropped}
	if req.Mattermost {
		m.Format = Mattermost
	}
	if m.Text == "" && root.Text("message") != "" { // as Apprise and other generic senders have it
		m.Text = markdown.Join("\n", markdown.Bold(root.Text("title")), root.Text("message"))
	}
	if strings.TrimSpace(m.Text) == "" {
		return m, errors.New(`there is nothing to post; set "text" to a string, or send "blocks", "attachments" or "alerts"`)
	}
	if name := markdown.OneLine(root.Text("username")); name != "" {
		m.Text = markdown.Code(fmt.Sprintf("%.80s", name)) + "\n\n" + m.Text
	}
	if thread := root.Text("thread_ts"); thread != "" {
		m.Thread = "slack:" + thread
	}
	return m, nil
}
