package credential

import (
	"context"
	"fmt"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// maxCheckedSessions limits a CheckSessions request.
const maxCheckedSessions = 4096

type evictArgs struct {
	Community tenant.ID
	Issuer    nostr.PubKey
	Parent    string
	Keep      int
}

// sqlEvictSessions ends all but the @keep sessions that were used last. Refusing a new session instead would let a
// thief lock the person out. The devices that @parent has approved go first, or a stolen session could approve
// devices until it had evicted all others.
var sqlEvictSessions = stmt.Exec[evictArgs](`
UPDATE ingest.credentials SET expires_at = public.confirmed_now(), signed_in = false
WHERE community_id = @community AND issuer = @issuer AND array_position(ARRAY(
    SELECT id FROM ingest.credentials
    WHERE community_id = @community AND issuer = @issuer AND signed_in AND expires_at > now()
    ORDER BY parent IS NOT DISTINCT FROM @parent, coalesce(last_used_at, created_at) DESC OFFSET @keep), id) > 0`,
	stmt.Uses("credentials_issuer"))

// sqlEndSession also clears signed_in, or a clock that is set back would revive the session.
var sqlEndSession = stmt.Exec2[tenant.ID, string](`
UPDATE ingest.credentials SET expires_at = public.confirmed_now(), signed_in = false
WHERE community_id = $1 AND id = $2`)

var sqlEndedSessions = stmt.Query2[tenant.ID, []string, []string](`
SELECT ARRAY(SELECT asked.id FROM unnest($2::text[]) AS asked (id) WHERE NOT EXISTS (
    SELECT FROM ingest.credentials_by_id($1, asked.id) AS t WHERE t.signed_in AND t.expires_at > now()))`)

var (
	errNeedsKey = fault.New(fault.Restricted, "a session cannot start another; sign the request (NIP-98)")
	// ErrNeedsSession rejects a request that has only a signature.
	ErrNeedsSession = fault.New(fault.Restricted, "this operation requires a session; sign in first")
)

// Session describes a session to start.
type Session struct {
	Issuer nostr.PubKey
	// Name identifies the device.
	Name string
	// Parent is the ID of the session that approved this one. SID is the provider's ID for the sign-in. Both
	// can be empty.
	Parent, SID string
	// SignInAge is how long ago the person signed in, or nil if that is unknown. It is ignored if there is a Parent.
	SignInAge *time.Duration
	// Approved is true for a device that a session or a signature has approved.
	Approved bool
}

// StartSession returns a new session with its secret. It requires the community lock.
func StartSession(ctx context.Context, tx *txn.Tx, s Session) (api.Token, error) {
	evict := evictArgs{Community: tx.Community, Issuer: s.Issuer, Parent: s.Parent, Keep: MaxPerIssuer - 1}
	if err := tx.Run(ctx, "evict sessions", sqlEvictSessions(evict)); err != nil {
		return api.Token{}, err
	}
	ages, err := sqlMaxAges(tx.Community).One(ctx, tx.Conn)
	if err != nil {
		return api.Token{}, fmt.Errorf("read session_days: %w", err)
	}
	t := api.Token{Kind: api.SessionCredential, Name: s.Name, Issuer: s.Issuer, Parent: s.Parent}
	t.Scopes = []string{api.ScopeAccount}
	t, err = insert(ctx, tx, t, []int64{}, time.Duration(ages.SessionDays)*day, s)
	if err != nil {
		return t, err
	}
	tx.Audit(audit.TokenCreated, object(t.ID).Until(t.ExpiresAt).With("scopes", api.ScopeAccount))
	return t, tx.Run(ctx, "delete unusable tokens", sqlDeleteUnusable(tx.Community, s.Issuer))
}

func (s *Server) startSession(ctx context.Context, c httpapi.Caller, in api.SessionRequest) (t api.Token, err error) {
	if c.Grant != nil {
		return t, errNeedsKey
	}
	err = s.Modify(ctx, c, func(tx *txn.Tx) (err error) {
		t, err = StartSession(ctx, tx, Session{Issuer: c.PubKey, Name: in.Name, SignInAge: new(time.Duration(0))})
		return err
	})
	return t, err
}

func (s *Server) endSession(ctx context.Context, c httpapi.Caller, _ api.Empty) (api.Empty, error) {
	if c.Session == "" {
		return api.Empty{}, ErrNeedsSession
	}
	return api.Empty{}, s.Modify(ctx, c, func(tx *txn.Tx) error {
		tx.Audit(audit.TokenRevoked, object(c.Session).With("reason", "signed_out"))
		tx.RecheckSessions(c.PubKey)
		return tx.Run(ctx, "end session", sqlEndSession(tx.Community, c.Session))
	})
}

// CheckSessions reports which of the given sessions have ended.
func (s *Server) CheckSessions(
	ctx context.Context, req *ingestv1.CheckSessionsRequest,
) (*ingestv1.CheckSessionsResponse, error) {
	if len(req.GetIds()) > maxCheckedSessions {
		return nil, fault.New(fault.Invalid, fmt.Sprintf("too many sessions (maximum %d)", maxCheckedSessions)).
			WithCode(errcode.QuotaReached)
	}
	resp := &ingestv1.CheckSessionsResponse{}
	err := s.DB.Precheck(ctx, tenant.ID(req.GetCommunity()), nostr.PubKey{}, func(r txn.Reader) error {
		return sqlEndedSessions(r.Community, req.GetIds()).Scan(ctx, r.Conn, &resp.Ended)
	})
	return resp, txn.RPCError(err, "check the sessions")
}
