// Package credential stores credentials, which are sessions, API tokens (ADR 105) and OAuth grants,
// and the IDs of used NIP-98 tokens. Nothing is cached and every lookup reads the primary, so a revocation
// applies to the next request on every gateway.
package credential

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"go.opentelemetry.io/otel/metric"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/origin"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// MaxPerIssuer is the maximum number of API tokens per user and community, and also that of sessions.
const MaxPerIssuer = 50

// SQL fragments about the row t of ingest.credentials.
const (
	// The channels of t that still exist.
	fromChannels = `FROM ingest.channels ch WHERE ch.community_id = t.community_id AND ch.id = ANY (t.channel_ids)`

	// The columns of an api.Token.
	columns = `t.id, t.kind, t.name, t.host, t.issuer, t.scopes, coalesce(t.parent, '') AS parent,
    ARRAY(SELECT ch.h ` + fromChannels + ` ORDER BY ch.h) AS channels,
    floor(extract(epoch FROM t.created_at))::bigint AS created_at,
    floor(extract(epoch FROM t.expires_at))::bigint AS expires_at,
    coalesce(floor(extract(epoch FROM t.last_used_at))::bigint, 0) AS last_used_at`

	// IsUsable is true until t ends. A token ends with its last channel, because callers would take its empty list
	// to mean all channels. The view ingest.usable_credentials has the same rule for the services that commit.
	IsUsable = `(t.expires_at > now() AND (t.signed_in OR t.kind <> 'session')
    AND (t.channel_ids = '{}' OR EXISTS (SELECT ` + fromChannels + `)))`

	// SignedInAt is when the person of session t signed in. It is null if that is unknown, which is never recent.
	SignedInAt = `(t.created_at - t.sign_in_age)`

	// ValidUntil is when the secret whose hash is the parameter @hash expires. It is null if t has no such secret.
	ValidUntil = `(CASE WHEN t.secret_hash = @hash THEN coalesce(t.access_until, 'infinity')
    ELSE (t.earlier_secrets ->> encode(@hash, 'hex'))::timestamptz END)`

	// Nothing that t has made remains. Deleting any other session would suspend its delegations.
	isLeaf = `NOT EXISTS (SELECT FROM ingest.delegations d
    WHERE d.community_id = t.community_id AND d.person = t.issuer AND d.made_by = t.id OFFSET 0)
    AND NOT EXISTS (SELECT FROM ingest.scheduled_sends m
        WHERE m.community_id = t.community_id AND m.pubkey = t.issuer AND m.made_by = t.id OFFSET 0)
    AND NOT EXISTS (SELECT FROM workflow.versions v WHERE v.made_by = t.id OFFSET 0)
    AND NOT EXISTS (SELECT FROM workflow.secrets s WHERE s.made_by = t.id OFFSET 0)
    AND ` + issuedForNoBot
)

type insertArgs struct {
	api.Token
	Community  tenant.ID
	Hash       []byte
	ChannelIDs []int64
	TTL        time.Duration
	SID        string
	SignInAge  *time.Duration
	Approved   bool
}

// sqlInsert stores a credential. A session ends no later than its parent, or a thief could renew one forever. It
// also inherits the parent's time of sign-in, because an old session can approve a device, and its sid, so that the
// provider's logout finds it even after it has revoked that parent.
var sqlInsert = stmt.Query[insertArgs, api.Token](`
WITH approver AS (
    SELECT sid, expires_at, now() - ` + SignedInAt + ` AS age FROM ingest.credentials t
    WHERE community_id = @community AND id = @parent AND @kind = 'session')
INSERT INTO ingest.credentials AS t
    (community_id, id, kind, issuer, secret_hash, name, host, scopes, channel_ids, parent, sid, signed_in, expires_at,
    sign_in_age, approved)
VALUES (@community, @id, @kind, @issuer, @hash, @name, @host, @scopes, @channel_ids, nullif(@parent, ''),
    coalesce(nullif(@sid, ''), (SELECT sid FROM approver)), @kind = 'session',
    least(now() + @ttl::interval, (SELECT expires_at FROM approver)),
    CASE WHEN @parent = '' THEN @sign_in_age::interval ELSE (SELECT age FROM approver) END, @approved)
RETURNING ` + columns)

// sqlDeleteUnusable keeps a credential whose expiry is not confirmed, because a corrected clock restores it.
var sqlDeleteUnusable = stmt.Exec2[tenant.ID, nostr.PubKey](`
DELETE FROM ingest.credentials t WHERE t.community_id = $1 AND t.issuer = $2 AND NOT `+IsUsable+` AND `+isLeaf+`
    AND (t.expires_at > now() OR t.expires_at <= (SELECT public.confirmed_now()))`,
	usesDelegations, usesBotSecrets, stmt.Uses("versions_maker", "secrets_maker", "scheduled_sends_pkey"),
	stmt.WallClock("also requires the confirmed time"))

// sqlRedate gives the credentials that were created after $1 the lifetime that they would have had from $2.
var sqlRedate = stmt.Exec2[time.Time, time.Time](`
UPDATE ingest.credentials SET created_at = $2, expires_at = expires_at - (created_at - $2)
WHERE created_at > $1`, stmt.Scans("credentials"), stmt.WallClock("only moves a time back"))

// Redate shortens the credentials that were created while the clock was ahead. They would otherwise outlive
// their community's limits.
var Redate = clock.Statement(func(now time.Time) stmt.Command { return sqlRedate(now.Add(clock.Margin), now) })

var sqlList = stmt.Query2[tenant.ID, nostr.PubKey, api.Token](`
SELECT `+columns+` FROM ingest.credentials t
WHERE t.community_id = $1 AND t.issuer = $2 AND `+IsUsable+` ORDER BY t.created_at, t.id`,
	stmt.Uses("credentials_issuer"))

var sqlByID = stmt.Query2[tenant.ID, string, api.Token](`
SELECT ` + columns + ` FROM ingest.credentials t WHERE t.community_id = $1 AND t.id = $2 AND ` + IsUsable)

type verifyArgs struct {
	Community  tenant.ID
	ID         string
	Hash       []byte
	Connecting bool
}

type verifyRow struct {
	api.Token
	Admission
	NeedsTouch bool
	// IssuedBy is the hex key of the person who issued a bot's token, or empty.
	IssuedBy string
}

// isUntouched limits the writes to one a minute per credential.
const isUntouched = `coalesce(t.last_used_at, 'epoch') < now() - interval '1 minute'`

var sqlTouch = stmt.Exec2[tenant.ID, string](`
UPDATE ingest.credentials t SET last_used_at = now() WHERE t.community_id = $1 AND t.id = $2 AND ` + isUntouched)

// sqlVerify must not write, or nobody could read while the database is read-only. A session counts as
// used only when it opens a socket.
var sqlVerify = stmt.Query[verifyArgs, verifyRow](`
SELECT ` + columns + `, (@connecting OR t.kind <> 'session') AND ` + isUntouched + ` AS needs_touch,
    ` + access.Admitted("@community", "t.issuer") + ` AS admitted,
    (SELECT a.owner FROM ingest.agents_by_pubkey(@community, t.issuer) AS a) AS owner,
    coalesce(encode(t.issued_by, 'hex'), '') AS issued_by
FROM ingest.credentials t
WHERE t.community_id = @community AND t.id = @id AND ` + ValidUntil + ` > now() AND ` + IsUsable + `
    AND NOT ` + isSuspended)

var sqlPrune = stmt.Exec2[clock.Time, int](`
DELETE FROM ingest.credentials WHERE ctid = ANY (ARRAY(
    SELECT ctid FROM ingest.credentials t
    WHERE public.by_deadline(expires_at) AND expires_at < $1 AND `+isLeaf+` ORDER BY expires_at LIMIT $2
    FOR UPDATE SKIP LOCKED))`,
	stmt.Uses("credentials_expiry"), usesDelegations, usesBotSecrets,
	stmt.Uses("versions_maker", "secrets_maker", "scheduled_sends_pkey"), stmt.CrossesCommunities("credentials"))

var (
	errNotFound = fault.New(fault.NotFound, "API token not found")
	errTooMany  = fault.New(fault.Restricted,
		fmt.Sprintf("too many API tokens (maximum %d); revoke one first", MaxPerIssuer)).WithCode(errcode.LimitReached)
	errNotIssuer = fault.New(fault.Restricted,
		"only owners and admins may manage another user's API tokens").WithCode(errcode.ModeratorRequired)
	// ErrEnded means that a credential is unknown, has expired or was revoked.
	ErrEnded = httpapi.ErrCredentialEnded
)

// Server serves the operations on credentials, and all of ingestv1.TokenServiceServer but SignEvent. It is
// safe for concurrent use.
type Server struct {
	ingestv1.UnimplementedTokenServiceServer
	DB *events.Store
	// Now is the clock that validates the expiration of a used NIP-98 token, and dates messages.
	Now func() time.Time
	// Kept counts the delegations that people have kept. It may be nil.
	Kept metric.Int64Counter
}

// Handle registers the operations on credentials.
func (s *Server) Handle(m *httpapi.Mux) {
	m.Handle(api.CreateToken, s.CreateToken)
	m.Handle(api.ListTokens, s.ListTokens)
	m.Handle(api.RevokeToken, s.RevokeToken)
	m.Handle(api.RevokeTokens, s.RevokeTokens)
	m.Handle(api.StartSession, s.startSession)
	m.Handle(api.EndSession, s.endSession)
	m.Handle(api.ListDelegations, s.listDelegations)
	m.Handle(api.KeepDelegation, s.keepDelegation)
}

// Digest returns a secret's public ID and its hash. Secrets have 128 random bits, so a fast hash is
// sufficient.
func Digest(secret string) (id string, hash []byte) {
	sum := sha256.Sum256([]byte(secret))
	id, _ = SplitSecret(secret)
	return cmp.Or(id, hex.EncodeToString(sum[:8])), sum[:]
}

func object(id string) audit.Object { return audit.Object{Type: "token", ID: id} }

// insert stores t with a new secret, and returns it with that secret. channels holds surrogate keys, and s is zero
// unless t is a session.
func insert(
	ctx context.Context, tx *txn.Tx, t api.Token, channels []int64, ttl time.Duration, s Session,
) (api.Token, error) {
	t.Secret = api.TokenPrefix + rand.Text()
	var hash []byte
	t.ID, hash = Digest(t.Secret)
	args := insertArgs{
		Token: t, Community: tx.Community, Hash: hash, ChannelIDs: channels, TTL: ttl,
		SID: s.SID, SignInAge: s.SignInAge, Approved: s.Approved,
	}
	if err := sqlInsert(args).Scan(ctx, tx.Conn, &t); err != nil {
		return api.Token{}, fmt.Errorf("store credential: %w", err)
	}
	return t, nil
}

func distinct(values []string) []string { return slices.Compact(slices.Sorted(slices.Values(values))) }

// Usable returns the credential with the given ID, or ErrEnded.
func Usable(ctx context.Context, r txn.Reader, id string) (api.Token, error) {
	t, err := sqlByID(r.Community, id).One(ctx, r.Conn)
	if errors.Is(err, pgx.ErrNoRows) {
		return t, ErrEnded
	}
	return t, err
}

// recentSignIn is how long after a sign-in its session may do what cannot be undone.
const recentSignIn = 10 * time.Minute

var sqlIsRecentSignIn = stmt.Query3[tenant.ID, string, time.Duration, bool](`
SELECT NOT t.approved AND coalesce(` + SignedInAt + ` > now() - $3::interval, false)
FROM ingest.credentials t WHERE t.community_id = $1 AND t.id = $2 AND ` + IsUsable)

// IsRecentSignIn reports whether the session with the given ID comes directly from a sign-in in the last ten
// minutes, which an approved device's never does. It returns ErrEnded if the session has expired or was revoked.
func IsRecentSignIn(ctx context.Context, tx *txn.Tx, id string) (bool, error) {
	recent, err := sqlIsRecentSignIn(tx.Community, id, recentSignIn).One(ctx, tx.Conn)
	if errors.Is(err, pgx.ErrNoRows) {
		return false, ErrEnded
	}
	return recent, err
}

// Modify calls fn under the community lock, unless the caller's credential has ended.
func (s *Server) Modify(ctx context.Context, c httpapi.Caller, fn func(*txn.Tx) error) error {
	_, err := s.DB.Modify(httpapi.WithCaller(ctx, c), c.Community, c.PubKey, fn)
	return err
}

// checkManages returns errNotIssuer unless the actor may manage the credentials of issuer.
func checkManages(ctx context.Context, r txn.Reader, issuer nostr.PubKey) error {
	if issuer == r.Actor {
		return nil
	}
	role, err := r.ActiveRole(ctx, r.Actor)
	if err == nil && !role.Moderates() {
		return errNotIssuer
	}
	return err
}

// ListTokens implements api.ListTokens.
func (s *Server) ListTokens(ctx context.Context, c httpapi.Caller, in api.TokenQuery) (list api.TokenList, err error) {
	issuer := cmp.Or(in.Issuer, c.PubKey)
	err = s.DB.Precheck(ctx, c.Community, c.PubKey, func(r txn.Reader) error {
		if err := checkManages(ctx, r, issuer); err != nil {
			return err
		}
		refusal := stepup.Check(ctx, r.Conn, r.Community, c.Origin, stepup.None)
		if refusal != nil && !errors.Is(refusal, stepup.ErrRequired) {
			return refusal
		}
		list.RecentSignInRequired = refusal != nil
		list.Tokens, err = sqlList(r.Community, issuer).All(ctx, r.Conn)
		for i := range list.Tokens {
			t := &list.Tokens[i]
			t.Current = t.ID == c.Session
			if issuer != c.PubKey {
				t.Channels = nil // they may be hidden from the caller
			}
		}
		return err
	})
	return list, err
}

// sqlHoldsOwnKey is true unless the relay keeps key $2 in escrow for community $1.
var sqlHoldsOwnKey = stmt.Query2[tenant.ID, nostr.PubKey, bool](`
SELECT coalesce((SELECT escrowed_key IS NULL FROM ingest.people WHERE community_id = $1 AND pubkey = $2), true)`)

// VerifyToken returns what a secret permits and whether its issuer is admitted, and records its use.
func (s *Server) VerifyToken(
	ctx context.Context, req *ingestv1.VerifyTokenRequest,
) (*ingestv1.VerifyTokenResponse, error) {
	var t Verified
	var partner, person []byte
	var chatOnly bool
	err := s.DB.Precheck(ctx, tenant.ID(req.GetCommunity()), nostr.PubKey{}, func(r txn.Reader) (err error) {
		t, err = Verify(ctx, r, req.GetSecret(), req.GetConnecting())
		if err == nil && t.IsTurn() {
			person = t.Person[:]
			partner, err = sqlPartner(r.Community, t.ID).One(ctx, r.Conn)
		} else if err == nil && t.IsScoped() && t.HasScope(api.ScopeMessagesWrite) {
			chatOnly, err = sqlHoldsOwnKey(r.Community, t.Issuer).One(ctx, r.Conn)
		}
		return err
	})
	if errors.Is(err, ErrEnded) {
		return nil, ErrEnded
	}
	return &ingestv1.VerifyTokenResponse{
		Id: t.ID, Issuer: t.Issuer[:], Scopes: t.Scopes, Channels: t.Channels, Partner: partner, Origin: string(t.Origin),
		Person: person, ChatOnly: chatOnly, Admitted: t.Admitted, Owner: t.Owner,
	}, txn.RPCError(err, "verify the API token")
}

// Admission is as in ingestv1.VerifyTokenResponse.
type Admission struct {
	Admitted bool
	Owner    []byte
}

// Verified is a credential whose secret a client has presented.
type Verified struct {
	api.Token
	Admission
	// Origin is that of the writes that the credential makes.
	Origin origin.Origin
	// Person is as in api.Turn. It is zero unless the credential is a turn's.
	Person nostr.PubKey
}

// Verify returns the credential that has the secret, or ErrEnded. connecting is true if the client opens a socket.
func Verify(ctx context.Context, r txn.Reader, secret []byte, connecting bool) (Verified, error) {
	id, hash := Digest(string(secret))
	args := verifyArgs{Community: r.Community, ID: id, Hash: hash, Connecting: connecting}
	row, err := sqlVerify(args).One(ctx, r.Conn)
	if row.NeedsTouch {
		if _, err := sqlTouch(r.Community, id).Exec(ctx, r.Conn); err != nil && !postgres.IsReadOnly(err) {
			return Verified{}, fmt.Errorf("record use of credential: %w", err)
		}
	}
	t := row.Token
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return Verified{}, ErrEnded
	case err != nil:
		return Verified{}, fmt.Errorf("read credential: %w", err)
	case t.Kind == api.TurnCredential:
		turn, err := readTurn(ctx, r, id)
		t.Channels = turn.Channels
		from := TurnOrigin(turn.Origin, id, turn.Asker, t.Issuer)
		return Verified{Token: t, Admission: row.Admission, Origin: from, Person: turn.Person}, err
	}
	step := origin.Step{Means: origin.Means(t.Kind), Credential: id, Person: t.Issuer, Instance: row.IssuedBy}
	return Verified{Token: t, Admission: row.Admission, Origin: origin.New(step)}, nil
}

// Prune deletes up to limit tokens that expired before the given time and returns their number.
func (s *Server) Prune(ctx context.Context, before clock.Time, limit int) (int, error) {
	return s.DB.Prune(ctx, "prune API tokens", sqlPrune(before, limit))
}

// grantSecretForm captures the ID in a secret of a grant, and the first random part. In a refresh token, that
// part is the family, which identifies the token in a revocation that names no client.
var grantSecretForm = regexp.MustCompile(`^` + api.TokenPrefix + `([0-9a-f]{16})\.([A-Z2-7]+)`)

// GrantSecret returns an OAuth code or token. It contains the grant's ID, which must not change, or a thief could
// evade a revocation by refreshing.
func GrantSecret(id, random string) string {
	return api.TokenPrefix + id + "." + random
}

// SplitSecret returns the ID and the family in a secret from GrantSecret, or empty strings.
func SplitSecret(secret string) (id, family string) {
	parts := grantSecretForm.FindStringSubmatch(secret)
	if parts == nil {
		return "", ""
	}
	return parts[1], parts[2]
}
