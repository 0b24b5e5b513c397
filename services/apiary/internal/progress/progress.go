// Package progress draws the progress bars of the apiary program. A bar is visible only if its
// writer is a terminal, and Close erases it.
package progress

import (
	"cmp"
	"io"
	"os"
	"time"

	"github.com/schollz/progressbar/v3"
	"golang.org/x/term"
)

// Bar is a progress bar. Advance it with Add64 or Set64, or by writing to it. It is safe for
// concurrent use.
type Bar = progressbar.ProgressBar

// Bytes returns a bar that counts bytes. A total of 0 means unknown.
func Bytes(w io.Writer, label string, total int64) *Bar {
	return newBar(w, label, total, progressbar.OptionShowBytes(true), progressbar.OptionUseIECUnits(true))
}

// Count returns a bar that counts items of the given unit, such as "events". A total of 0 means
// unknown.
func Count(w io.Writer, label, unit string, total int64) *Bar {
	return newBar(w, label, total,
		progressbar.OptionShowCount(), progressbar.OptionShowIts(), progressbar.OptionSetItsString(unit))
}

func newBar(w io.Writer, label string, total int64, options ...progressbar.Option) *Bar {
	if f, ok := w.(*os.File); !ok || !term.IsTerminal(int(f.Fd())) {
		w = io.Discard
	}
	return progressbar.NewOptions64(cmp.Or(total, -1), append(options,
		progressbar.OptionSetWriter(w), progressbar.OptionSetDescription(label), progressbar.OptionSetWidth(20),
		progressbar.OptionThrottle(100*time.Millisecond), progressbar.OptionClearOnFinish(),
		progressbar.OptionSetSpinnerChangeInterval(0), // redraw on progress instead of from a goroutine
	)...)
}
