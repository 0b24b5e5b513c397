package sdk

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// GraphResult is the outcome of a graph query.
type GraphResult struct {
	// Levels[i] holds the hex public keys or event IDs that were first reached at depth i+1.
	Levels [][]string `json:"levels"`
	// Truncated is true if the relay reached a limit, so that nodes may be missing.
	Truncated bool `json:"truncated"`
}

// Graph runs a breadth-first traversal over the events that the client can read.
func (c *Client) Graph(ctx context.Context, q nostr.Graph) (GraphResult, error) {
	events, err := c.Query(ctx, nostr.Filter{Graph: &q})
	if err != nil {
		return GraphResult{}, err
	}
	var content struct {
		PubKeys   [][]string `json:"pubkeys_by_depth"`
		Events    [][]string `json:"events_by_depth"`
		Truncated bool       `json:"truncated"`
	}
	if len(events) != 1 || json.Unmarshal([]byte(events[0].Content), &content) != nil {
		return GraphResult{}, errors.New("the relay did not return a graph result")
	}
	if q.Edge == nostr.GraphPubKeyPubKey {
		return GraphResult{content.PubKeys, content.Truncated}, nil
	}
	return GraphResult{content.Events, content.Truncated}, nil
}
