package slack

import (
	"archive/zip"
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"

	"github.com/apiary-relay/apiary/pkg/text/jsonvalue"
)

// maxItemBytes limits one message, user or conversation, whose decoded form is held in memory.
const maxItemBytes = 4 << 20

// errDamagedList means that the rest of a file cannot be read.
var errDamagedList = errors.New("the file is damaged, or is not a complete JSON array")

// item is an element of the JSON array in a file.
type item struct {
	jsonvalue.Value

	file *zip.File
	// number counts from 1.
	number int
	// skipped, unless empty, is the reason not to import the item.
	skipped string
}

// position names an item that has no ID.
func (i item) position() string { return fmt.Sprintf("%s#%d", cleanName(i.file.Name), i.number) }

// eachItem calls visit for each element of the JSON array in f, including those that are not valid.
// A nil f has no items. It returns errDamagedList after the last item that it can find.
func eachItem(f *zip.File, visit func(item) error) error {
	if f == nil {
		return nil
	}
	r, err := f.Open()
	if err == nil {
		defer r.Close()
		err = splitItems(bufio.NewReader(r), func(text []byte, number int) error {
			i := item{file: f, number: number}
			i.Value, i.skipped = decodeItem(text)
			return visit(i)
		})
	} else {
		err = damaged(err)
	}
	if err != nil {
		return fmt.Errorf("%.120q: %w", f.Name, err)
	}
	return nil
}

// verify reads f to its end, where package zip compares the checksum.
func verify(f *zip.File) error {
	r, err := f.Open()
	if err != nil {
		return damaged(err)
	}
	defer r.Close()
	if _, err := io.Copy(io.Discard, r); err != nil { //nolint:gosec // checkEntries has bounded the size
		return damaged(err)
	}
	return nil
}

// damaged returns errDamagedList, unless err is a failure to read the archive from the disk.
func damaged(err error) error {
	if _, local := errors.AsType[*fs.PathError](err); local {
		return err
	}
	return errDamagedList
}

func decodeItem(text []byte) (v jsonvalue.Value, skipped string) {
	if len(text) > maxItemBytes {
		return v, reasonTooLarge
	}
	v, err := jsonvalue.Decode(json.NewDecoder(bytes.NewReader(text)))
	if err != nil || !v.IsObject() {
		return jsonvalue.Value{}, reasonMalformed
	}
	return v, ""
}

// splitItems passes the text of each element of an array to visit. Unlike a json.Decoder, it can
// continue after an element that is malformed or too large.
func splitItems(r *bufio.Reader, visit func(text []byte, number int) error) error {
	const space = " \t\r\n\uFEFF"
	skip := func(chars string) (rune, error) {
		for {
			if c, _, err := r.ReadRune(); err != nil || !strings.ContainsRune(chars, c) {
				return c, err
			}
		}
	}
	first, err := skip(space)
	if rest, _ := r.Peek(len("ull")); first == 'n' && string(rest) == "ull" {
		return nil // slackdump writes null for an empty list
	}
	if first != '[' {
		return damaged(err)
	}
	var text []byte
	for number := 1; ; number++ {
		next, err := skip(space + ",")
		if err != nil {
			return damaged(err)
		}
		if next == ']' {
			break
		}
		_ = r.UnreadRune() // it cannot fail after ReadRune
		if text, err = readElement(r, text[:0]); err != nil {
			return damaged(err)
		}
		if err := visit(text, number); err != nil {
			return err
		}
	}
	if _, err := skip(space); !errors.Is(err, io.EOF) {
		return damaged(err)
	}
	return nil
}

// readElement appends an array's next element to text, up to one byte more than maxItemBytes.
func readElement(r *bufio.Reader, text []byte) ([]byte, error) {
	var depth int
	var inString, escaped bool
	for {
		c, err := r.ReadByte()
		if err != nil {
			return nil, err
		}
		if depth == 0 && !inString && (c == ',' || c == ']') { // the element is a scalar
			return text, r.UnreadByte()
		}
		if len(text) <= maxItemBytes {
			text = append(text, c)
		}
		switch {
		case escaped:
			escaped = false
		case c == '"':
			inString = !inString
		case inString:
			escaped = c == '\\'
		case c == '{' || c == '[':
			depth++
		case c == '}' || c == ']':
			depth--
			if depth <= 0 {
				return text, nil
			}
		}
	}
}
