package payload

import (
	"errors"
	"fmt"
	"strings"

	"github.com/apiary-relay/apiary/pkg/jsonvalue"
	"github.com/apiary-relay/apiary/pkg/mrkdwn"
)

// parseSlack ignores channel, username and the icon fields. A webhook has one channel and one name.
func parseSlack(root jsonvalue.Value) (Message, error) {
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
	m := Message{Format: Slack, Text: mrkdwn.Converter{}.Message(root)}
	if strings.TrimSpace(m.Text) == "" {
		return m, errors.New(`there is nothing to post; set "text" to a string, or send "blocks", "attachments" or "alerts"`)
	}
	if thread := root.Text("thread_ts"); thread != "" {
		m.Thread = "slack:" + thread
	}
	return m, nil
}
