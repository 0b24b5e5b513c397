package telemetry

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

// Sampled returns a logger that writes each combination of level and message at most once per
// interval. The "suppressed" attribute counts the records dropped since the last written record. It
// tracks up to 1,000 combinations and does not sample any beyond that.
func Sampled(log *slog.Logger, interval time.Duration) *slog.Logger {
	return SampledIf(log, interval, func(slog.Level) bool { return true })
}

// SampledIf is like Sampled but samples only the records for which active returns true.
func SampledIf(log *slog.Logger, interval time.Duration, active func(slog.Level) bool) *slog.Logger {
	return slog.New(&sampledHandler{
		next: log.Handler(), sampler: &sampler{interval: interval, active: active, lines: map[lineKey]*line{}},
	})
}

const (
	maxSampledLines = 1000
	keySuppressed   = "suppressed"
)

type lineKey struct {
	level   slog.Level
	message string
}

type line struct {
	last       time.Time
	suppressed int64
}

// sampler holds the state shared by a sampled logger and the loggers derived from it.
type sampler struct {
	interval time.Duration
	active   func(slog.Level) bool
	mu       sync.Mutex
	lines    map[lineKey]*line // guarded by mu, as are its values
}

// allow reports whether to write a record, and how many were suppressed before it. carried is the
// number that an outer sampler suppressed before the record.
func (s *sampler) allow(key lineKey, now time.Time, carried int64) (suppressed int64, ok bool) {
	if !s.active(key.level) {
		return carried, true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.lines[key]
	switch {
	case l == nil:
		if len(s.lines) < maxSampledLines {
			s.lines[key] = &line{last: now}
		}
		return carried, true
	case now.Sub(l.last) < s.interval:
		l.suppressed += 1 + carried
		return 0, false
	}
	suppressed = l.suppressed + carried
	l.last = now
	l.suppressed = 0
	return suppressed, true
}

type sampledHandler struct {
	next    slog.Handler
	sampler *sampler
}

func (h *sampledHandler) Enabled(ctx context.Context, l slog.Level) bool {
	return h.next.Enabled(ctx, l)
}

func (h *sampledHandler) Handle(ctx context.Context, r slog.Record) error {
	r, carried := cutSuppressed(r)
	suppressed, ok := h.sampler.allow(lineKey{r.Level, r.Message}, r.Time, carried)
	if !ok {
		return nil
	}
	if suppressed > 0 {
		r.AddAttrs(slog.Int64(keySuppressed, suppressed))
	}
	return h.next.Handle(ctx, r)
}

// cutSuppressed removes the count that an outer sampler added. Strict JSON parsers reject a repeated key.
func cutSuppressed(r slog.Record) (rest slog.Record, count int64) {
	rest = slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
	for attr := range r.Attrs {
		if attr.Key == keySuppressed && attr.Value.Kind() == slog.KindInt64 {
			count = attr.Value.Int64()
		} else {
			rest.AddAttrs(attr)
		}
	}
	return rest, count
}

func (h *sampledHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &sampledHandler{next: h.next.WithAttrs(attrs), sampler: h.sampler}
}

func (h *sampledHandler) WithGroup(name string) slog.Handler {
	return &sampledHandler{next: h.next.WithGroup(name), sampler: h.sampler}
}
