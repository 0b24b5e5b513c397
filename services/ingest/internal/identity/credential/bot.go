package credential

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// A bot's token is an API token whose issuer is the bot, and whose parent is an admin's session. A revocation follows
// only the credentials of one key, so it leaves the token, which is suspended while its parent is missing. No other
// end of a session deletes its row.

// SQL fragments about the row t of ingest.credentials.
const (
	isBots = `'` + api.ScopeBot + `' = ANY (t.scopes)`

	isSuspended = `(` + isBots + ` AND workflow.is_revoked(t.community_id, t.parent))`

	// issuedForNoBot is the part of isLeaf that covers bots. The versions of their workflows name their sessions.
	issuedForNoBot = `NOT EXISTS (SELECT FROM ingest.credentials b
    WHERE b.parent = t.id AND b.community_id = t.community_id AND 'bot' = ANY (b.scopes) OFFSET 0)
    AND NOT EXISTS (SELECT FROM workflow.webhooks w
    WHERE w.made_by || '' = t.id AND w.community_id = t.community_id OFFSET 0)`
)

// IssuerLeft is true if the person who received the secret of the bot's token t has lost access. That person was an
// admin, so being no member counts even in an open community.
var IssuerLeft = `(t.issued_by IS NULL OR NOT ` + access.Admitted("t.community_id", "t.issued_by") + `
    OR ` + access.StoredRole("t.community_id", "t.issued_by") + ` = '')`

var usesBotSecrets = stmt.Uses("credentials_bot_maker", "webhooks_session")

// forever is the lifetime of a token that does not expire.
const forever = 200 * api.MaxTokenTTL

var sqlRecordIssuer = stmt.Exec3[tenant.ID, string, nostr.PubKey](`
UPDATE ingest.credentials SET issued_by = $3 WHERE community_id = $1 AND id = $2`)

var sqlBotTokens = stmt.Query2[tenant.ID, nostr.PubKey, api.BotToken](`
SELECT t.id, t.name, t.scopes, t.issued_by, `+IssuerLeft+` AS issuer_left, `+isSuspended+` AS suspended,
    floor(extract(epoch FROM t.created_at))::bigint AS created_at,
    CASE WHEN t.expires_at < t.created_at + interval '100 years'
        THEN floor(extract(epoch FROM t.expires_at))::bigint ELSE 0 END AS expires_at,
    coalesce(floor(extract(epoch FROM t.last_used_at))::bigint, 0) AS last_used_at,
    t.last_problem, coalesce(floor(extract(epoch FROM t.last_problem_at))::bigint, 0) AS last_problem_at
FROM ingest.credentials t WHERE t.community_id = $1 AND t.issuer = $2 AND t.expires_at > now()
ORDER BY t.created_at, t.id`, stmt.Uses("credentials_issuer"))

type keepForBotArgs struct {
	api.BotTokenRef
	Community tenant.ID
	Session   string
}

var sqlKeepForBot = stmt.Exec[keepForBotArgs](`
UPDATE ingest.credentials t SET parent = nullif(@session, '')
WHERE t.community_id = @community AND t.id = @id AND t.issuer IS NOT DISTINCT FROM @bot AND ` + isBots)

// BotTokens returns a bot's unexpired tokens, oldest first.
func BotTokens(ctx context.Context, r txn.Reader, bot nostr.PubKey) ([]api.BotToken, error) {
	tokens, err := sqlBotTokens(r.Community, bot).All(ctx, r.Conn)
	if err != nil {
		return nil, fmt.Errorf("list bot's tokens: %w", err)
	}
	return tokens, nil
}

// IssueForBot stores a bot's token, and returns it with its secret. It requires the community lock. The caller must
// have checked that the key is a bot's, and that tx.Actor is a moderator with a recent sign-in.
func IssueForBot(ctx context.Context, tx *txn.Tx, in api.BotTokenRequest) (api.BotToken, error) {
	others, err := BotTokens(ctx, tx.Reader, in.Bot)
	if err != nil {
		return api.BotToken{}, err
	}
	if len(others) >= MaxPerIssuer {
		return api.BotToken{}, errTooMany
	}
	t := api.Token{Kind: api.TokenCredential, Name: in.Name, Issuer: in.Bot, Parent: tx.Origin.Session()}
	t.Scopes = distinct(append([]string{api.ScopeBot}, in.Scopes...))
	ttl := forever
	if in.TTLSeconds > 0 {
		ttl = time.Duration(in.TTLSeconds) * time.Second
	}
	if t, err = insert(ctx, tx, t, []int64{}, ttl, Session{}); err != nil {
		return api.BotToken{}, err
	}
	out := api.BotToken{
		ID: t.ID, Secret: t.Secret, Name: t.Name, Scopes: t.Scopes, IssuedBy: tx.Actor, CreatedAt: t.CreatedAt,
	}
	record := object(t.ID).With("scopes", strings.Join(t.Scopes, ",")).With("bot", in.Bot.String())
	if ttl != forever {
		out.ExpiresAt = t.ExpiresAt
		record = record.Until(t.ExpiresAt)
	}
	tx.Audit(audit.TokenCreated, record)
	return out, tx.Run(ctx, "record token's issuer", sqlRecordIssuer(tx.Community, t.ID, tx.Actor))
}

// KeepForBot gives a bot's token to the actor's session. Its requirements are those of IssueForBot.
func KeepForBot(ctx context.Context, tx *txn.Tx, ref api.BotTokenRef) error {
	if api.CheckTokenName(ref.ID) != nil { // Postgres would reject the text
		return errNotFound
	}
	args := keepForBotArgs{BotTokenRef: ref, Community: tx.Community, Session: tx.Origin.Session()}
	switch tag, err := sqlKeepForBot(args).Exec(ctx, tx.Conn); {
	case err != nil:
		return fmt.Errorf("keep bot's token: %w", err)
	case tag.RowsAffected() == 0:
		return errNotFound
	}
	tx.Audit(audit.DelegationKept, object(ref.ID).With("bot", ref.Bot.String()))
	return nil
}
