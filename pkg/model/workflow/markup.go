package workflow

import (
	"encoding/xml"
	"strings"
)

const (
	cdataStart = "<![CDATA["
	cdataEnd   = "]]>"
)

// escapeMarkup escapes a value for an element or a quoted attribute of XML or HTML.
func escapeMarkup(value string) string {
	var escaped strings.Builder
	_ = xml.EscapeText(&escaped, []byte(value)) // a builder accepts everything
	return escaped.String()
}

// newXMLEscaper returns an escaper for one XML document. A CDATA section has no escapes, so it is split wherever a
// value could help to end it.
func newXMLEscaper() escaper {
	const split = cdataEnd + cdataStart
	inSection := false
	return func(s segment, text string) string {
		switch {
		case s.variable == "":
			start := strings.LastIndex(text, cdataStart)
			end := strings.LastIndex(text, cdataEnd)
			if start != end { // the text has one of them
				inSection = start > end
			}
			return text
		case !inSection:
			return escapeMarkup(text)
		}
		text = strings.ReplaceAll(text, "]", "]"+split)
		if strings.HasPrefix(text, ">") {
			return split + text
		}
		return text
	}
}
