package presence

import (
	"encoding/json"
	"strings"

	"github.com/apiary-relay/apiary/pkg/text/charset"
)

const (
	// maxStatus is the maximum length of a status in bytes. Longer ones are truncated.
	maxStatus = 128
	// offline is the status of a disconnected user. Users can also announce it.
	offline = "offline"
)

// parseStatus extracts the status from a presence event's content, which is plain text or a JSON
// object with a "status" field. An empty result means no announcement.
func parseStatus(content string) string {
	status := strings.TrimSpace(content)
	if strings.HasPrefix(status, "{") {
		var object struct {
			Status string `json:"status"`
		}
		if json.Unmarshal([]byte(status), &object) == nil {
			status = strings.TrimSpace(object.Status)
		}
	}
	return charset.Cut(status, maxStatus)
}

func isOnline(status string) bool { return status != "" && status != offline }
