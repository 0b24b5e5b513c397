package submit

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"log/slog"
	"regexp"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
)

// quotation matches the part of a refusal that can repeat the event's content, such as a line of a workflow:
// everything from the first quotation mark to the last, and any further lines.
var quotation = regexp.MustCompile("(?s)\\B[\"'`].*[\"'`]|\n.*")

// Summary is what the log may say about an event. A field is zero if it could not be read.
type Summary struct {
	ID   nostr.ID    `json:"id"`
	Kind *nostr.Kind `json:"kind"`
}

// Summarize reads the JSON of an event, which need not be valid. It does nothing unless log is at debug level.
func Summarize(ctx context.Context, log *slog.Logger, raw []byte) Summary {
	if !log.Enabled(ctx, slog.LevelDebug) {
		return Summary{}
	}
	var s Summary
	_ = json.Unmarshal(raw, &s) // the verdict reports a malformed event
	return s
}

// Log writes the event's verdict at debug level. senders are the authenticated keys, if there are any.
func (s Summary) Log(ctx context.Context, log *slog.Logger, v Verdict, senders ...[]byte) {
	if !log.Enabled(ctx, slog.LevelDebug) {
		return
	}
	attrs := []slog.Attr{slog.String(telemetry.KeyEventID, s.ID.String())}
	if s.Kind != nil {
		attrs = append(attrs, slog.Int(telemetry.KeyKind, int(*s.Kind)))
	}
	if len(senders) > 0 {
		attrs = append(attrs, slog.String("pubkey", hex.EncodeToString(senders[0])))
	}
	if fault.Succeeded(v.Reason) { // its message can hold a secret, such as that of a new webhook
		log.LogAttrs(ctx, slog.LevelDebug, "event accepted", attrs...)
		return
	}
	attrs = append(attrs, slog.String(telemetry.KeyReason, v.Reason.String()),
		slog.String("detail", quotation.ReplaceAllString(v.Message, "…")))
	log.LogAttrs(ctx, slog.LevelDebug, "event refused", attrs...)
}
