// Package wire encodes and decodes the frames exchanged by clients and relays (NIP-01, NIP-42,
// NIP-45). It checks syntax and size limits only. Callers verify IDs, signatures and permissions.
//
// The decoders make a single pass, check limits before allocating, and do not recurse. The encoders
// append to a caller-provided slice. All functions are safe for concurrent use.
//
// # Strict JSON
//
// The decoders accept RFC 8259, except for input that JSON parsers interpret differently:
//
//   - Input must be valid UTF-8. Unpaired surrogate escapes are rejected because UTF-8 cannot
//     represent them. All other escapes are accepted, including \/ and \u0000.
//   - A known key may occur only once in an event or filter.
//   - Integers must not have a fraction or exponent (1.0, 1e10), because implementations would
//     serialize them differently when computing the event ID. -0 is read as 0.
//   - created_at, since and until may be any int64. Kinds range from 0 to 65535. A limit is
//     clamped to 2^31-1.
//   - Only whitespace may follow the value, and nesting depth is limited.
//
// An event must have all seven NIP-01 fields. Unknown event keys are checked for syntax and
// ignored; DecodeEventExtra reports them. A filter with an unknown key is rejected as unsupported,
// because ignoring the key would match too many events.
package wire
