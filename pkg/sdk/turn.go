package sdk

import (
	"context"
	"encoding/json"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
)

// TurnRecord returns the steps that led to a hosted agent's reply. It returns ErrNotFound if the reply is
// missing or hidden, or if its turn had no plan and called no tool.
func (c *Client) TurnRecord(ctx context.Context, reply nostr.ID) (record api.TurnStatus, err error) {
	events, err := c.Query(ctx, Tagged('e', []string{reply.String()}, nostr.KindTurnRecord))
	if err != nil {
		return record, err
	}
	if len(events) == 0 {
		return record, c.notFound("steps of message", reply)
	}
	err = json.Unmarshal([]byte(events[0].Content), &record)
	return record, err
}
