package clientapi

import (
	"context"
	"net/http"
	"net/url"
	"slices"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/httpapi"
	"github.com/apiary-relay/apiary/pkg/nostr"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
)

// Maximum sizes of request bodies, in bytes.
const (
	maxUpdateBody = 64 << 10
	maxPageBody   = 4 << 10
)

// History takes a [api.HistoryRequest] and returns a [api.HistoryPage].
func (a *API) History(w http.ResponseWriter, r *http.Request) {
	a.serve(w, r, a.members(maxPageBody), func(ctx context.Context, req request) (any, error) {
		var page api.HistoryRequest
		if err := decodeValid(req.Body, &page); err != nil {
			return nil, err
		}
		if err := req.checkTokenChannels(page.Channel); err != nil {
			return nil, err
		}
		return a.Queries.Timeline(ctx, req.queryCaller(), page)
	})
}

// Unread returns the caller's [api.UnreadSummary], for the channels in the channel parameters if
// there are any.
func (a *API) Unread(w http.ResponseWriter, r *http.Request) {
	a.serve(w, r, a.members(0), func(ctx context.Context, req request) (any, error) {
		params, err := url.ParseQuery(r.URL.RawQuery)
		channels := params["channel"]
		delete(params, "channel")
		if err != nil || len(params) > 0 || slices.ContainsFunc(channels, isInvalidChannel) {
			return nil, fault.New(fault.Invalid, "the only parameter is channel, which must be a channel ID")
		}
		if len(channels) == 0 && req.Grant.LimitsChannels() {
			channels = req.Grant.Channels
		}
		if err := req.checkTokenChannels(channels...); err != nil {
			return nil, err
		}
		return a.Queries.Unread(ctx, req.queryCaller(), channels)
	})
}

func isInvalidChannel(h string) bool { return !nostr.ValidChannelID(h) }

// MarkRead takes a [api.ReadUpdate] and returns the caller's [api.UnreadSummary] for the channels
// in it.
func (a *API) MarkRead(w http.ResponseWriter, r *http.Request) {
	a.serve(w, r, a.members(maxUpdateBody), func(ctx context.Context, req request) (any, error) {
		if !req.Grant.HasScope(api.ScopeMessagesRead) {
			return nil, fault.New(fault.Restricted, "the API token lacks the scope "+api.ScopeMessagesRead)
		}
		var update api.ReadUpdate
		if err := decodeValid(req.Body, &update); err != nil {
			return nil, err
		}
		in := &ingestv1.MarkReadRequest{Community: req.community.ID, Reader: req.PubKey[:], Client: update.Client}
		var channels []string
		for _, m := range update.Marks {
			channels = append(channels, m.Channel)
			in.Marks = append(in.Marks, &ingestv1.ReadMark{
				Channel: m.Channel, Thread: api.IDBytes(m.Thread), Message: api.IDBytes(m.Message), Unread: m.Unread,
			})
		}
		if err := req.checkTokenChannels(channels...); err != nil {
			return nil, err
		}
		if _, err := a.Reads.MarkRead(ctx, in); err != nil {
			return nil, err
		}
		return a.Queries.Unread(ctx, req.queryCaller(), channels)
	})
}

// decodeValid decodes a JSON body into v and validates it.
func decodeValid(body []byte, v interface{ Validate() error }) error {
	if err := httpapi.DecodeJSON(body, v); err != nil {
		return err
	}
	if err := v.Validate(); err != nil {
		return fault.Wrap(fault.Invalid, err.Error(), err)
	}
	return nil
}

// checkTokenChannels rejects channels that the request's API token does not cover.
func (r request) checkTokenChannels(channels ...string) error {
	if r.Grant.LimitsChannels() && slices.ContainsFunc(channels, func(h string) bool { return !r.Grant.HasChannel(h) }) {
		return fault.New(fault.Restricted, "the channel must be one of the API token's channels")
	}
	return nil
}
