package bots

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/pkg/model/origin"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// warning is something that a stored message has lost. Its detail has no text of a private channel.
type warning struct{ name, detail string }

// Names of warnings. The first is Slack's own.
const (
	warnTruncated = "message_truncated"
	warnDropped   = "block_dropped"
	warnMissed    = "mention_not_found"
	warnLimited   = "mentions_ratelimited"
)

// outcome is what one request of a token has done. Few senders show a response, so admins see it as the token's last
// problem.
type outcome struct {
	// channel is the request's channel, if it was found.
	channel  destination
	warnings []warning
}

func (o *outcome) warn(name, detail string) {
	if w := (warning{name, detail}); !slices.Contains(o.warnings, w) {
		o.warnings = append(o.warnings, w)
	}
}

// summary describes the warnings, or is empty.
func (o *outcome) summary() string {
	var details []string
	for _, w := range o.warnings {
		details = append(details, w.detail)
	}
	if len(details) == 0 {
		return ""
	}
	return "posted, but " + strings.Join(details, ", and ")
}

// problem describes a request that ended with err, or is empty. An explanation can quote the request, so it is given
// only for an open channel.
func (o *outcome) problem(request string, err error) string {
	err = txn.RPCError(err, "serve the request")
	name := ""
	detail := ""
	if refusal, ok := errors.AsType[*slackError](err); ok {
		name = refusal.name
		detail = refusal.detail
	} else if e, ok := errors.AsType[*fault.Error](err); ok && !fault.Retryable(e.Reason) {
		name = cmp.Or(string(e.Code), fault.Label(e.Reason))
		detail = fault.Message(e)
	}
	if o.channel.H != "" && !o.channel.Private {
		request += " in #" + o.channel.Name
		name += " (" + detail + ")"
	}
	switch {
	case err == nil && len(o.warnings) > 0:
		return request + ": " + o.summary()
	case detail == "", strings.HasPrefix(name, "already_"): // an outage, or nothing was lost
		return ""
	}
	return request + ": refused: " + name
}

// A problem that repeats is written every ten seconds at most, so that a flood of refused requests writes little.
var sqlRecordProblem = stmt.Exec3[tenant.ID, string, string](`
UPDATE ingest.credentials SET last_problem = $3, last_problem_at = now()
WHERE community_id = $1 AND id = $2 AND (last_problem <> $3 OR last_problem_at < now() - interval '10 seconds')`,
	stmt.WallClock("at worst, the time shown is early"))

// recordProblem stores the last problem of the token in the origin of ctx, unless it is empty.
func (s *Server) recordProblem(ctx context.Context, community tenant.ID, problem string) {
	if problem == "" {
		return
	}
	problem = strings.ToValidUTF8(strings.ReplaceAll(fmt.Sprintf("%.400s", problem), "\x00", ""), "")
	// The sender needs the request's own result.
	_, _ = sqlRecordProblem(community, origin.From(ctx).Last().Credential, problem).Exec(ctx, s.DB.Pool)
}
