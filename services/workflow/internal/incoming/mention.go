package incoming

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/mention"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
	"github.com/apiary-relay/apiary/pkg/text/mrkdwn"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/workflow/internal/payload"
)

// mentionRates limits a webhook's messages with mentions, on one replica.
var mentionRates = limit.Rated(limit.Rate{Per: perWebhook, PerSecond: 0.1, Burst: 30})

// Problems with mentions.
const (
	problemLimited  = "nobody was notified, because the webhook has sent too many mentions"
	problemInThread = "@channel and @here notify nobody in a thread"
)

// parse sets d.message. It converts the request again if ingest knows any of its Slack IDs.
func (s *Service) parse(ctx context.Context, d *delivery, req payload.Request) (err error) {
	if d.message, err = payload.Parse(req); err != nil {
		return fault.New(fault.Invalid, err.Error())
	}
	if len(d.message.IDs) > 0 && d.message.MayMention {
		ctx, cancel := context.WithTimeout(ctx, publishTimeout)
		defer cancel()
		resp, err := s.relay.TranslateSlackIDs(ctx, &ingestv1.TranslateSlackIDsRequest{
			Community: int64(d.hook.Community), OnBehalfOf: d.hook.Creator, Ids: d.message.IDs,
		})
		if err != nil {
			return fmt.Errorf("translate Slack's IDs: %w", cmp.Or(ctx.Err(), err))
		}
		req.Known = resp.GetKnown()
	}
	if len(req.Known) > 0 {
		d.message, err = payload.Parse(req)
	}
	if d.message.Cut {
		d.problems = append(d.problems, mrkdwn.ProblemCut)
	}
	if d.message.Dropped {
		d.problems = append(d.problems, mrkdwn.ProblemDropped)
	}
	return err
}

// resolveMentions sets d.mentions. Beyond the rate limit, the message is posted without them, because refusing it
// would lose an alert.
func (s *Service) resolveMentions(ctx context.Context, d *delivery) error {
	if !d.message.MayMention || !mention.Any(d.message.Text) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, publishTimeout)
	defer cancel()
	resp, err := s.relay.ResolveMentions(ctx, &ingestv1.ResolveMentionsRequest{
		Community: int64(d.hook.Community), Channel: d.hook.Channel, OnBehalfOf: d.hook.Creator, Text: d.message.Text,
		SkipAgents: true, // one that holds its own key would take the tag for a prompt
	})
	if err != nil {
		return fmt.Errorf("resolve mentions: %w", err)
	}
	if resp.GetProblem() != "" {
		d.problems = append(d.problems, resp.GetProblem())
	}
	notifies := resp.GetNotifies() || len(resp.GetTags()) > 0
	if notifies && s.mentions.Charge(limit.QuotaOwner{Via: d.hook.ID.String()}, 1, time.Now()) != nil {
		d.problems = append(d.problems, problemLimited)
		return nil
	}
	for _, tag := range resp.GetTags() {
		d.mentions = append(d.mentions, nostr.Tag(tag.GetValues()))
	}
	return nil
}
