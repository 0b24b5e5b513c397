package agent

import (
	"context"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/sdk"
)

// askOwner posts a card about a tool call, and blocks until there is a decision or ctx is done. It returns nil
// if the call may proceed. relay must have the turn's credential.
func askOwner(ctx context.Context, relay *sdk.Client, tool toolCall) error {
	request := api.ToolApprovalRequest{Tool: tool.title, Arguments: tool.arguments}
	if request.Arguments == "" || request.Arguments == "{}" || request.Arguments == "null" {
		// Gemini CLI reports a command only as the title, which a card shortens, and an edit only as its diff.
		request.Arguments = shorten(tool.title + "\n" + tool.output)
	}
	approval, err := api.RequestApproval.Call(ctx, relay, request)
	for err == nil && approval.Status == "pending" {
		approval, err = call(ctx, relay, api.AwaitApproval, api.TurnApprovalRef{ID: approval.ID})
	}
	if err == nil && approval.Status != "granted" {
		return fmt.Errorf("approval %s", approval.Status)
	}
	return err
}
