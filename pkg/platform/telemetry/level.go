package telemetry

import (
	"log/slog"
	"strings"
)

// LevelNotice is for a normal event that an operator waits for or looks up later, such as the end of a key
// rotation or a deletion by age. It is between slog.LevelInfo and slog.LevelWarn, as in RFC 5424. Every
// program prints it by default.
const LevelNotice = slog.LevelInfo + 2

const noticeName = "NOTICE"

// Level is a slog.Level whose text form also has a name for LevelNotice.
type Level slog.Level

// Level implements slog.Leveler.
func (l Level) Level() slog.Level { return slog.Level(l) }

// String returns the level's name in upper case, as a log record shows it.
func (l Level) String() string {
	if l.Level() == LevelNotice {
		return noticeName
	}
	return l.Level().String()
}

// MarshalText implements encoding.TextMarshaler.
func (l Level) MarshalText() ([]byte, error) { return []byte(l.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler. It ignores case.
func (l *Level) UnmarshalText(text []byte) error {
	if strings.EqualFold(string(text), noticeName) {
		*l = Level(LevelNotice)
		return nil
	}
	return (*slog.Level)(l).UnmarshalText(text)
}

// nameLevel gives a record's level its name. slog would print LevelNotice as INFO+2.
func nameLevel(_ []string, a slog.Attr) slog.Attr {
	if a.Key == slog.LevelKey && a.Value.Any() == LevelNotice {
		a.Value = slog.StringValue(noticeName)
	}
	return a
}
