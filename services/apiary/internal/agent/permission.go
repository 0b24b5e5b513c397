package agent

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/sdk"
)

// maxQuestions is the relay's limit on a turn's approvals.
const maxQuestions = 100

var errTooManyQuestions = errors.New("the turn has asked for too many approvals")

// questions has a turn's requests for the owner's approval. It is safe for concurrent use.
type questions struct {
	mu    sync.Mutex
	asked int
	// unheard has the questions of a program that was paused before their answers came.
	unheard map[api.ToolApprovalRequest]*question
}

// question has its answer once done is closed. The answer is nil if the call may proceed.
type question struct {
	done   chan struct{}
	answer error
}

// ask blocks until there is a decision about a tool call, ctx is done or paused is closed. It returns nil if the
// call may proceed. relay must have the turn's credential. The card outlasts a pause, and its decision then applies
// to one equal call.
func (qs *questions) ask(ctx context.Context, paused <-chan struct{}, relay *sdk.Client, tool toolCall) error {
	request := api.ToolApprovalRequest{Tool: tool.title, Arguments: tool.arguments}
	if request.Arguments == "" || request.Arguments == "{}" || request.Arguments == "null" {
		// Gemini CLI reports a command only as the title, which a card shortens, and an edit only as its diff.
		request.Arguments = shorten(tool.title + "\n" + tool.output)
	}
	q, err := qs.take(ctx, relay, request)
	if err != nil {
		return err
	}
	select {
	case <-q.done:
		return q.answer
	case <-paused:
	}
	qs.mu.Lock()
	defer qs.mu.Unlock()
	if qs.unheard == nil {
		qs.unheard = map[api.ToolApprovalRequest]*question{}
	}
	qs.unheard[request] = q
	return fmt.Errorf("no decision yet: %w", context.Canceled)
}

// take returns an unheard question, or asks a new one.
func (qs *questions) take(ctx context.Context, relay *sdk.Client, request api.ToolApprovalRequest) (*question, error) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	if q := qs.unheard[request]; q != nil {
		delete(qs.unheard, request)
		return q, nil
	}
	if qs.asked == maxQuestions {
		return nil, errTooManyQuestions
	}
	qs.asked++
	q := &question{done: make(chan struct{})}
	go func() {
		defer close(q.done)
		q.answer = askOwner(ctx, relay, request)
	}()
	return q, nil
}

// askOwner posts a card, and blocks until there is a decision or ctx is done.
func askOwner(ctx context.Context, relay *sdk.Client, request api.ToolApprovalRequest) error {
	approval, err := api.RequestApproval.Call(ctx, relay, request)
	for err == nil && approval.Status == "pending" {
		approval, err = call(ctx, relay, api.AwaitApproval, api.TurnApprovalRef{ID: approval.ID})
	}
	if err == nil && approval.Status != "granted" {
		return fmt.Errorf("approval %s", approval.Status)
	}
	return err
}
