// Package settings is the only writer of a community's settings, which [api.Settings] declares. The HTTP
// API, the operator, NIP-86 and kinds 9002 and 9033 all change them through [Apply].
package settings

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/quota"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/declared"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

var sqlRead = stmt.Query1[tenant.ID, api.Settings](`
SELECT to_jsonb(c) || jsonb_build_object('forbid_vanishing', ingest.forbids_vanishing(forbid_vanishing, access))
FROM ingest.communities c WHERE id = $1`)

// writeColumns sets the columns in both of its lists from the JSON object $2.
const writeColumns = `
UPDATE ingest.communities c SET (%[1]s) = (SELECT %[1]s FROM jsonb_populate_record(c, $2)) WHERE id = $1`

// ranks orders the roles that api.Settings names. Any other caller has rank 0.
var ranks = map[api.Caller]int{api.Moderator: 1, api.Owner: 2, api.Operator: 3}

// mayChange reports whether a caller with the given role may change a setting. Nobody may change a
// setting whose role is missing or unknown.
func mayChange(role api.Caller, field api.Setting) bool {
	required, known := ranks[field.Role]
	return known && ranks[role] >= required
}

// Read returns all of a community's settings, or txn.ErrNoCommunity.
func Read(ctx context.Context, r txn.Reader) (s api.Settings, err error) {
	switch err := sqlRead(r.Community).Scan(ctx, r.Conn, &s); {
	case errors.Is(err, pgx.ErrNoRows):
		return s, txn.ErrNoCommunity
	case err != nil:
		return s, fmt.Errorf("read settings: %w", err)
	}
	return s, nil
}

// Apply validates the fields that are set in change, and stores those that differ. role is the caller's:
// api.Moderator, api.Owner or api.Operator. A rejection is a *fault.Error, after which the transaction
// must roll back. Apply requires the community lock. The caller must audit the change; see [Object].
func Apply(ctx context.Context, tx *txn.Tx, role api.Caller, change api.Settings) error {
	columns, err := prepare(ctx, tx, role, &change)
	if err != nil || len(columns) == 0 {
		return err
	}
	if err := declared.Check(ctx, tx, columns...); err != nil {
		return err
	}
	if err := checkClosing(ctx, tx, &change); err != nil {
		return err
	}
	return store(ctx, tx, &change, columns)
}

// Declare is like Apply for the operator's declaration. It audits the fields that differ, and reports
// whether there are any.
func Declare(ctx context.Context, tx *txn.Tx, change api.Settings) (changed bool, err error) {
	columns, err := prepare(ctx, tx, api.Operator, &change)
	if err != nil || len(columns) == 0 {
		return false, err
	}
	tx.Audit(audit.CommunityUpdated, Object(change))
	return true, store(ctx, tx, &change, columns)
}

// prepare checks a change, and reduces it to the fields that differ. It returns their names.
func prepare(ctx context.Context, tx *txn.Tx, role api.Caller, change *api.Settings) ([]string, error) {
	if err := authorize(role, change); err != nil {
		return nil, err
	}
	if err := change.Validate(); err != nil {
		return nil, fault.Wrap(fault.Invalid, err.Error(), err)
	}
	current, err := Read(ctx, tx.Reader)
	if err != nil {
		return nil, err
	}
	if change.Quotas != nil {
		if change.Quotas, err = mergeQuotas(*current.Quotas, *change.Quotas); err != nil {
			return nil, err
		}
	}
	if change.Access != nil && *change.Access != *current.Access {
		current.ForbidVanishing = nil // its default changes, so a given value must be stored even if it seems the same
	}
	columns := keepDifferences(change, &current)
	return columns, checkLimits(role, change, &current)
}

func store(ctx context.Context, tx *txn.Tx, change *api.Settings, columns []string) error {
	if change.DefaultChannels != nil {
		if err := channel.PrepareDefaults(ctx, tx, *change.DefaultChannels); err != nil {
			return err
		}
	}
	values, err := json.Marshal(change)
	if err != nil {
		return fmt.Errorf("encode settings: %w", err)
	}
	sql := fmt.Sprintf(writeColumns, strings.Join(columns, ", ")) // the names come from struct tags
	sql = stmt.Named("services/ingest/internal/admin/settings/settings.go", sql)
	//nolint:forbidigo // the columns depend on the change
	if _, err := tx.Conn.Exec(ctx, sql, tx.Community, string(values)); err != nil {
		return fmt.Errorf("update settings: %w", err)
	}
	return applyEffects(ctx, tx, change)
}

func authorize(role api.Caller, change *api.Settings) error {
	for _, field := range change.Present() {
		switch {
		case mayChange(role, field):
		case field.Role == api.Operator:
			return needsOperator("only the relay's operator can change " + field.Name)
		default:
			return fault.New(fault.Restricted, "only an owner can change "+field.Name).WithCode(errcode.OwnerRequired)
		}
	}
	return nil
}

func needsOperator(message string) error {
	return fault.New(fault.Restricted, message).WithCode(errcode.OperatorRequired)
}

func mergeQuotas(current, change api.Quotas) (*api.Quotas, error) {
	merged := maps.Clone(current)
	for name, value := range change {
		if err := quota.Check(name, value); err != nil {
			return nil, fault.Wrap(fault.Invalid, err.Error(), err)
		}
		merged[name] = value
		if value == quota.Default {
			delete(merged, name)
		}
	}
	return &merged, nil
}

// keepDifferences clears the fields of change that equal their current values, and names the others.
func keepDifferences(change, current *api.Settings) (names []string) {
	currentFields := current.All()
	for i, field := range change.All() {
		if field.Value.IsNil() || reflect.DeepEqual(field.Value.Interface(), currentFields[i].Value.Interface()) {
			field.Value.SetZero()
			continue
		}
		names = append(names, field.Name)
	}
	return names
}

// checkLimits holds an owner to the operator's limits, and the operator to limits that an owner can meet.
func checkLimits(role api.Caller, change, current *api.Settings) error {
	shortest := *cmp.Or(change.MinRetentionDays, current.MinRetentionDays)
	longest := *cmp.Or(change.MaxRetentionDays, current.MaxRetentionDays)
	days := change.RetentionDays
	mayOpen := slices.ContainsFunc(*current.AllowedAccess, func(a api.Access) bool { return a != api.AccessClosed })
	switch {
	case role == api.Operator && longest > 0 && shortest > longest:
		return fault.New(fault.Invalid,
			fmt.Sprintf("min_retention_days (%d) must not exceed max_retention_days (%d)", shortest, longest))
	case change.AuthTimeIssuers != nil && len(*change.AuthTimeIssuers) > 0:
		return fault.New(fault.Invalid, "auth_time_issuers can only be emptied; the relay adds the issuers")
	case role == api.Operator:
	case change.LegalHold != nil && !*change.LegalHold:
		return needsOperator("only the relay's operator can end a legal hold")
	case change.Access != nil && !slices.Contains(*current.AllowedAccess, *change.Access):
		return needsOperator(fmt.Sprintf("only the relay's operator can make this community %s", *change.Access))
	case change.Downloads != nil && *change.Downloads == "public" && !mayOpen:
		return needsOperator("only the relay's operator can make this community's files public")
	case days != nil && *days > 0 && *days < shortest:
		return needsOperator(fmt.Sprintf("the relay's operator requires a retention period of at least %d days", shortest))
	case days != nil && longest > 0 && (*days == 0 || *days > longest):
		return needsOperator(fmt.Sprintf("the relay's operator allows a retention period of at most %d days", longest))
	}
	return nil
}

// Object describes a change for the audit log. It omits the free text of the community's profile.
func Object(change api.Settings) audit.Object {
	object := audit.Community()
	for _, field := range change.Present() {
		switch {
		case slices.Contains([]string{"name", "description", "icon"}, field.Name):
			object = object.With("setting", "profile")
		case field.Name == "quotas":
			for name, value := range *change.Quotas {
				object = object.With("quota."+name, strconv.FormatInt(value, 10))
			}
		default:
			object = object.With(field.Name, fmt.Sprint(field.Value.Elem()))
		}
	}
	return object
}
