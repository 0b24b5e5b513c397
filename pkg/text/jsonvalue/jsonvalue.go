// Package jsonvalue reads JSON whose senders disagree about types. A missing field, or one of
// another type, reads as empty instead of failing the document.
package jsonvalue

import (
	"encoding/json"
	"strconv"
	"strings"
)

// Value is a decoded JSON value. The zero value is null.
type Value struct{ v any }

// Decode reads the next value from d, and keeps the digits of numbers.
func Decode(d *json.Decoder) (v Value, err error) {
	d.UseNumber()
	err = d.Decode(&v.v)
	return v, err
}

// Get follows a path of field names that are separated by dots.
func (v Value) Get(path string) Value {
	for name := range strings.SplitSeq(path, ".") {
		object, _ := v.v.(map[string]any)
		v = Value{object[name]}
	}
	return v
}

// Set replaces a field of v, and so of every copy of v. It does nothing unless v is an object.
func (v Value) Set(name string, field Value) {
	if object, ok := v.v.(map[string]any); ok {
		object[name] = field.v
	}
}

// Has reports whether the value at path is present and not null.
func (v Value) Has(path string) bool { return v.Get(path).v != nil }

// Is reports whether the value at path is true, as a Boolean or a string.
func (v Value) Is(path string) bool { return v.Text(path) == "true" }

// IsObject reports whether v is an object.
func (v Value) IsObject() bool {
	_, ok := v.v.(map[string]any)
	return ok
}

// IsList reports whether v is an array.
func (v Value) IsList() bool {
	_, ok := v.v.([]any)
	return ok
}

// Text returns the string, number or Boolean at path.
func (v Value) Text(path string) string { return v.Get(path).Scalar() }

// Scalar returns v as text if it is a string, number or Boolean.
func (v Value) Scalar() string {
	switch scalar := v.v.(type) {
	case string:
		return scalar
	case json.Number:
		return scalar.String()
	case bool:
		return strconv.FormatBool(scalar)
	}
	return ""
}

// List returns the items of the array at path.
func (v Value) List(path string) []Value { return v.Get(path).Items() }

// Items returns the items of v if it is an array.
func (v Value) Items() (items []Value) {
	list, _ := v.v.([]any)
	for _, item := range list {
		items = append(items, Value{item})
	}
	return items
}

// Fields returns the nonempty scalar fields of the object at path.
func (v Value) Fields(path string) map[string]string {
	object, _ := v.Get(path).v.(map[string]any)
	fields := map[string]string{}
	for name, field := range object {
		if text := (Value{field}).Scalar(); text != "" {
			fields[name] = text
		}
	}
	return fields
}

// Each converts every item to text.
func Each(items []Value, convert func(Value) string) (parts []string) {
	for _, item := range items {
		parts = append(parts, convert(item))
	}
	return parts
}
