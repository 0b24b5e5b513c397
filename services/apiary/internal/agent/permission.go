package agent

import (
	"context"
	"regexp"
	"slices"

	"github.com/coder/acp-go-sdk"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/sdk"
)

// relayTool matches the titles that agents give the tools of the relay's MCP server.
var relayTool = regexp.MustCompile(`^(mcp__` + mcpName + `__|` + mcpName + `_)[a-z_]+$`)

// permit reports whether a tool call may proceed. Unless allow covers it, permit asks the agent's owner
// and blocks until there is a decision or ctx is done. relay must have the turn's credential.
func permit(ctx context.Context, relay *sdk.Client, allow []string, tool toolCall) (bool, error) {
	if err := ctx.Err(); err != nil {
		return false, err
	}
	// The relay itself decides about its tools. A model can choose a shell command's title, but not its kind.
	if tool.kind == acp.ToolKindOther && relayTool.MatchString(tool.title) {
		return true, nil
	}
	if slices.Contains(allow, "all") || slices.Contains(allow, string(tool.kind)) {
		return true, nil
	}
	request := api.ToolApprovalRequest{Tool: tool.title, Arguments: string(tool.arguments)}
	if request.Arguments == "{}" || request.Arguments == "null" {
		request.Arguments = "" // some agents send this placeholder, and the real arguments only after approval
	}
	approval, err := api.RequestApproval.Call(ctx, relay, request)
	for err == nil && approval.Status == "pending" {
		approval, err = call(ctx, relay, api.AwaitApproval, api.TurnApprovalRef{ID: approval.ID})
	}
	return err == nil && approval.Status == "granted", err
}
