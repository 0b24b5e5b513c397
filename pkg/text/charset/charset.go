// Package charset converts text from files and other programs to UTF-8.
//
// Go's JSON encoder and decoder replace invalid UTF-8 with U+FFFD and report no error. Bytes from outside
// must therefore be decoded here, or refused, before they become a string.
package charset

import (
	"bytes"
	"cmp"
	"fmt"
	"mime"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/gogs/chardet"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/encoding/unicode/utf32"
)

const (
	// sampleBytes limits the work of detection.
	sampleBytes = 2 << 10
	// minConfidence is out of 100. Below it, the detector names almost any encoding for a few words.
	minConfidence = 30
	// fallback is the superset of Latin-1 that browsers assume.
	fallback = "windows-1252"
)

// marks lists the byte order marks. UTF-32 comes first, because one of its marks starts with UTF-16's.
var marks = []struct {
	prefix, name string
	encoding     encoding.Encoding
}{
	{"\xff\xfe\x00\x00", "utf-32le", utf32.UTF32(utf32.LittleEndian, utf32.ExpectBOM)},
	{"\x00\x00\xfe\xff", "utf-32be", utf32.UTF32(utf32.BigEndian, utf32.ExpectBOM)},
	{"\xff\xfe", "utf-16le", unicode.UTF16(unicode.LittleEndian, unicode.ExpectBOM)},
	{"\xfe\xff", "utf-16be", unicode.UTF16(unicode.BigEndian, unicode.ExpectBOM)},
}

// Decode returns data as UTF-8, and the name of its encoding, such as "shift_jis". UTF-8 is returned
// unchanged, with an empty name. ok is false if data is not text.
//
// Other encodings are taken from a byte order mark, or else from contentType, which is a Content-Type header
// or "". Without either, Decode guesses. A guess can be wrong, so show the name to the reader. UTF-8 with
// a few invalid bytes has the name "utf-8", and those bytes are escaped as in [Text].
func Decode(data []byte, contentType string) (text, name string, ok bool) {
	hasNUL := bytes.IndexByte(data, 0) >= 0
	if !hasNUL && utf8.Valid(data) {
		return string(data), "", true
	}
	for _, mark := range marks {
		if bytes.HasPrefix(data, []byte(mark.prefix)) {
			if text, ok = convert(data, mark.encoding); !ok {
				return "", "", false
			}
			return text, mark.name, true
		}
	}
	_, params, _ := mime.ParseMediaType(contentType) // a malformed header declares nothing
	if text, name, ok = decodeAs(data, params["charset"], convert); ok || hasNUL {
		return text, name, ok
	}
	sample := sampleOf(data)
	if isMostlyUTF8(sample) {
		return escape(data), "utf-8", true
	}
	if text, name, ok = decodeAs(data, detect(sample), convertLines); ok {
		return text, name, true
	}
	return decodeAs(data, fallback, convertLines)
}

// Text is like [Decode] for callers that have no way to pass bytes on. If data is not text, Text writes each
// byte that is not UTF-8 as an escape, such as ⟨0x81⟩. A backslash would make a JSON string malformed.
func Text(data []byte, contentType string) string {
	if text, _, ok := Decode(data, contentType); ok {
		return text
	}
	return escape(data)
}

func escape(data []byte) string {
	var out []byte
	for len(data) > 0 {
		r, size := utf8.DecodeRune(data)
		if r == utf8.RuneError && size == 1 {
			out = fmt.Appendf(out, "⟨0x%X⟩", data[0])
		} else {
			out = append(out, data[:size]...)
		}
		data = data[size:]
	}
	return string(out)
}

// Cut returns at most maxBytes of UTF-8 text, without splitting a character.
func Cut(text string, maxBytes int) string {
	return strings.ToValidUTF8(text[:min(len(text), maxBytes)], "")
}

// decodeAs applies conversion with the encoding that has a label in the WHATWG Encoding Standard.
func decodeAs(
	data []byte, label string, conversion func([]byte, encoding.Encoding) (string, bool),
) (text, name string, ok bool) {
	enc, err := htmlindex.Get(label)
	if err != nil {
		return "", "", false
	}
	if text, ok = conversion(data, enc); !ok {
		return "", "", false
	}
	name, _ = htmlindex.Name(enc) // enc is from the same index
	return text, name, true
}

// convert reports false if the result has a NUL, or if the decoder had to replace a byte.
func convert(data []byte, enc encoding.Encoding) (string, bool) {
	out, err := enc.NewDecoder().Bytes(data)
	return string(out), err == nil && !bytes.ContainsAny(out, "\x00\uFFFD")
}

// convertLines is like convert, but keeps the lines that are UTF-8. Logs mix encodings, and so does the diff
// of a file's conversion.
func convertLines(data []byte, enc encoding.Encoding) (string, bool) {
	var out strings.Builder
	for line := range bytes.Lines(data) {
		if utf8.Valid(line) {
			out.Write(line)
			continue
		}
		text, ok := convert(line, enc)
		if !ok {
			return "", false
		}
		out.WriteString(text)
	}
	return out.String(), true
}

// sampleOf returns the lines that are not UTF-8. The other lines of a source file would make every file look
// English.
func sampleOf(data []byte) []byte {
	var sample []byte
	for line := range bytes.Lines(data) {
		if !utf8.Valid(line) {
			sample = append(sample, line...)
		}
	}
	return sample
}

// isMostlyUTF8 reports whether at least two thirds of the bytes outside ASCII are valid UTF-8, as in text that
// a program cut within a character. Reading such text in another encoding would garble its intact characters.
func isMostlyUTF8(sample []byte) bool {
	nonASCII := 0
	for _, b := range sample {
		if b >= utf8.RuneSelf {
			nonASCII++
		}
	}
	invalid := len(sample) - len(bytes.ToValidUTF8(sample, nil))
	return 3*invalid <= nonASCII
}

// detect returns the label of the likeliest encoding of sample, or "".
func detect(sample []byte) string {
	sample = sample[:min(len(sample), sampleBytes)]
	if !hasNonASCIIRun(sample) {
		return ""
	}
	results, err := chardet.NewTextDetector().DetectAll(sample)
	if err != nil {
		return ""
	}
	// The detector orders equally likely encodings at random.
	best := slices.MaxFunc(results, func(a, b chardet.Result) int {
		return cmp.Or(cmp.Compare(a.Confidence, b.Confidence), cmp.Compare(b.Charset, a.Charset))
	})
	if best.Confidence < minConfidence {
		return ""
	}
	return best.Charset
}

// hasNonASCIIRun reports whether sample has three bytes in a row that are not ASCII. Western European text
// has none, and the detector often takes a few words of it for Turkish or Czech.
func hasNonASCIIRun(sample []byte) bool {
	for i := 2; i < len(sample); i++ {
		if min(sample[i-2], sample[i-1], sample[i]) >= utf8.RuneSelf {
			return true
		}
	}
	return false
}
