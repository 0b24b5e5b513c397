package agent

import (
	"bytes"
	"fmt"
	"io"
	"unicode"
)

// maxLogBytes limits what one process adds to the harness's log.
const maxLogBytes = 256 << 10

// programLog copies the start of a program's standard error. It drops control characters, with which the program
// could give commands to the owner's terminal.
type programLog struct {
	out     io.Writer
	written int
}

// Write never fails, because a full log must not stop the program.
func (l *programLog) Write(data []byte) (int, error) {
	kept := data[:min(len(data), maxLogBytes-l.written)]
	if len(kept) == 0 {
		return len(data), nil
	}
	l.written += len(kept)
	_, _ = l.out.Write(bytes.Map(printable, kept))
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
