package credential

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// sqlResolveChannels returns the surrogate keys of the channels in $3 that user $2 can see.
var sqlResolveChannels = stmt.Query3[tenant.ID, nostr.PubKey, []string, int64](`
SELECT DISTINCT ch.id FROM unnest($3::text[]) AS wanted (key)
CROSS JOIN ingest.channels_by_h($1, wanted.key) AS ch
WHERE ` + access.SeesChannel("$1", "ch", "$2"))

var sqlCountTokens = stmt.Query2[tenant.ID, nostr.PubKey, int](`
SELECT count(*) FROM ingest.credentials WHERE community_id = $1 AND issuer = $2 AND kind <> 'session'`,
	stmt.Uses("credentials_issuer"))

const day = 24 * time.Hour

type maxAges struct{ SessionDays, TokenDays int }

var sqlMaxAges = stmt.Query1[tenant.ID, maxAges](`
SELECT session_days, token_days FROM ingest.communities WHERE id = $1`)

var sqlShorten = stmt.Exec3[tenant.ID, []string, time.Duration](`
UPDATE ingest.credentials SET expires_at = created_at + $3::interval
WHERE community_id = $1 AND public.whole_community(community_id) AND kind = ANY ($2)
    AND expires_at > created_at + $3::interval AND 'bot' <> ALL (scopes)`,
	stmt.ScansCommunity("credentials"))

// Shorten applies a new maximum age to the community's credentials of the given kinds. Gateways close the sockets of
// sessions at the next periodic check.
func Shorten(ctx context.Context, tx *txn.Tx, days int, kinds ...string) error {
	return tx.Run(ctx, "shorten credentials", sqlShorten(tx.Community, kinds, time.Duration(days)*day))
}

// CreateToken implements api.CreateToken.
func (s *Server) CreateToken(ctx context.Context, c httpapi.Caller, in api.TokenRequest) (t api.Token, err error) {
	err = s.Modify(ctx, c, func(tx *txn.Tx) (err error) {
		asked := api.Token{Kind: api.TokenCredential, Name: in.Name, Grant: in.Grant, Parent: c.Session}
		maxTTL, err := MaxTokenTTL(ctx, tx.Reader)
		if err != nil {
			return err
		}
		ttl := cmp.Or(time.Duration(in.TTLSeconds)*time.Second, min(api.DefaultTokenTTL, maxTTL))
		if ttl > maxTTL {
			return fault.New(fault.Invalid,
				fmt.Sprintf("this community limits tokens to %d days (token_days); choose a shorter lifetime", maxTTL/day)).
				WithCode(errcode.LifetimeTooLong)
		}
		t, err = Issue(ctx, tx, asked, ttl)
		return err
	})
	return t, err
}

// MaxTokenTTL returns the community's maximum age of API tokens and assistants.
func MaxTokenTTL(ctx context.Context, r txn.Reader) (time.Duration, error) {
	ages, err := sqlMaxAges(r.Community).One(ctx, r.Conn)
	return time.Duration(ages.TokenDays) * day, err
}

// checkScopes keeps an old session from making or keeping a token that only an owner or admin can use. It ignores
// the actor's role, because the token would gain its powers with a later promotion.
func checkScopes(ctx context.Context, tx *txn.Tx, t api.Token) error {
	if !slices.Contains(t.Scopes, api.ScopeSCIM) && !slices.Contains(t.Scopes, api.ScopeAuditRead) {
		return nil
	}
	return tx.CheckSignIn(ctx, stepup.None)
}

// Issue stores an API token or an assistant's grant for tx.Actor, and returns it with its secret. It requires the
// community lock. It fails in the same way for a channel that is missing and one that is hidden from the actor.
func Issue(ctx context.Context, tx *txn.Tx, t api.Token, ttl time.Duration) (api.Token, error) {
	if err := checkScopes(ctx, tx, t); err != nil {
		return t, err
	}
	t.Issuer = tx.Actor
	t.Scopes = distinct(t.Scopes)
	t.Channels = distinct(t.Channels)
	channels, err := sqlResolveChannels(tx.Community, tx.Actor, t.Channels).All(ctx, tx.Conn)
	if err != nil {
		return t, fmt.Errorf("resolve channels: %w", err)
	}
	if len(channels) != len(t.Channels) {
		return t, fault.New(fault.Invalid, "channel not found; a token can name only channels that you can read")
	}
	if err := tx.Run(ctx, "delete unusable tokens", sqlDeleteUnusable(tx.Community, tx.Actor)); err != nil {
		return t, err
	}
	count, err := sqlCountTokens(tx.Community, tx.Actor).One(ctx, tx.Conn)
	if err != nil {
		return t, fmt.Errorf("count tokens: %w", err)
	}
	if count >= MaxPerIssuer {
		return t, errTooMany
	}
	t, err = insert(ctx, tx, t, channels, ttl, Session{})
	// Channel IDs are omitted: the log's readers may not know that a private channel exists.
	tx.Audit(audit.TokenCreated,
		object(t.ID).Until(t.ExpiresAt).With("scopes", strings.Join(t.Scopes, ",")).With("host", t.Host))
	return t, err
}
