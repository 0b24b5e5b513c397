package presence

import (
	"encoding/json"
	"strings"
	"unicode/utf8"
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
	if len(status) <= maxStatus {
		return status
	}
	end := maxStatus
	for end > 0 && !utf8.RuneStart(status[end]) {
		end--
	}
	return status[:end]
}

func isOnline(status string) bool { return status != "" && status != offline }
