package incoming

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"uuid"

	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

// A problem that repeats is written every ten seconds at most, so that a flood of refused requests writes little.
var sqlRecordProblem = stmt.Exec2[uuid.UUID, string](`
UPDATE workflow.webhooks SET last_problem = $2, last_problem_at = now()
WHERE id = $1 AND (last_problem <> $2 OR last_problem_at < now() - interval '10 seconds')`,
	stmt.WallClock("at worst, the time shown is early"), stmt.CrossesCommunities("webhooks"))

// recordProblem keeps what went wrong with a request for the channel's admins, because few senders show a response.
// err is the request's result. d.hook is nil if the request names no webhook.
func (s *Service) recordProblem(ctx context.Context, d *delivery, err error) {
	var problem string
	switch {
	case errors.Is(err, errUnknown):
		problem = "refused: the secret or the signature is wrong"
	case err != nil:
		problem = "refused: " + fault.Message(err)
	case len(d.problems) > 0:
		problem = "posted, but " + strings.Join(d.problems, ", and ")
	}
	if d.hook != nil && problem != "" {
		problem = strings.ToValidUTF8(strings.ReplaceAll(fmt.Sprintf("%.300s", problem), "\x00", ""), "")
		_, _ = sqlRecordProblem(d.hook.ID, problem).Exec(ctx, s.db) // the sender needs the request's own result
	}
}
