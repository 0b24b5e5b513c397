// Package stmttest checks declared statements against Postgres without running them: their Go types,
// their privileges and their plans.
package stmttest

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

// utility matches the statements that have neither parameters nor a plan.
var utility = regexp.MustCompile(`^\s*(BEGIN|COMMIT|ROLLBACK|SAVEPOINT|RELEASE|SET|LOCK|ANALYZE|VACUUM)\b`)

// CheckTypes prepares a statement, and reports the parameters and columns that do not match its Go
// types. It cannot tell whether a column may be NULL.
func CheckTypes(ctx context.Context, conn *pgx.Conn, d *stmt.Declaration) error {
	if d.Err != nil || utility.MatchString(d.SQL) {
		return d.Err
	}
	described, err := conn.PgConn().Prepare(ctx, "", d.SQL, nil)
	if err != nil {
		return err
	}
	types := conn.TypeMap()
	return errors.Join(checkParams(types, d, described.ParamOIDs), checkColumns(types, d, described.Fields))
}

func checkParams(types *pgtype.Map, d *stmt.Declaration, oids []uint32) (err error) {
	if len(oids) != len(d.Params) {
		return fmt.Errorf("the statement has %d parameters, but declares %d", len(oids), len(d.Params))
	}
	for i, param := range d.Params {
		if !encodes(types, oids[i], param) {
			err = errors.Join(err, fmt.Errorf("cannot pass %s as $%d of type %s", param, i+1, typeName(types, oids[i])))
		}
	}
	return err
}

func encodes(types *pgtype.Map, oid uint32, param reflect.Type) bool {
	// pgx sends a string as the text of any type, which is a mistake for these.
	notText := []uint32{pgtype.ByteaOID, pgtype.BoolOID, pgtype.Int4OID, pgtype.Int8OID, pgtype.TimestamptzOID}
	if param.Kind() == reflect.String {
		return !slices.Contains(notText, oid)
	}
	if oid == pgtype.JSONOID || oid == pgtype.JSONBOID {
		return true
	}
	value := nonNil(param).Interface()
	_, binaryErr := types.Encode(oid, pgtype.BinaryFormatCode, value, nil)
	_, textErr := types.Encode(oid, pgtype.TextFormatCode, value, nil)
	return value != nil && (binaryErr == nil || textErr == nil)
}

// nonNil returns a value of type t without nil pointers or empty slices, which would fit any SQL type.
func nonNil(t reflect.Type) reflect.Value {
	switch t.Kind() {
	case reflect.Pointer:
		pointer := reflect.New(t.Elem())
		pointer.Elem().Set(nonNil(t.Elem()))
		return pointer
	case reflect.Slice:
		return reflect.Append(reflect.Zero(t), nonNil(t.Elem()))
	default:
		return reflect.Zero(t)
	}
}

func checkColumns(types *pgtype.Map, d *stmt.Declaration, columns []pgconn.FieldDescription) error {
	if d.Row == nil {
		return nil
	}
	if len(columns) == 0 {
		return errors.New("the statement returns no columns")
	}
	targets, err := d.Targets(reflect.New(d.Row).Interface(), columns)
	if err != nil {
		return err
	}
	// PlanScan reports a mismatch only through the unexported type of its result.
	failure := reflect.TypeOf(types.PlanScan(pgtype.BoolOID, pgtype.BinaryFormatCode, nil))
	for i, column := range columns {
		oid := column.DataTypeOID
		if slices.Contains(targets[:i], targets[i]) {
			err = errors.Join(err, fmt.Errorf("two columns are named %q", column.Name))
		}
		if reflect.TypeOf(types.PlanScan(oid, types.FormatCodeForOID(oid), targets[i])) == failure {
			err = errors.Join(err, fmt.Errorf("cannot scan %q (%s) into %T", column.Name, typeName(types, oid), targets[i]))
		}
	}
	return err
}

func typeName(types *pgtype.Map, oid uint32) string {
	if t, ok := types.TypeForOID(oid); ok {
		return t.Name
	}
	return fmt.Sprintf("OID %d", oid)
}
