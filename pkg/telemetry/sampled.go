package telemetry

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

// Sampled returns a logger that writes each combination of level and message at most once per
// interval. The "suppressed" attribute counts the records dropped since the last one. It tracks up
// to 1,000 combinations and does not sample any beyond that.
func Sampled(log *slog.Logger, interval time.Duration) *slog.Logger {
	return SampledIf(log, interval, func(slog.Level) bool { return true })
}

// SampledIf is like Sampled but samples only the records for which active returns true.
func SampledIf(log *slog.Logger, interval time.Duration, active func(slog.Level) bool) *slog.Logger {
	return slog.New(&sampledHandler{
		next: log.Handler(), sampler: &sampler{interval: interval, active: active, lines: map[lineKey]*line{}},
	})
}

const maxSampledLines = 1000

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

// allow reports whether to write a record, and how many were suppressed before it.
func (s *sampler) allow(key lineKey, now time.Time) (suppressed int64, ok bool) {
	if !s.active(key.level) {
		return 0, true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.lines[key]
	switch {
	case l == nil:
		if len(s.lines) < maxSampledLines {
			s.lines[key] = &line{last: now}
		}
		return 0, true
	case now.Sub(l.last) < s.interval:
		l.suppressed++
		return 0, false
	}
	suppressed = l.suppressed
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
	suppressed, ok := h.sampler.allow(lineKey{r.Level, r.Message}, r.Time)
	if !ok {
		return nil
	}
	if suppressed > 0 {
		r.AddAttrs(slog.Int64("suppressed", suppressed))
	}
	return h.next.Handle(ctx, r)
}

func (h *sampledHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &sampledHandler{next: h.next.WithAttrs(attrs), sampler: h.sampler}
}

func (h *sampledHandler) WithGroup(name string) slog.Handler {
	return &sampledHandler{next: h.next.WithGroup(name), sampler: h.sampler}
}
