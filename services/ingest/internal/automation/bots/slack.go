package bots

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/text/jsonvalue"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// Slack's methods become the events that a bot's token could publish itself. They run here, and not in the gateway,
// because they must look up what the token may not read, such as a thread's root. The gateway turns each request's
// arguments into one JSON object, and gives Slack's names to the errors that have none from here.
//
// A message's ts is its event's ID, a user's ID is the hex key, and a channel's ID is its h value.

// fields is a JSON object in a response.
type fields = map[string]any

// slackMethod is one method of Slack's Web API.
type slackMethod struct {
	scope string
	run   func(*slackCall, context.Context) (fields, error)
}

var slackMethods = map[string]slackMethod{
	"auth.test":                    {api.ScopeBot, (*slackCall).authTest},
	"chat.postMessage":             {api.ScopeBot, (*slackCall).postMessage},
	"chat.update":                  {api.ScopeBot, (*slackCall).update},
	"chat.delete":                  {api.ScopeBot, (*slackCall).delete},
	"chat.getPermalink":            {api.ScopeBot, (*slackCall).getPermalink},
	"conversations.setTopic":       {api.ScopeBot, (*slackCall).setTopic},
	"pins.add":                     {api.ScopeBot, (*slackCall).addPin},
	"pins.remove":                  {api.ScopeBot, (*slackCall).removePin},
	"reactions.add":                {api.ScopeBot, (*slackCall).addReaction},
	"reactions.remove":             {api.ScopeBot, (*slackCall).removeReaction},
	"files.getUploadURLExternal":   {api.ScopeBot, (*slackCall).getUploadURL},
	"files.completeUploadExternal": {api.ScopeBot, (*slackCall).completeUpload},
	"conversations.list":           {api.ScopeBot, (*slackCall).listChannels},
	"conversations.open":           {api.ScopeBot, (*slackCall).openConversation},
	"conversations.create":         {api.ScopeChannelsWrite, (*slackCall).createChannel},
	"conversations.archive":        {api.ScopeChannelsWrite, (*slackCall).archive},
	"conversations.invite":         {api.ScopeChannelsWrite, (*slackCall).invite},
	"users.lookupByEmail":          {api.ScopeUsersLookup, (*slackCall).lookUpByEmail},
}

// slackError is a refusal with Slack's name for it.
type slackError struct{ name, detail string }

func (e *slackError) Error() string { return e.name + ": " + e.detail }

func refuse(name, detail string) error { return &slackError{name: name, detail: detail} }

// slackNames gives Slack's names to the refusals that mean the same in every method.
var slackNames = map[errcode.Code]string{
	errcode.ChannelArchived:           "is_archived",
	errcode.ChannelMembershipRequired: "not_in_channel",
	errcode.ChannelAdminRequired:      "restricted_action",
	errcode.ChannelReadOnly:           "restricted_action_read_only_channel",
	errcode.ParentNotFound:            "thread_not_found",
	errcode.TargetEventNotFound:       "message_not_found",
	errcode.ReactionExists:            "already_reacted",
	errcode.TargetNotMember:           "user_not_found",
	errcode.TooManyParticipants:       "too_many_users",
}

// slackCall is one request from a bot's token.
type slackCall struct {
	*Server
	caller httpapi.Caller
	args   jsonvalue.Value
	// key is shared by the request's repetitions. It is empty if nothing identifies them.
	key string
	// unknownID names the argument channel for the token's last problem, if it is a Slack ID that matches no channel.
	unknownID string
	// result collects the request's warnings.
	result outcome
}

func (s *Server) slackHandler(m *httpapi.Mux) httpapi.RawHandler {
	return func(w http.ResponseWriter, r *http.Request) error {
		body, err := httpapi.ReadBody(w, r, api.CallSlack.MaxBody)
		if err != nil {
			return err
		}
		c := &slackCall{Server: s, caller: httpapi.CallerFrom(r.Context())}
		if key := r.Header.Get(api.IdempotencyKeyHeader); key != "" {
			c.key = fmt.Sprintf("%s %x", key, sha256.Sum256(body)) // other arguments make another message
		}
		if c.args, err = jsonvalue.Decode(json.NewDecoder(bytes.NewReader(body))); err != nil {
			return fault.New(fault.Invalid, "the arguments must be a JSON object")
		}
		method := fmt.Sprintf("%.40s", r.PathValue("method"))
		span := trace.SpanFromContext(r.Context())
		span.SetAttributes(attribute.String("slack_method", method))
		var out fields
		err = m.Limit(r.Context(), func(ctx context.Context) (err error) {
			out, err = c.run(ctx, method)
			if c.caller.Grant.IsBot() {
				s.recordProblem(ctx, c.caller.Community, c.result.problem(method+c.unknownID, err))
			}
			return err
		})
		refusal, refused := errors.AsType[*slackError](err)
		switch {
		case refused:
			span.SetAttributes(attribute.String("slack_error", refusal.name))
			w.Header().Set(api.SlackFailureHeader, refusal.name)
			out = fields{"error": refusal.name, "response_metadata": fields{"messages": []string{refusal.detail}}}
		case err != nil:
			return err
		case len(c.result.warnings) > 0:
			addWarnings(out, c.result.warnings)
		}
		out["ok"] = !refused
		httpapi.WriteJSON(w, http.StatusOK, out)
		return nil
	}
}

// addWarnings gives a response Slack's form of warnings.
func addWarnings(out fields, warnings []warning) {
	var names, messages []string
	for _, w := range warnings {
		if !slices.Contains(names, w.name) {
			names = append(names, w.name)
		}
		messages = append(messages, "[WARN] "+w.detail)
	}
	out["warning"] = strings.Join(names, ",")
	out["response_metadata"] = fields{"warnings": names, "messages": messages}
}

func (c *slackCall) run(ctx context.Context, name string) (fields, error) {
	method, known := slackMethods[name]
	switch {
	case !c.caller.Grant.IsBot():
		return nil, refuse("not_allowed_token_type", "Slack's Web API takes a bot's token")
	case !known:
		return nil, refuse("unknown_method", api.SlackUnsupported)
	case !c.caller.Grant.HasScope(method.scope):
		return nil, refuse("missing_scope", "the token lacks the scope "+method.scope)
	}
	out, err := method.run(c, ctx)
	if e, ok := errors.AsType[*fault.Error](txn.RPCError(err, "serve the request")); ok {
		name := slackNames[e.Code]
		if errors.Is(err, errNoChannel) {
			name = "channel_not_found"
		}
		if name != "" {
			return nil, refuse(name, e.Message)
		}
	}
	return out, err
}

// read calls fn as the bot, without locks.
func (c *slackCall) read(ctx context.Context, fn func(txn.Reader) error) error {
	return c.DB.Precheck(ctx, c.caller.Community, c.caller.PubKey, fn)
}

// flag returns a Boolean argument. Forms send true as 1 or "true".
func (c *slackCall) flag(name string) bool {
	return c.args.Is(name) || c.args.Text(name) == "1" || c.args.Text(name) == "True"
}

func (c *slackCall) authTest(ctx context.Context) (fields, error) {
	var team team
	err := c.read(ctx, func(r txn.Reader) error { return sqlTeam(r.Community, r.Actor).Scan(ctx, r.Conn, &team) })
	bot := c.caller.PubKey.String()
	return fields{
		"url": c.caller.BaseURL() + "/", "team": cmp.Or(team.Name, c.caller.Host), "team_id": team.ID,
		"user": team.Bot, "user_id": bot, "bot_id": bot, "is_enterprise_install": false,
	}, err
}
