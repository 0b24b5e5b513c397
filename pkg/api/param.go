package api

import (
	"encoding"
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"time"
)

// Param is a field of an input that travels in the URL.
type Param struct {
	Name string
	// InPath is true for a wildcard, and false for a query parameter.
	InPath bool
	Field  reflect.StructField
}

// describeInput returns the parameters of an input type, and whether it also has a body.
func describeInput(in reflect.Type) (params []Param, hasBody bool) {
	if in.Kind() != reflect.Struct {
		return nil, true
	}
	for _, field := range reflect.VisibleFields(in) {
		switch {
		case field.Tag.Get("path") != "":
			params = append(params, Param{Name: field.Tag.Get("path"), InPath: true, Field: field})
		case field.Tag.Get("query") != "":
			params = append(params, Param{Name: field.Tag.Get("query"), Field: field})
		case !field.Anonymous:
			hasBody = true
		}
	}
	return params, hasBody
}

// format returns the parameter's values in input, which is a struct. A zero query parameter has none.
func (p Param) format(input reflect.Value) ([]string, error) {
	field := input.FieldByIndex(p.Field.Index)
	if field.IsZero() && !p.InPath {
		return nil, nil
	}
	switch value := reflect.Indirect(field).Interface().(type) {
	case []string:
		return value, nil
	case encoding.TextMarshaler:
		text, err := value.MarshalText()
		return []string{string(text)}, err
	default:
		return []string{fmt.Sprint(value)}, nil
	}
}

// Set parses values into the parameter's field of input, which must point to the route's input type.
// An empty value leaves a single-valued field unchanged. The error is safe to show to the client.
func (p Param) Set(input any, values []string) error {
	field := reflect.ValueOf(input).Elem().FieldByIndex(p.Field.Index)
	switch {
	case field.Type() == reflect.TypeFor[[]string]():
		field.Set(reflect.ValueOf(values))
		return nil
	case len(values) > 1:
		return errors.New(p.Name + " must not be repeated")
	case len(values) == 0 || values[0] == "":
		return nil
	case field.Kind() == reflect.Pointer:
		field.Set(reflect.New(field.Type().Elem()))
		field = field.Elem()
	}
	if want := parseInto(field, values[0]); want != "" {
		return fmt.Errorf("%s must be %s", p.Name, want)
	}
	return nil
}

// parseInto sets field from text. If text is malformed, it returns a description of the right form.
func parseInto(field reflect.Value, text string) (want string) {
	var err error
	switch target := field.Addr().Interface().(type) {
	case *time.Time:
		want = "an RFC 3339 time, such as 2026-01-31T09:00:00Z"
		err = target.UnmarshalText([]byte(text))
	case encoding.TextUnmarshaler:
		want = "a valid " + field.Type().Name()
		err = target.UnmarshalText([]byte(text))
	case *bool:
		want = "true or false"
		*target, err = strconv.ParseBool(text)
	case *int:
		want = "an integer"
		*target, err = strconv.Atoi(text)
	case *int64:
		want = "an integer"
		*target, err = strconv.ParseInt(text, 10, 64)
	default:
		field.SetString(text)
	}
	if err == nil {
		return ""
	}
	return want
}
