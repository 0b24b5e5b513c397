package importer

import (
	"bufio"
	"bytes"
	"encoding/json"
	"io"
)

// asLines returns input as JSON Lines. It converts arrays, and objects that are indented or not
// separated by line breaks. Input that starts in any other way is left unchanged, so that one
// damaged line does not affect the next.
func asLines(input io.Reader) io.Reader {
	r := bufio.NewReaderSize(input, maxLineBytes)
	head, err := r.Peek(maxLineBytes)
	if err != nil && err != io.EOF { // a wrapped EOF is a failure
		return io.MultiReader(bytes.NewReader(head), failedReader{err})
	}
	if !needsSplitting(bytes.TrimSpace(bytes.TrimPrefix(head, []byte("\uFEFF")))) {
		return r
	}
	return &splitter{input: r}
}

type failedReader struct{ err error }

func (r failedReader) Read([]byte) (int, error) { return 0, r.err }

func needsSplitting(head []byte) bool {
	if rest, isArray := bytes.CutPrefix(head, []byte("[")); isArray {
		return bytes.IndexAny(bytes.TrimSpace(rest), "{[]") == 0 // a frame starts with a string
	}
	var first json.RawMessage
	if json.NewDecoder(bytes.NewReader(head)).Decode(&first) != nil {
		return false
	}
	return bytes.ContainsRune(first, '\n') || bytes.IndexAny(bytes.TrimLeft(head[len(first):], " \t"), "{,") == 0
}

// splitter puts each top-level object, or each item of a top-level array, on its own line. It uses
// constant memory and leaves validation to the reader.
type splitter struct {
	input                      *bufio.Reader
	depth                      int // within the current item
	inArray, inString, escaped bool
	endLine                    bool // the next byte is a line break
}

func (s *splitter) Read(p []byte) (n int, err error) {
	for n < len(p) {
		if s.endLine {
			s.endLine = false
			p[n] = '\n'
			n++
			continue
		}
		if p[n], err = s.input.ReadByte(); err != nil {
			return n, err
		}
		if s.keep(p[n]) {
			n++
		}
	}
	return n, nil
}

// keep advances by one byte and reports whether it belongs to an item.
func (s *splitter) keep(c byte) bool {
	switch {
	case s.inString:
		s.inString = c != '"' || s.escaped
		s.escaped = c == '\\' && !s.escaped
	case c == '"':
		s.inString = true
	case c == ' ', c == '\t', c == '\r', c == '\n':
		return false
	case s.depth == 0 && (c == ',' || c == ']' || c == '[' && !s.inArray):
		s.inArray = c == '[' || c == ',' && s.inArray
		return false
	case c == '{', c == '[':
		s.depth++
	case c == '}', c == ']':
		s.depth = max(s.depth-1, 0)
		s.endLine = s.depth == 0
	}
	return true
}
