// Command shellagent is an Agent Client Protocol (ACP) agent that needs no model. For each prompt,
// it runs a command with the message on standard input, and responds with the command's output:
//
//	APIARY_TOKEN=TOKEN apiary agent run --sandbox none -- shellagent sh "$PWD/runbook.sh"
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"strings"

	"github.com/coder/acp-go-sdk"
)

func main() {
	if len(os.Args) < 2 {
		fmt.Fprintln(os.Stderr, "usage: shellagent COMMAND [ARGUMENT...]")
		os.Exit(2)
	}
	connected := make(chan struct{})
	var conn *acp.Connection
	conn = acp.NewConnection(func(ctx context.Context, method string, params json.RawMessage) (any, *acp.RequestError) {
		<-connected
		switch method {
		case acp.AgentMethodInitialize:
			return acp.InitializeResponse{ProtocolVersion: acp.ProtocolVersionNumber}, nil
		case acp.AgentMethodSessionNew:
			return acp.NewSessionResponse{SessionId: "shell"}, nil
		case acp.AgentMethodSessionPrompt:
			if err := answer(ctx, conn, params); err != nil {
				return nil, acp.NewInternalError(err.Error())
			}
			return acp.PromptResponse{StopReason: acp.StopReasonEndTurn}, nil
		}
		return nil, acp.NewMethodNotFound(method)
	}, os.Stdout, os.Stdin)
	conn.SetLogger(slog.New(slog.DiscardHandler))
	close(connected)
	<-conn.Done()
}

// answer runs one turn. The last text block of a prompt is the message.
func answer(ctx context.Context, conn *acp.Connection, params json.RawMessage) error {
	var request acp.PromptRequest
	if err := json.Unmarshal(params, &request); err != nil {
		return err
	}
	command := exec.CommandContext(ctx, os.Args[1], os.Args[2:]...) //nolint:gosec // the user chose the command
	command.Stderr = os.Stderr
	for _, block := range request.Prompt {
		if block.Text != nil {
			command.Stdin = strings.NewReader(block.Text.Text)
		}
	}
	output, err := command.Output()
	if err != nil {
		return err
	}
	return conn.SendNotification(ctx, acp.ClientMethodSessionUpdate,
		acp.SessionNotification{SessionId: request.SessionId, Update: acp.UpdateAgentMessageText(string(output))})
}
