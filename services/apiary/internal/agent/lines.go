package agent

import (
	"bufio"
	"errors"
)

// maxStringBytes is the length to which strings in an agent's messages are cut. It has room for an
// image of 3 MiB in base64.
const maxStringBytes = 4 << 20

var errLineTooLong = errors.New("the agent sent a message that exceeds 10 MiB")

// readLine returns the next line with its long JSON strings shortened. Tool output can have any
// size, but the harness needs only the fields around it. If the line still reaches maxLineBytes,
// readLine consumes it and returns its start with errLineTooLong.
func readLine(r *bufio.Reader) (line []byte, err error) {
	var (
		inString, afterBackslash, cutting bool
		length, hexDigits                 int
	)
	for {
		c, err := r.ReadByte()
		switch {
		case err != nil && len(line) == 0:
			return nil, err
		case err != nil || c == '\n':
			if len(line) == maxLineBytes {
				return line, errLineTooLong
			}
			return line, nil
		case afterBackslash:
			afterBackslash = false
			if c == 'u' {
				hexDigits = 4
			}
		case hexDigits > 0:
			hexDigits--
		case c == '"':
			inString = !inString
			cutting = false
			length = 0
		case inString: // not within an escape sequence, so the string can end here
			afterBackslash = c == '\\'
			cutting = length >= maxStringBytes
		}
		length++
		if !cutting && len(line) < maxLineBytes {
			line = append(line, c)
		}
	}
}
