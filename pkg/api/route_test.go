package api

import (
	"encoding"
	"net/http"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"
	"uuid"

	"github.com/stretchr/testify/require"
)

var wildcard = regexp.MustCompile(`\{(\w+)\}`)

func TestRoutes_DoNotConflict(t *testing.T) {
	mux := http.NewServeMux()
	for _, route := range Routes() {
		require.NotPanics(t, func() { mux.Handle(route.Pattern, http.NotFoundHandler()) }, route.Pattern)
	}
}

func TestRoutes_AreConsistent(t *testing.T) {
	for _, route := range Routes() {
		t.Run(route.Pattern, func(t *testing.T) {
			require.NotEmpty(t, route.Service)
			require.NotEmpty(t, route.Caller)
			require.Equal(t, route.Caller == Operator, strings.HasPrefix(route.Path(), "/operator/"))
			require.Equal(t, route.Caller == Internal, strings.HasPrefix(route.Path(), "/internal/"))
			require.Subset(t, append([]string{ScopeAgent, ScopeBot}, allScopes...), route.Scopes)
			if route.Raw {
				return
			}
			require.Equal(t, route.HasBody(), route.MaxBody != 0, "an operation has MaxBody if it has a body")
			_, verbatim := route.In.MethodByName("Form")
			require.True(t, verbatim || route.In.Kind() == reflect.Struct, "the decoder's errors name a struct's fields")
			var wildcards, inPath []string
			for _, match := range wildcard.FindAllStringSubmatch(route.Path(), -1) {
				wildcards = append(wildcards, match[1])
			}
			seen := map[string]bool{}
			for _, p := range route.Params() {
				require.False(t, seen[p.Name], "%s is declared twice", p.Name)
				seen[p.Name] = true
				require.Equal(t, "-", p.Field.Tag.Get("json"), "the body could override %s", p.Name)
				if p.InPath {
					inPath = append(inPath, p.Name)
				}
			}
			require.ElementsMatch(t, wildcards, inPath)
		})
	}
}

// example returns the text of a value that is not zero. It fails if Param cannot parse the type.
func example(t *testing.T, typ reflect.Type) []string {
	t.Helper()
	if typ.Kind() == reflect.Pointer {
		typ = typ.Elem()
	}
	switch reflect.New(typ).Interface().(type) {
	case *[]string:
		return []string{"a,b", "c"}
	case *bool:
		return []string{"true"}
	case *int, *int64:
		return []string{"7"}
	case *time.Time:
		return []string{"2026-01-31T09:00:00.5+02:00"}
	case *uuid.UUID:
		return []string{uuid.New().String()}
	case encoding.TextUnmarshaler:
		return []string{strings.Repeat("ab", 32)}
	}
	require.Equal(t, reflect.String, typ.Kind(), "a parameter cannot have type %s", typ)
	return []string{"a/b?c=d&e %"}
}

func TestParams_FormatWhatTheyParse(t *testing.T) {
	for _, route := range Routes() {
		for _, p := range route.Params() {
			in := reflect.New(route.In)
			want := example(t, p.Field.Type)
			require.NoError(t, p.Set(in.Interface(), want), "%s %s", route.Pattern, p.Name)
			got, err := p.format(in.Elem())
			require.NoError(t, err)
			require.Equal(t, want, got, "%s %s", route.Pattern, p.Name)
		}
	}
}

func TestEncode_SeparatesPathQueryAndBody(t *testing.T) {
	id := uuid.UUID{1}
	secret, err := SetSecret.Route.Encode(SecretValue{SecretRef: SecretRef{Workflow: id, Name: "../a?b"}, Value: "v"})
	require.NoError(t, err)
	require.Equal(t, "/workflows/"+id.String()+"/secrets/..%2Fa%3Fb", secret.Path)
	require.JSONEq(t, `{"origin":"","value":"v"}`, string(secret.Body))

	audit, err := ListAuditEntries.Route.Encode(AuditQuery{To: new(int64(0)), Action: "a&b"})
	require.NoError(t, err)
	require.Equal(t, "/audit/entries?action=a%26b&to=0", audit.Path, "only a pointer sends a zero")
	require.Nil(t, audit.Body)

	event, err := PublishEvent.Route.Encode(Verbatim[Submission](`{ "content": "<" }`))
	require.NoError(t, err)
	require.Equal(t, []byte(`{ "content": "<" }`), event.Body) //nolint:testifylint // the exact bytes matter

	_, err = RevokeInvite.Route.Encode(InviteRef{})
	require.ErrorContains(t, err, "id is required")
}

func TestSettings_EveryFieldHasRole(t *testing.T) {
	for _, field := range new(Settings).All() {
		require.Contains(t, []Caller{Moderator, Owner, Operator}, field.Role, field.Name)
		require.Equal(t, reflect.Pointer, field.Value.Kind(), field.Name)
		require.Regexp(t, `^[a-z_]+$`, field.Name, "the name is also a column's")
	}
}
