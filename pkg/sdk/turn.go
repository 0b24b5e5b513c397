package sdk

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
)

// TurnRecord returns the steps that led to a hosted agent's reply. It returns ErrNotFound if the reply is
// missing or hidden, or if its turn had no plan and called no tool. See [Client.WithTurnOutput].
func (c *Client) TurnRecord(ctx context.Context, reply nostr.ID) (record api.TurnStatus, err error) {
	events, err := c.Query(ctx, Tagged('e', []string{reply.String()}, nostr.KindTurnRecord))
	if err != nil {
		return record, err
	}
	if len(events) == 0 {
		return record, c.notFound("steps of message", reply)
	}
	if err := json.Unmarshal([]byte(events[0].Content), &record); err != nil {
		return record, err
	}
	return c.WithTurnOutput(ctx, record)
}

// WithTurnOutput adds the output of a turn's tool calls, if [api.GetTurnOutput] still gives it to the user.
func (c *Client) WithTurnOutput(ctx context.Context, turn api.TurnStatus) (api.TurnStatus, error) {
	if turn.Turn == "" || c.PubKey() != turn.Asker && c.PubKey() != turn.Owner {
		return turn, nil
	}
	progress, err := api.GetTurnOutput.Call(ctx, c, api.TurnRef{Turn: turn.Turn})
	if errors.Is(err, ErrNotFound) || errors.Is(err, ErrDenied) { // an API token is denied
		return turn, nil
	}
	if err == nil {
		turn.TurnProgress = progress
	}
	return turn, err
}
