package engine

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/model/workflow"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

// sqlCommands returns the workflows with a command in channel $2, if user $3 can read it.
var sqlCommands = stmt.Query3[tenant.ID, string, nostr.PubKey, *liveWorkflow](selectWorkflows+`
community_id = $1 AND trigger_type = 'command' AND channel_id = (
    SELECT c.id FROM workflow.webhook_channels c
    WHERE c.community_id = $1 AND c.h = $2 AND workflow.channel_role($1, c.id, $3, false) IS NOT NULL)`,
	stmt.Uses("definitions_channel"))

// ListCommands returns the commands of a channel that can run.
func (e *Engine) ListCommands(ctx context.Context, c httpapi.Caller, in api.CommandQuery) (api.CommandList, error) {
	list := api.CommandList{Commands: []api.Command{}}
	workflows, err := e.findWorkflows(ctx, sqlCommands(c.Community, in.Channel, c.PubKey))
	if err != nil {
		return list, err
	}
	for _, w := range workflows {
		d, err := e.definition(ctx, w.Key, w.Version)
		if err != nil {
			return list, err
		}
		if d.Enabled && !w.Suspended && d.AllowsOwner(w.OwnerRole) {
			list.Commands = append(list.Commands, *d.Command)
		}
	}
	slices.SortFunc(list.Commands, func(a, b api.Command) int { return strings.Compare(a.Name, b.Name) })
	return list, nil
}

var sqlIsBot = stmt.Query2[tenant.ID, nostr.PubKey, bool](`SELECT workflow.is_bot($1, $2)`)

// triggerFor returns the trigger that ev, which t describes, is for w. It returns nil if w is a command that ev does
// not call. A bot's, a webhook's or a workflow's message calls none, because its text can come from anyone.
func (s *starter) triggerFor(
	ctx context.Context, w *liveWorkflow, ev *nostr.Event, t *workflow.Trigger,
) (trigger *workflow.Trigger, err error) {
	if w.On != workflow.OnCommand {
		return t, nil
	}
	d, err := s.definition(ctx, w.Key, w.Version)
	mark := kind.BylineOf(ev).Mark
	if err != nil || mark == kind.WebhookTag || mark == kind.WorkflowTag || !d.IsCalledBy(t.Text) {
		return trigger, err
	}
	if byBot, err := sqlIsBot(w.Community, ev.PubKey).One(ctx, s.conn()); err != nil || byBot {
		return trigger, err
	}
	trigger = new(*t)
	trigger.Type = workflow.OnCommand
	var mistake error
	if trigger.Inputs, mistake = d.ReadArguments(t.Text); mistake != nil {
		trigger.Mistake = mistake.Error()
	}
	return trigger, nil
}

// replyWithUsage ends a run whose command has a mistake, before its first step.
func (e *Engine) replyWithUsage(ctx context.Context, r *run) error {
	t := &r.trigger
	tags := nostr.Tags{nostr.ReplyTag(cmp.Or(t.RootID, t.MessageID)), {"p", t.Author}}
	text := "Nothing was run, because " + t.Mistake + ". Usage: `" + r.definition.Command.Usage + "`"
	_, err := e.post(ctx, r, t.Channel, text, tags)
	if _, rejected := errors.AsType[*failure](err); err != nil && !rejected {
		return err
	}
	r.end(api.StatusFailed, &failure{Code: "invalid_command", Message: t.Mistake})
	return nil
}
