package agent

import (
	"fmt"
	"io"
	"strings"
	"unicode"
)

// maxLogBytes limits what one process adds to the harness's log.
const maxLogBytes = 256 << 10

// programLog copies the start of a program's standard error, without secrets. It drops control characters, with which
// the program could give commands to the owner's terminal.
type programLog struct {
	out     io.Writer
	secrets mask
	written int
	// held is the end of the latest write, if it could be the start of a secret.
	held string
}

// Write never fails, because a full log must not stop the program.
func (l *programLog) Write(data []byte) (int, error) {
	kept := data[:min(len(data), maxLogBytes-l.written)]
	if len(kept) == 0 {
		return len(data), nil
	}
	l.written += len(kept)
	text := l.secrets.apply(l.held + strings.Map(printable, string(kept)))
	safe := l.secrets.applyToPartial(text)
	l.held = strings.TrimPrefix(text, safe)
	_, _ = io.WriteString(l.out, safe)
	if l.written == maxLogBytes {
		fmt.Fprintln(l.out, "\n[the rest of the program's log is left out]")
	}
	return len(data), nil
}

func printable(r rune) rune {
	if unicode.IsControl(r) && r != '\n' && r != '\t' {
		return -1
	}
	return r
}
