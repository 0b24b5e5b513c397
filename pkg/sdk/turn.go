package sdk

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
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

// AnswerTo returns the hosted agent's reply that completed a prompt's turn, or ErrNotFound.
func (c *Client) AnswerTo(ctx context.Context, prompt *nostr.Event) (Event, error) {
	channel, ok := prompt.Channel()
	if !ok {
		return Event{}, c.notFound("channel message", prompt.ID)
	}
	// The reply names the asker too, which helps in a conversation, or if the prompt does not name its root.
	for _, filter := range []nostr.Filter{
		Tagged('e', []string{threadRoot(prompt).String()}, messageKinds...),
		Tagged('p', []string{Author(prompt).String()}, messageKinds...),
	} {
		filter.Tags = append(filter.Tags, nostr.TagCondition{Name: 'h', Values: []string{channel}})
		events, err := c.Query(ctx, filter)
		if err != nil {
			return Event{}, err
		}
		for _, event := range events {
			if event.Tags.Has(kind.AgentReplyTag, prompt.ID.String()) && event.Tags.Count(kind.WorkflowTag) == 0 {
				return event, nil
			}
		}
	}
	return Event{}, c.notFound("answer to message", prompt.ID)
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
