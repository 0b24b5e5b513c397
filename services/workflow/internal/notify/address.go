package notify

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/binary"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"
	"uuid"

	"github.com/jackc/pgx/v5"
	"github.com/riverqueue/river"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/workflow/internal/mailer"
)

// Limits on a community's verification emails per day. Anyone can make keys in an open community, so
// all of its non-members share one small allowance.
const (
	maxCodesPerUser    = 5
	maxCodesPerMailbox = 3
	maxMemberCodes     = 1000
	maxNonMemberCodes  = 20
)

const maxAddressSize = 254 // RFC 5321

// isUsable is true if a code is less than an hour old and has been tried fewer than five times.
const isUsable = `created_at > now() - interval '1 hour' AND attempts < 5`

const wherePending = `community_id = @community AND pubkey = @pubkey AND ` + isUsable

var sqlIsVerified = stmt.Query3[tenant.ID, nostr.PubKey, string, bool](`
SELECT EXISTS (SELECT FROM workflow.email_addresses WHERE community_id = $1 AND pubkey = $2 AND address = $3)
    OR EXISTS (SELECT FROM workflow.provider_addresses WHERE community_id = $1 AND pubkey = $2 AND address = $3)`)

type isForbiddenArgs struct {
	Community tenant.ID
	PubKey    nostr.PubKey
	Address   string
}

var sqlIsForbidden = stmt.Query[isForbiddenArgs, bool](`
SELECT ` + onlyProviderAddresses + ` AND @address <> ` + providerAddress)

type saveAddressArgs struct {
	Community tenant.ID
	PubKey    nostr.PubKey
	Address   string
	Token     string
	MadeBy    string
}

// A new address gets a new token, so that the old one's reader cannot unsubscribe it.
var sqlSaveAddress = stmt.Exec[saveAddressArgs](`
INSERT INTO workflow.email_addresses AS a (community_id, pubkey, address, token, made_by)
VALUES (@community, @pubkey, @address, @token, nullif(@made_by, ''))
ON CONFLICT (community_id, pubkey) DO UPDATE SET address = @address, subscribed = true, made_by = excluded.made_by,
    token = CASE WHEN a.address = @address THEN a.token ELSE @token END,
    verified_at = CASE WHEN a.address = @address THEN a.verified_at ELSE now() END`)

var sqlDeleteAddress = stmt.Exec2[tenant.ID, nostr.PubKey](`
DELETE FROM workflow.email_addresses WHERE community_id = $1 AND pubkey = $2`)

var sqlWithdrawCodes = stmt.Exec2[tenant.ID, nostr.PubKey](`
UPDATE workflow.email_codes SET pubkey = NULL, address = NULL, code = NULL WHERE community_id = $1 AND pubkey = $2`,
	stmt.ScansCommunity("email_codes"))

// sqlLockCodes keeps the counts in sqlCreateCode exact.
var sqlLockCodes = stmt.Exec1[tenant.ID](`
SELECT pg_advisory_xact_lock(hashtext('workflow.email_codes'), hashint8($1))`)

type createCodeArgs struct {
	Community          tenant.ID
	PubKey             nostr.PubKey
	ID                 uuid.UUID
	Address            string
	NewCode            string
	Requester          []byte
	Box                []byte
	MaxCodesPerUser    int
	MaxCodesPerMailbox int
	MaxMemberCodes     int
	MaxNonMemberCodes  int
}

var sqlCreateCode = stmt.Exec[createCodeArgs](`
WITH caller AS (SELECT coalesce(workflow.community_role(@community, @pubkey), '') <> '' AS is_member)
INSERT INTO workflow.email_codes (community_id, pubkey, id, address, code, requester, mailbox, is_member)
SELECT @community, @pubkey, @id, @address, @new_code, @requester, @box, caller.is_member FROM caller
WHERE (
    SELECT count(*) FILTER (WHERE c.requester = @requester) < @max_codes_per_user
        AND count(*) FILTER (WHERE c.mailbox = @box) < @max_codes_per_mailbox
        AND count(*) < CASE WHEN caller.is_member THEN @max_member_codes::integer
        ELSE @max_non_member_codes::integer END
    FROM workflow.email_codes c
    WHERE c.community_id = @community AND c.is_member = caller.is_member AND c.created_at > now() - interval '1 day')`,
	stmt.ScansCommunity("email_codes"))

type tryCodeArgs struct {
	Community tenant.ID
	PubKey    nostr.PubKey
}

type tryCodeRow struct {
	Address string
	Code    string
}

var sqlTryCode = stmt.Query[tryCodeArgs, tryCodeRow](`
UPDATE workflow.email_codes SET attempts = attempts + 1 WHERE `+wherePending+` RETURNING address, code`,
	stmt.ScansCommunity("email_codes"))

type codeToSendRow struct {
	Address     string
	Code        string
	BaseURL     string
	Preferences api.Preferences
}

var sqlCodeToSend = stmt.Query2[tenant.ID, uuid.UUID, codeToSendRow](`
SELECT c.address, c.code, workflow.current_url($1, s.base_url) AS base_url, s.preferences
FROM (SELECT * FROM workflow.email_codes WHERE community_id = $1 AND id = $2 AND ` + isUsable + `) AS c
CROSS JOIN workflow.subscribers_by_pubkey($1, c.pubkey) AS s`)

var sqlUnsubscribe = stmt.Query2[tenant.ID, string, bool](`
WITH a AS (
    UPDATE workflow.email_addresses SET subscribed = false WHERE community_id = $1 AND token = $2 RETURNING pubkey),
items AS (DELETE FROM workflow.digest_items WHERE community_id = $1 AND pubkey = (SELECT pubkey FROM a LIMIT 1))
SELECT EXISTS (SELECT FROM a)`, stmt.Uses("digest_items_pkey", "email_addresses_token"))

var (
	// validAddress excludes quoting, and the characters with which a local part can name another host.
	validAddress = regexp.MustCompile(`^[a-z0-9_'+=-]+(\.[a-z0-9_'+=-]+)*@[a-z0-9-]+(\.[a-z0-9-]+)+$`)
	validToken   = regexp.MustCompile(`^[A-Z2-7]{26,64}$`)
)

// SetAddress subscribes an address that the caller or their sign-in provider has verified. For any
// other, it sends a code, or returns a fault.Restricted error at a limit or for an agent. The caller
// chooses none of the email's text.
func (s *Service) SetAddress(ctx context.Context, caller httpapi.Caller, req api.EmailRequest) error {
	address := strings.ToLower(strings.TrimSpace(req.Address))
	switch {
	case !caller.Owner.IsZero():
		return errAgent
	case s.mailer == nil:
		return fault.New(fault.Restricted, "this relay does not send email; ask its operator to set --workflow.smtp-url").
			WithCode(errcode.EmailDisabled)
	case len(address) > maxAddressSize || !validAddress.MatchString(address):
		return fault.New(fault.Invalid, "the address must have the form name@example.com, in ASCII").
			WithCode(errcode.EmailInvalid)
	}
	if err := s.checkAllowed(ctx, caller, address); err != nil {
		return err
	}
	return s.change(ctx, caller, func(tx pgx.Tx) error {
		var verified bool
		err := sqlIsVerified(caller.Community, caller.PubKey, address).Scan(ctx, tx, &verified)
		if err != nil {
			return err
		}
		if verified {
			return saveAddress(ctx, tx, caller, address)
		}
		return s.createCode(ctx, tx, caller, address)
	})
}

// checkAllowed returns a fault.Restricted error if the community's policy excludes an address.
func (s *Service) checkAllowed(ctx context.Context, caller httpapi.Caller, address string) error {
	var forbidden bool
	args := isForbiddenArgs{Community: caller.Community, PubKey: caller.PubKey, Address: address}
	err := sqlIsForbidden(args).Scan(ctx, s.db, &forbidden)
	if err == nil && forbidden {
		return fault.New(fault.Restricted, "this community sends email only to the address of your company account").
			WithCode(errcode.EmailManaged)
	}
	return err
}

func saveAddress(ctx context.Context, tx pgx.Tx, caller httpapi.Caller, address string) error {
	b := &pgx.Batch{}
	sqlWithdrawCodes(caller.Community, caller.PubKey).Queue(b)
	sqlSaveAddress(saveAddressArgs{
		Community: caller.Community, PubKey: caller.PubKey, Address: address, Token: rand.Text(),
		MadeBy: caller.Session,
	}).Queue(b)
	return tx.SendBatch(ctx, b).Close()
}

func (s *Service) createCode(ctx context.Context, tx pgx.Tx, caller httpapi.Caller, address string) error {
	job := codeArgs{caller.Community, uuid.New()}
	b := &pgx.Batch{}
	sqlLockCodes(job.Community).Queue(b)
	sqlWithdrawCodes(job.Community, caller.PubKey).Queue(b)
	if err := tx.SendBatch(ctx, b).Close(); err != nil {
		return err
	}
	requester := sha256.Sum256(caller.PubKey[:])
	box := sha256.Sum256([]byte(canonicalMailbox(address)))
	args := createCodeArgs{
		Community: job.Community, PubKey: caller.PubKey, ID: job.ID, Address: address, NewCode: newCode(),
		Requester: requester[:], Box: box[:], MaxCodesPerUser: maxCodesPerUser,
		MaxCodesPerMailbox: maxCodesPerMailbox, MaxMemberCodes: maxMemberCodes,
		MaxNonMemberCodes: maxNonMemberCodes,
	}
	tag, err := sqlCreateCode(args).Exec(ctx, tx)
	if err != nil {
		return err
	}
	if tag.RowsAffected() == 0 {
		return fault.New(fault.Restricted, "too many verification emails; try again tomorrow").WithCode(errcode.EmailLimit)
	}
	_, err = s.jobs.InsertTx(ctx, tx, job, &river.InsertOpts{Queue: Queue, Priority: directPriority})
	return err
}

// canonicalMailbox maps the usual aliases of an address to one value, so that they share a limit.
func canonicalMailbox(address string) string {
	local, domain, _ := strings.Cut(address, "@")
	local, _, _ = strings.Cut(local, "+")
	return strings.ReplaceAll(local, ".", "") + "@" + domain
}

func newCode() string {
	var random [8]byte
	rand.Read(random[:])
	return fmt.Sprintf("%08d", binary.BigEndian.Uint64(random[:])%100_000_000)
}

// VerifyAddress makes the pending address the caller's own, or returns a fault.Invalid error. The
// caller also gets the imported messages of authors who had that address.
func (s *Service) VerifyAddress(ctx context.Context, caller httpapi.Caller, req api.EmailVerification) error {
	// The attempt must count even if the code is wrong, so it is not part of the transaction.
	args := tryCodeArgs{Community: caller.Community, PubKey: caller.PubKey}
	row, err := sqlTryCode(args).One(ctx, s.db)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return fault.New(fault.Invalid, "the code has expired or was tried too often; ask for a new one").
			WithCode(errcode.CodeExpired)
	case err != nil:
		return err
	case subtle.ConstantTimeCompare([]byte(row.Code), []byte(strings.TrimSpace(req.Code))) != 1:
		return fault.New(fault.Invalid, "the code is wrong").WithCode(errcode.CodeWrong)
	}
	if err := s.checkAllowed(ctx, caller, row.Address); err != nil {
		return err
	}
	// This comes first, so that the code can be used again if it fails.
	claim := &ingestv1.ClaimByEmailRequest{
		Community: int64(caller.Community), Pubkey: caller.PubKey[:],
		Email: row.Address,
	}
	if _, err := s.ingest.ClaimByEmail(ctx, claim); err != nil {
		return fmt.Errorf("claim imported history: %w", err)
	}
	return s.change(ctx, caller, func(tx pgx.Tx) error { return saveAddress(ctx, tx, caller, row.Address) })
}

// RemoveAddress deletes the caller's verified and pending addresses, if they have any.
func (s *Service) RemoveAddress(ctx context.Context, caller httpapi.Caller) error {
	b := &pgx.Batch{}
	sqlWithdrawCodes(caller.Community, caller.PubKey).Queue(b)
	sqlDeleteAddress(caller.Community, caller.PubKey).Queue(b)
	return s.db.SendBatch(ctx, b).Close()
}

// Unsubscribe stops the digests whose links have the token, or returns a fault.NotFound error.
func (s *Service) Unsubscribe(ctx context.Context, caller httpapi.Caller, token string) (err error) {
	var found bool
	if validToken.MatchString(token) {
		err = sqlUnsubscribe(caller.Community, token).Scan(ctx, s.db, &found)
	}
	if err == nil && !found {
		return fault.New(fault.NotFound, "this link is no longer valid")
	}
	return err
}

// codeArgs is the job that sends a verification email.
type codeArgs struct {
	Community tenant.ID `json:"community"`
	ID        uuid.UUID `json:"id"`
}

func (codeArgs) Kind() string { return "email_code" }

const codeText = `Your code is %s. It expires in an hour.

Someone asked %s to send its notifications to this address. If that was you, enter the code in the
app. Do not share it.

If it was not you, ignore this email. No notifications are sent without the code.
`

func (s *Service) sendCode(ctx context.Context, job codeArgs) (time.Duration, error) {
	var row codeToSendRow
	err := s.withDB(ctx, job.Community, func() error {
		return sqlCodeToSend(job.Community, job.ID).Scan(ctx, s.db, &row)
	})
	if err != nil {
		return 0, err
	}
	if s.mailer == nil { // another replica may have the setting
		return mailRetryDelay, nil
	}
	slot, refusal := s.sends.TryAcquire(limit.QuotaOwner{Via: viaSMTP}, 1)
	if refusal != nil {
		return 0, errBusy
	}
	defer slot.Release()
	lang := language(row.Preferences.Language)
	host := hostOf(row.BaseURL)
	msg := mailer.Message{
		ID: "code." + job.ID.String(), To: row.Address, Subject: lang.sprintf("Verify your address for %s", host),
		Body: lang.sprintf(codeText, row.Code, host),
	}
	if !s.mail(ctx, msg) {
		return mailRetryDelay, nil
	}
	return 0, nil
}
