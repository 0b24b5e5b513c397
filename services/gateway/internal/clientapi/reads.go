package clientapi

import (
	"context"
	"slices"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/services/gateway/internal/authz"
	"github.com/apiary-relay/apiary/services/gateway/internal/submit"
)

func (a *API) history(
	ctx context.Context, c httpapi.Caller, page api.HistoryRequest,
) (out api.HistoryPage, err error) {
	req := a.newRequest(ctx, c)
	if err := req.checkTokenChannels(page.Channel); err != nil {
		return out, err
	}
	if len(page.Kinds) == 0 {
		page.Kinds = api.MessageKinds()
	}
	page.Kinds = req.limitKinds(page.Kinds)
	out, err = a.Queries.Timeline(ctx, req.queryCaller(), page)
	hidden := func(ev api.RawEvent) bool { return req.hides(ev) }
	out.Related = slices.DeleteFunc(out.Related, hidden)
	if out.Channel != nil && req.Grant.IsScoped() {
		out.Channel.HasTurns = false
		out.Channel.Huddles = nil
	}
	return out, err
}

var errNoPartner = fault.New(fault.Restricted,
	"a turn sees what someone has not read only in a direct message with that person alone")

func (a *API) unread(ctx context.Context, c httpapi.Caller, in api.UnreadQuery) (out api.UnreadSummary, err error) {
	req := a.newRequest(ctx, c)
	reader := req.queryCaller()
	if credential, ok := ctx.Value(credentialKey{}).(*authz.Credential); ok && req.Grant.IsTurn() {
		if credential.Partner.IsZero() {
			return out, errNoPartner
		}
		reader.Principal.Pubkeys = [][]byte{credential.Partner[:]}
	}
	channels := in.Channels
	if len(channels) == 0 && req.Grant.LimitsChannels() {
		channels = req.Grant.Channels
	}
	if err := req.checkTokenChannels(channels...); err != nil {
		return out, err
	}
	out, err = a.Queries.Unread(ctx, reader, channels)
	if req.Grant.LimitsChannels() {
		out.LimitedTo = req.Grant.Channels
	}
	return out, err
}

func (a *API) markRead(
	ctx context.Context, c httpapi.Caller, update api.ReadUpdate,
) (out api.ReadResult, err error) {
	req := a.newRequest(ctx, c)
	if req.Grant.IsTurn() {
		return out, errNotForTurns
	}
	if !req.Grant.HasScope(api.ScopeMessagesRead) {
		return out, lacksScope(api.ScopeMessagesRead)
	}
	var channels []string
	for _, m := range update.Marks {
		channels = append(channels, m.Channel)
	}
	if err := req.checkTokenChannels(channels...); err != nil {
		return out, err
	}
	resp, err := a.Reads.MarkRead(ctx, submit.MarksRequest(req.community.ID, req.PubKey, update))
	out.Previous = []api.Mark{}
	for _, m := range resp.GetPrevious() {
		timeline := api.Timeline{Channel: m.GetChannel(), Thread: api.IDOf(m.GetThread())}
		out.Previous = append(out.Previous, api.Mark{Timeline: timeline, Position: m.GetPosition()})
	}
	return out, err
}

// checkTokenChannels rejects channels that the request's API token does not cover.
func (r request) checkTokenChannels(channels ...string) error {
	if r.Grant.LimitsChannels() && slices.ContainsFunc(channels, func(h string) bool { return !r.Grant.HasChannel(h) }) {
		return fault.New(fault.Restricted, "the channel must be one of the API token's channels")
	}
	return nil
}
