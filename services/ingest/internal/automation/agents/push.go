package agents

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/gitrepo"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/credential"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

type repositoriesArgs struct {
	Community tenant.ID
	Turn      string
	// Owner is the agent's owner.
	Agent, Owner, Asker nostr.PubKey
}

// Media enforces a turn's Git access from the same view (ADR 115).
var (
	sqlRepositories = stmt.Query[repositoriesArgs, api.TurnRepository](`
SELECT owner, name, channel, substr(head, length('refs/heads/') + 1) AS default_branch, has_branch,
    (r.owner IN (@owner, @asker) OR `+access.Moderator("@community", "r.owner")+`
        OR `+access.ModeratorRole(access.ActiveChannelRole("@community", "r.channel_id", "r.owner"))+`)
        IS TRUE AS trusted,
    (`+access.MayPush("@community", "r.channel_id", "@asker")+`
        AND `+access.MayPush("@community", "r.channel_id", "@agent")+`) IS TRUE AS may_push
FROM media.turn_repositories r WHERE community_id = @community AND turn = @turn
ORDER BY channel_id <> thread_channel_id, trusted DESC, has_branch DESC, name LIMIT 50`,
		stmt.Uses("channel_members_pubkey", "repositories_channel"))

	sqlGrantRepositories = stmt.Exec3[tenant.ID, string, []string](`
UPDATE ingest.turns SET repositories = $3 WHERE community_id = $1 AND id = $2`)

	sqlRepositoryChannel = stmt.Query3[tenant.ID, string, string, string](`
SELECT channel FROM media.turn_repositories WHERE community_id = $1 AND turn = $2 AND name = $3`,
		stmt.Uses("channel_members_pubkey", "repositories_channel"))
)

var errNoRepository = fault.New(fault.NotFound, "repository not found")

// grantRepositories limits a new attempt to the repositories that it can clone now, and returns them. It gains none
// later, so that the relay and the harness know all that it may have read.
func (t *turn) grantRepositories(ctx context.Context, tx *txn.Tx) ([]api.TurnRepository, error) {
	args := repositoriesArgs{Community: tx.Community, Turn: t.Credential, Agent: t.Agent, Owner: t.Owner, Asker: t.Asker}
	repositories, err := sqlRepositories(args).All(ctx, tx.Conn)
	if err != nil {
		return nil, fmt.Errorf("list repositories: %w", err)
	}
	names := make([]string, len(repositories))
	for i, r := range repositories {
		names[i] = r.Name
	}
	return repositories, tx.Run(ctx, "grant repositories", sqlGrantRepositories(tx.Community, t.Credential, names))
}

func (s *Server) requestPush(
	ctx context.Context, c httpapi.Caller, in api.PushApprovalRequest,
) (out api.TurnApproval, err error) {
	if !c.Grant.IsTurn() {
		return out, errNotTurn
	}
	if !gitrepo.ValidName(in.Repository) {
		return out, errNoRepository
	}
	_, err = s.DB.ModifyActive(ctx, c.Community, c.PubKey, func(tx *txn.Tx) error {
		t, err := findTurn(ctx, tx.Reader, c.Credential)
		if err != nil {
			return err
		}
		q, err := t.pushRequest(ctx, tx, in.Repository)
		out = api.TurnApproval{ID: q.id.String(), Status: granted}
		if err != nil || q.destination == t.Channel {
			return err
		}
		known, err := t.approval(ctx, tx.Reader, q.id)
		if !errors.Is(err, pgx.ErrNoRows) {
			out = known
			return err
		}
		out.Status = pending
		return ask(ctx, tx, t, q)
	})
	return out, err
}

// pushRequest returns the question whether t may push to a repository. Its ID depends only on the destination.
func (t *turn) pushRequest(ctx context.Context, tx *txn.Tx, repository string) (request, error) {
	q := request{tool: "push_branch", repository: repository, recipients: []string{}}
	channels, err := credential.TurnChannels(ctx, tx.Reader, t.Credential)
	if err != nil {
		return q, err
	}
	w := heldWrite{Text: fmt.Sprintf("Branch %s of the repository %s", t.branch(), repository)}
	w.Channel, err = sqlRepositoryChannel(tx.Community, t.Credential, repository).One(ctx, tx.Conn)
	if errors.Is(err, pgx.ErrNoRows) {
		return q, errNoRepository
	}
	if err != nil {
		return q, err
	}
	err = q.bind(ctx, tx, &w, channels)
	q.id = sha256.Sum256(fmt.Appendf(nil, "push %d %s", q.destination, repository))
	q.summary = fmt.Sprintf("An agent asks to push to `%s` in #%s. Readers: %s.", repository, w.ChannelName, w.Readers)
	q.arguments = encode(w)
	return q, err
}
