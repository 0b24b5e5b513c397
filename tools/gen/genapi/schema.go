package main

import (
	"encoding/json"
	"maps"
	"reflect"
	"strings"
	"uuid"

	"github.com/invopop/jsonschema"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
)

// definitions is the prefix of the library's references. The document replaces it.
const definitions = "#/$defs/"

// schemas collects the named schemas that the operations refer to.
type schemas struct {
	src   *source
	named jsonschema.Definitions
	types map[string]reflect.Type
}

// of returns the schema of t, which refers to named ones.
func (s *schemas) of(t reflect.Type) *jsonschema.Schema {
	r := jsonschema.Reflector{
		Anonymous: true, AllowAdditionalProperties: true, // a later release may add fields
		Mapper: s.special, LookupComment: s.src.comment,
		Namer: func(t reflect.Type) string {
			s.types[t.Name()] = t
			return t.Name()
		},
	}
	schema := r.ReflectFromType(t)
	maps.Copy(s.named, schema.Definitions)
	schema.Definitions = nil
	schema.Version = ""
	return schema
}

// special returns the schema of a type that has its own JSON form, and nil for any other.
func (s *schemas) special(t reflect.Type) *jsonschema.Schema {
	switch value := reflect.Zero(t).Interface().(type) {
	case interface{ Form() reflect.Type }:
		return s.of(value.Form())
	case nostr.ID, nostr.PubKey, blossom.Hash:
		return &jsonschema.Schema{Type: "string", Pattern: "^[0-9a-f]{64}$"}
	case nostr.Sig:
		return &jsonschema.Schema{Type: "string", Pattern: "^[0-9a-f]{128}$"}
	case uuid.UUID:
		return &jsonschema.Schema{Type: "string", Format: "uuid"}
	case json.RawMessage:
		// The library writes a zero schema as true, which some generators refuse.
		return &jsonschema.Schema{Comments: "Any JSON value."}
	case api.Filter:
		return &jsonschema.Schema{Type: "object", AdditionalProperties: jsonschema.TrueSchema}
	}
	constants := s.src.enums[qualified(t)]
	if len(constants) == 0 {
		return nil
	}
	enum := &jsonschema.Schema{Type: "string", Description: s.src.comments[qualified(t)] + "\n"}
	for _, c := range constants {
		enum.Enum = append(enum.Enum, c.value)
		if c.comment != "" {
			enum.Description += "\n- `" + c.value + "`" + c.comment
		}
	}
	enum.Description = strings.TrimSpace(enum.Description)
	s.named[t.Name()] = enum
	return &jsonschema.Schema{Ref: definitions + t.Name()}
}

// finish returns the named schemas, in which a pointer that is never omitted can be null.
func (s *schemas) finish() jsonschema.Definitions {
	for name, schema := range s.named {
		t := s.types[name]
		if t == nil || t.Kind() != reflect.Struct {
			continue
		}
		for _, f := range reflect.VisibleFields(t) {
			property, ok := schema.Properties.Get(wireName(f))
			if !ok {
				continue
			}
			if role := f.Tag.Get("role"); role != "" {
				property.Description += " Changed by: " + role + "."
			}
			if f.Type.Kind() == reflect.Pointer && !strings.Contains(f.Tag.Get("json"), ",omit") {
				nullable := &jsonschema.Schema{OneOf: []*jsonschema.Schema{property, {Type: "null"}}}
				nullable.Description, property.Description = property.Description, nullable.Description
				schema.Properties.Set(wireName(f), nullable)
			}
		}
	}
	return s.named
}
