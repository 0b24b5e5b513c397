package account

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/credential"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// movePage is the number of accounts that move under one hold of the community lock.
const movePage = 25

// correctionPeriod is how long after a move another one counts as its correction. Nobody changes providers so often.
const correctionPeriod = `interval '30 days'`

const selectMovable = `SELECT ` + personColumns + `, coalesce(p.former_issuer, '') AS former_issuer,
    coalesce(p.former_subject, '') AS former_subject, p.moved_at, p.earlier_moved_at,
    (p.moved_at > now() - ` + correctionPeriod + `) IS TRUE AS moved_recently,
    (p.former_issuer = (SELECT issuer FROM ingest.identity_providers WHERE community_id = $1)) IS TRUE AS left_provider
FROM ingest.people p WHERE p.community_id = $1 AND `

// movable is an account with its last move. MovedAt is nil if there was none, or if that was a move back.
type movable struct {
	personRow
	FormerIssuer, FormerSubject string
	MovedAt, EarlierMovedAt     *time.Time
	// LeftProvider is true if FormerIssuer is still the community's provider.
	MovedRecently, LeftProvider bool
}

// mistake returns the time of the earlier move that a move to the given identity undoes or corrects, or nil. From then
// on, the wrong person may have had the account.
func (m *movable) mistake(issuer, subject string) *time.Time {
	returns := issuer == m.FormerIssuer
	switch {
	case returns && subject == m.FormerSubject:
		return m.MovedAt
	case returns && m.LeftProvider && m.EarlierMovedAt != nil: // a detour, which gives the account to another subject
		return m.EarlierMovedAt
	case m.MovedRecently:
		return m.MovedAt
	}
	return nil
}

var sqlAllMovable = stmt.Query1[tenant.ID, *movable](
	selectMovable+`public.whole_community(p.community_id) AND num_nulls(p.issuer) = 0`, stmt.ScansCommunity("people"))

var sqlMovable = stmt.Query3[tenant.ID, string, string, *movable](selectMovable + `p.issuer = $2 AND p.subject = $3`)

type moveArgs struct {
	Community           tenant.ID
	ID, Issuer, Subject string
	SealedKey           []byte
	KeepsUser           bool
	// IsBack and KeepsFormer are never both true.
	IsBack, KeepsFormer bool
}

// sqlMove forgets the account's client, so an owner who then connects the new issuer needs the operator's approval.
var sqlMove = stmt.Exec[moveArgs](`
UPDATE ingest.people SET issuer = @issuer, subject = @subject, escrowed_key = @sealed_key, client_id = NULL,
    former_issuer = CASE WHEN @keeps_former THEN former_issuer ELSE issuer END,
    former_subject = CASE WHEN @keeps_former THEN former_subject ELSE subject END,
    moved_at = CASE WHEN @keeps_former THEN moved_at WHEN NOT @is_back THEN now() END,
    earlier_moved_at = CASE WHEN @keeps_former THEN earlier_moved_at WHEN NOT @is_back THEN moved_at END,
    external_id = CASE WHEN @keeps_user THEN external_id END, updated_at = now(), ` + endSession + `
WHERE community_id = @community AND id = @id`)

var sqlHasLeft = stmt.Query3[tenant.ID, string, string, bool](`
SELECT EXISTS (SELECT FROM ingest.people WHERE community_id = $1 AND former_issuer = $2 AND former_subject = $3)`,
	stmt.Uses("people_former_subject"))

// ErrMoved refuses the identity that an account has left. A new account would get a stranger's key, which has
// none of the person's channels, and none of their bans.
var ErrMoved = fault.New(fault.Restricted,
	"your account is being moved to another provider; try again later, or ask the relay's operator")

// checkNotMoved returns ErrMoved if an account's last move was from the given identity.
func checkNotMoved(ctx context.Context, r txn.Reader, issuer, subject string) error {
	switch left, err := sqlHasLeft(r.Community, issuer, subject).One(ctx, r.Conn); {
	case err != nil:
		return fmt.Errorf("find moved account: %w", err)
	case left:
		return ErrMoved
	}
	return nil
}

// Move implements api.MoveAccounts for a valid request. Only the operator may ask for it, because it gives keys in
// escrow to whoever controls the new issuer (ADR 89).
func (s *Store) Move(
	ctx context.Context, community tenant.ID, operator nostr.PubKey, in api.AccountMove,
) (out api.MovedAccounts, err error) {
	var all []*movable
	err = s.db.Precheck(ctx, community, operator, func(r txn.Reader) error {
		provider, err := readProvider(ctx, r)
		if err != nil && !errors.Is(err, ErrNoProvider) {
			return err
		}
		if provider.Issuer == in.To {
			out.ClientID = provider.ClientID
		}
		all, err = sqlAllMovable(community).All(ctx, r.Conn)
		return err
	})
	if err != nil {
		return out, fmt.Errorf("read accounts: %w", err)
	}
	if err := checkIssuerInUse(all, in.From); err != nil {
		return out, err
	}
	if out.Accounts = s.planMove(all, in); in.DryRun {
		return out, nil
	}
	for page := range slices.Chunk(out.Accounts, movePage) {
		var results []api.MovedAccount
		_, err := s.db.Modify(ctx, community, operator, func(tx *txn.Tx) error {
			results = slices.Clone(page) // the transaction can be repeated
			for i := range results {
				if err := s.moveAccount(ctx, tx, in, &results[i]); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return out, err
		}
		copy(page, results)
	}
	return out, nil
}

// checkIssuerInUse catches a misspelled issuer. It accepts one that all accounts have left, so that a move can be
// repeated.
func checkIssuerInUse(all []*movable, issuer string) error {
	var others []string
	for _, m := range all {
		if m.Issuer == issuer || m.FormerIssuer == issuer {
			return nil
		}
		if !slices.Contains(others, m.Issuer) {
			others = append(others, m.Issuer)
		}
	}
	return fault.New(fault.NotFound,
		fmt.Sprintf("no account has the issuer %s; the issuers in use are %q", issuer, others))
}

// planMove returns the entries of api.MovedAccounts. Since the two issuers differ, no pair depends on another:
// a file can swap two subjects, or shift all of them by one.
func (s *Store) planMove(all []*movable, in api.AccountMove) []api.MovedAccount {
	sources := map[string]*movable{}
	targets := map[string]*movable{}
	pairs := slices.Clone(in.Pairs)
	for _, m := range all {
		switch m.Issuer {
		case in.From:
			sources[m.Subject] = m
			if in.SameSubjects {
				pairs = append(pairs, api.SubjectPair{From: m.Subject, To: m.Subject})
			}
		case in.To:
			targets[m.Subject] = m
		}
	}
	distinct := map[api.SubjectPair]bool{}
	timesFrom := map[string]int{}
	timesTo := map[string]int{}
	for _, pair := range pairs {
		if !distinct[pair] {
			distinct[pair] = true
			timesFrom[pair.From]++
			timesTo[pair.To]++
		}
	}
	plan := []api.MovedAccount{}
	for pair := range distinct {
		entry := api.MovedAccount{From: pair.From, To: pair.To, Status: api.AccountAmbiguous}
		if timesFrom[pair.From] == 1 && timesTo[pair.To] == 1 {
			entry.Status = s.judgeMove(in, pair, sources[pair.From], targets[pair.To])
		}
		plan = append(plan, entry)
	}
	for subject := range sources {
		if timesFrom[subject] == 0 {
			plan = append(plan, api.MovedAccount{From: subject, Status: api.AccountUnlisted})
		}
	}
	for i, entry := range plan {
		if source := sources[entry.From]; source != nil {
			plan[i].PubKey = source.PubKey
			plan[i].Email = source.VerifiedEmail
		}
	}
	slices.SortFunc(plan, func(a, b api.MovedAccount) int {
		return cmp.Or(strings.Compare(a.From, b.From), strings.Compare(a.To, b.To))
	})
	return plan
}

// judgeMove returns the status of an unambiguous pair. source and target are the accounts of its two subjects, or nil.
func (s *Store) judgeMove(in api.AccountMove, pair api.SubjectPair, source, target *movable) string {
	switch {
	case source == nil && target != nil && target.FormerIssuer == in.From && target.FormerSubject == pair.From:
		return api.AccountAlreadyMoved
	case source == nil:
		return api.AccountUnknown
	case target != nil:
		return api.AccountTaken
	}
	if p := source.person(); p.Escrowed {
		if _, err := s.keyring.Open(p.sealedKey, p.label(purposeKey)...); err != nil {
			return api.AccountUnreadable
		}
	}
	switch {
	case source.mistake(in.To, pair.To) == nil:
		return api.AccountMoved
	case source.FormerIssuer == in.To && source.FormerSubject == pair.To:
		return api.AccountMovedBack
	}
	return api.AccountCorrected
}

func isMoved(status string) bool {
	return status == api.AccountMoved || status == api.AccountMovedBack || status == api.AccountCorrected
}

// findMovable returns nil if the subject has no account.
func findMovable(ctx context.Context, r txn.Reader, issuer, subject string) (*movable, error) {
	found, err := sqlMovable(r.Community, issuer, subject).All(ctx, r.Conn)
	if err != nil || len(found) == 0 {
		return nil, err
	}
	return found[0], nil
}

// moveAccount carries out an entry of the plan. It judges the entry again, because someone may have signed in.
func (s *Store) moveAccount(ctx context.Context, tx *txn.Tx, in api.AccountMove, entry *api.MovedAccount) error {
	if !isMoved(entry.Status) {
		return nil
	}
	source, sourceErr := findMovable(ctx, tx.Reader, in.From, entry.From)
	target, targetErr := findMovable(ctx, tx.Reader, in.To, entry.To)
	if err := cmp.Or(sourceErr, targetErr); err != nil {
		return fmt.Errorf("read account: %w", err)
	}
	pair := api.SubjectPair{From: entry.From, To: entry.To}
	if entry.Status = s.judgeMove(in, pair, source, target); !isMoved(entry.Status) {
		return nil
	}
	provider, err := readProvider(ctx, tx.Reader)
	if err != nil && !errors.Is(err, ErrNoProvider) {
		return err
	}
	p := source.person()
	args := moveArgs{
		Community: tx.Community, ID: p.ID, Issuer: in.To, Subject: entry.To,
		IsBack: entry.Status == api.AccountMovedBack, KeepsUser: in.SameSubjects,
		// After a second move, such as a correction, checkNotMoved must still refuse the identity that can sign in.
		KeepsFormer: source.FormerIssuer == provider.Issuer && in.To != provider.Issuer && provider.Issuer != "",
	}
	if err := s.storeMove(ctx, tx, p, args); err != nil {
		return err
	}
	// The log can never be erased, and a subject can be an address.
	tx.Audit(audit.PersonMoved, p.object().With("from", in.From).With("to", in.To))
	if p.PubKey.IsZero() {
		return nil
	}
	if since := source.mistake(in.To, entry.To); since != nil {
		if err := credential.RevokeSince(ctx, tx, p.PubKey, *since); err != nil {
			return err
		}
	}
	if err := credential.SignOutEverywhere(ctx, tx, p.PubKey); err != nil {
		return err
	}
	return suspend(ctx, tx, p, Moved)
}

// storeMove binds p and its key in escrow to the identity in args.
func (s *Store) storeMove(ctx context.Context, tx *txn.Tx, p Person, args moveArgs) error {
	if p.Escrowed {
		secret, err := s.keyring.Open(p.sealedKey, p.label(purposeKey)...)
		if err != nil {
			return err
		}
		p.Issuer = args.Issuer
		p.Subject = args.Subject
		if args.SealedKey, err = s.keyring.Seal(secret, p.label(purposeKey)...); err != nil {
			return err
		}
	}
	if !args.KeepsUser { // another provider can use this external ID for someone else
		if err := tx.Run(ctx, "unmatch SCIM user", sqlUnmatch(tx.Community, p.ID)); err != nil {
			return err
		}
	}
	return tx.Run(ctx, "move account", sqlMove(args))
}
