package agent

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"log/slog"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

const (
	masked = "***"
	// minSecretBytes is the shortest text that is masked. A shorter one would also match ordinary output.
	minSecretBytes = 8
)

// loginWord matches the tokens in a login file, but not its field names, such as "refresh_token".
var loginWord = regexp.MustCompile(`[\w.+/~-]{20,}=*`)

// mask lists the texts to hide in all that the harness sends, longest first. It prevents accidents, such as a token
// in the output of "git remote -v". A hostile program can use an encoding that is not listed.
type mask []string

// with returns a mask that also hides a secret and each of its lines: as it is, and as JSON, URLs and Base64 write it.
func (m mask) with(secret string) mask {
	for _, text := range append(strings.Split(secret, "\n"), secret) {
		text = strings.TrimSpace(text)
		if len(text) >= minSecretBytes {
			m = slices.Concat(m, encodings(text))
		}
	}
	slices.SortFunc(m, func(a, b string) int { return cmp.Or(len(b)-len(a), strings.Compare(a, b)) })
	return slices.Compact(m)
}

func encodings(secret string) []string {
	forms := []string{secret, url.QueryEscape(secret), url.PathEscape(secret), url.User(secret).String()}
	for _, escapeHTML := range []bool{false, true} {
		var quoted strings.Builder
		encoder := json.NewEncoder(&quoted)
		encoder.SetEscapeHTML(escapeHTML)
		_ = encoder.Encode(secret) // a string always has an encoding
		forms = append(forms, quoted.String()[1:quoted.Len()-len("\"\n")])
	}
	// Base64 writes groups of three bytes, and a group can start at any byte of the secret, as in "user:secret".
	for start := range 3 {
		groups := secret[start : len(secret)-(len(secret)-start)%3]
		forms = append(forms, base64.StdEncoding.EncodeToString([]byte(groups)))
	}
	return forms
}

// apply hides the secrets in a complete text.
func (m mask) apply(text string) string {
	for _, secret := range m {
		text = strings.ReplaceAll(text, secret, masked)
	}
	return text
}

// applyToPartial also leaves out an end that could be the start of a secret, whose rest has not yet arrived.
func (m mask) applyToPartial(text string) string {
	text = m.apply(text)
	end := len(text)
	for _, secret := range m {
		for start := max(len(text)-len(secret), 0); start < end; start++ {
			if strings.HasPrefix(secret, text[start:]) {
				end = start
			}
		}
	}
	return text[:end]
}

// field prepares a text about a tool call. It masks first, because half of a secret would not be recognized.
func (m mask) field(text string) string { return shorten(m.apply(text)) }

// maskedLog hides secrets in log records, whose errors can quote the program.
type maskedLog struct {
	next    slog.Handler
	secrets mask
}

func (l maskedLog) Enabled(ctx context.Context, level slog.Level) bool {
	return l.next.Enabled(ctx, level)
}

func (l maskedLog) Handle(ctx context.Context, r slog.Record) error {
	out := slog.NewRecord(r.Time, r.Level, l.secrets.apply(r.Message), r.PC)
	out.AddAttrs(l.hide(slices.Collect(r.Attrs))...)
	return l.next.Handle(ctx, out)
}

func (l maskedLog) WithAttrs(attrs []slog.Attr) slog.Handler {
	l.next = l.next.WithAttrs(l.hide(slices.Clone(attrs)))
	return l
}

func (l maskedLog) WithGroup(name string) slog.Handler {
	l.next = l.next.WithGroup(name)
	return l
}

func (l maskedLog) hide(attrs []slog.Attr) []slog.Attr {
	for i, attr := range attrs {
		text := attr.Value.Resolve().String()
		if hidden := l.secrets.apply(text); hidden != text {
			attrs[i] = slog.String(attr.Key, hidden)
		}
	}
	return attrs
}
