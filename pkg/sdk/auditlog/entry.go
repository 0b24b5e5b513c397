// Package auditlog defines the format of audit logs and provides a client and an offline verifier.
//
// A log is both a hash chain and an RFC 6962 Merkle tree. An entry is one line of JSON that ends
// with its hash:
//
//	{"log":"apiary/<community UUID>","seq":0,"prev":"<hash>",...,"hash":"<hash>"}
//
// The entry's leaf is that line without the hash member, and its hash is SHA-256(0x00 || leaf).
// Hashes cover the exact bytes, so a verifier never has to canonicalize JSON. The tree's root is
// published in signed checkpoints (c2sp.org/tlog-checkpoint).
package auditlog

import (
	"encoding/base64"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"golang.org/x/mod/sumdb/tlog"
)

// Actions that originate in the audit service. Other services define their own.
const (
	// EventCreated records a stored event.
	EventCreated = "event.created"
	// LogPruned records that retention drops the entries below the sequence number in the "before"
	// detail.
	LogPruned = "log.pruned"
	// LogResigned records that the preceding entries did not match a checkpoint signed with the
	// current key. Either the key was changed or the database was modified.
	LogResigned = "log.resigned"
	// LogGap records that changes expired from the commit log before they were appended.
	LogGap = "log.gap"
)

// timeLayout is RFC 3339 with the microsecond precision of Postgres.
const timeLayout = "2006-01-02T15:04:05.000000Z"

// Entry is one entry of a log. Decode it with encoding/json, but encode it with AppendJSON.
type Entry struct {
	// Log is the log's name, which is also the origin line of its checkpoints.
	Log string `json:"log"`
	// Seq is the zero-based position in the log.
	Seq int64 `json:"seq"`
	// Prev is the hash of the previous entry, or zero for the first.
	Prev tlog.Hash `json:"prev"`
	// Time is when the action took place. It does not always increase with Seq.
	Time time.Time `json:"time"`
	// Action has the form "<noun>.<past-tense verb>".
	Action string `json:"action"`
	// Actor is the hex public key responsible for the action, if any.
	Actor      string `json:"actor"`
	ObjectType string `json:"object_type"`
	ObjectID   string `json:"object_id"`
	// Channel is the NIP-29 group ID of the affected channel, if any.
	Channel string `json:"channel"`
	// EventID is the hex ID of the event that requested the action, if any.
	EventID string            `json:"event_id"`
	Details map[string]string `json:"details"`
	// Nonce is random, so that an entry cannot be guessed from its hash in a proof.
	Nonce string    `json:"nonce"`
	Hash  tlog.Hash `json:"hash"`
}

// Sum computes the entry's hash from all fields except Hash.
func (e *Entry) Sum() tlog.Hash {
	return tlog.RecordHash(append(e.appendFields(make([]byte, 0, 512)), '}'))
}

// AppendJSON appends the entry's line to b, without a newline. Strings must be valid UTF-8.
func (e *Entry) AppendJSON(b []byte) []byte { return appendSuffix(e.appendFields(b), e.Hash) }

// appendFields must never change its output, because stored entries are encoded again on every
// read. That rules out encoding/json, whose escaping has changed between Go releases.
func (e *Entry) appendFields(b []byte) []byte {
	b = append(appendPrefix(b, e.Log, e.Seq, e.Prev), `"time":"`...)
	b = append(e.Time.UTC().AppendFormat(b, timeLayout), '"')
	for _, field := range [...][2]string{
		{"action", e.Action},
		{"actor", e.Actor},
		{"object_type", e.ObjectType},
		{"object_id", e.ObjectID},
		{"channel", e.Channel},
		{"event_id", e.EventID},
	} {
		if field[1] != "" {
			b = appendMember(append(b, ','), field[0], field[1])
		}
	}
	if len(e.Details) > 0 {
		b = append(b, `,"details":{`...)
		for _, key := range slices.Sorted(maps.Keys(e.Details)) {
			b = append(appendMember(b, key, e.Details[key]), ',')
		}
		b[len(b)-1] = '}'
	}
	return appendMember(append(b, ','), "nonce", e.Nonce)
}

// appendPrefix appends the start of a line, which fixes the entry's position in its log.
func appendPrefix(b []byte, log string, seq int64, prev tlog.Hash) []byte {
	b = appendMember(append(b, '{'), "log", log)
	b = strconv.AppendInt(append(b, `,"seq":`...), seq, 10)
	return append(base64.StdEncoding.AppendEncode(append(b, `,"prev":"`...), prev[:]), `",`...)
}

// suffixLen is the number of bytes that appendSuffix appends.
const suffixLen = len(`,"hash":""}`) + (tlog.HashSize+2)/3*4

func appendSuffix(b []byte, hash tlog.Hash) []byte {
	return append(base64.StdEncoding.AppendEncode(append(b, `,"hash":"`...), hash[:]), `"}`...)
}

func appendMember(b []byte, key, value string) []byte {
	return appendString(append(appendString(b, key), ':'), value)
}

func appendString(b []byte, s string) []byte {
	b = append(b, '"')
	for _, c := range []byte(s) {
		switch {
		case c == '"' || c == '\\':
			b = append(b, '\\', c)
		case c < ' ':
			b = fmt.Appendf(b, `\u%04x`, c)
		default:
			b = append(b, c)
		}
	}
	return append(b, '"')
}
