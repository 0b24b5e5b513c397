package workflow

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"uuid"

	"golang.org/x/net/http/httpguts"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// ChainHeader identifies the run that sent a webhook. If the request reaches a /hooks or /webhooks
// URL, the runs that it causes join that run's chain, so the loop limits apply. See [Chain].
const ChainHeader = "Apiary-Chain"

// Chain is the value of a ChainHeader.
type Chain struct {
	// Caller is the workflow that sent the request, and ID identifies its run's chain.
	Caller, ID uuid.UUID
	// Depth is the number of runs that led to the request.
	Depth int
	// AgentReply is that run's Trigger.AgentReply. It may be empty.
	AgentReply string
}

// String returns the fields in order, separated by spaces.
func (c Chain) String() string {
	return strings.TrimSpace(fmt.Sprintf("%s %s %d %s", c.Caller, c.ID, c.Depth, c.AgentReply))
}

// ParseChain reverses Chain.String. Its error is safe to show to the sender.
func ParseChain(header string) (c Chain, err error) {
	var errs [4]error
	fields := append(strings.Fields(header), "", "", "", "")
	c.Caller, errs[0] = uuid.Parse(fields[0])
	c.ID, errs[1] = uuid.Parse(fields[1])
	c.Depth, errs[2] = strconv.Atoi(fields[2])
	c.AgentReply = fields[3]
	if c.AgentReply != "" {
		_, errs[3] = nostr.ParseID(c.AgentReply)
	}
	if errors.Join(errs[:]...) != nil || c.Depth < 1 {
		return Chain{}, errors.New("the " + ChainHeader + " header is malformed")
	}
	return c, nil
}

// Request is the rendered HTTP request of a call_webhook step.
type Request struct {
	Method string
	URL    string
	Header http.Header
	Body   string
}

type requestTemplate struct {
	method    string
	url, body template
	headers   map[string]template
}

var (
	// reservedHeaders are set by the HTTP client or by the relay.
	reservedHeaders = []string{
		"Connection", "Content-Length", "Host", "Transfer-Encoding", "Upgrade",
		ChainHeader, "Webhook-Id", "Webhook-Signature", "Webhook-Timestamp",
	}
	completeOrigin = regexp.MustCompile(`^https?://[^/?#]+[/?]`)
	jsonStart      = regexp.MustCompile(`^\s*(\{|\[\s*([\[{"\d]|$))`)
)

func parseRequest(m *mapping) *requestTemplate {
	m.require("url")
	t := &requestTemplate{
		method:  enum(m, "method", "POST", "GET", "HEAD", "POST", "PUT", "PATCH", "DELETE"),
		url:     field(m, "url", nil, parseURLTemplate),
		body:    m.template("body"),
		headers: map[string]template{},
	}
	if node := m.get("headers"); node != nil {
		headers := m.mapping(node)
		m.check("headers", len(headers.keys) <= maxHeaders, fmt.Sprintf("must have at most %d entries", maxHeaders))
		for _, key := range headers.keys[:min(len(headers.keys), maxHeaders)] {
			name := http.CanonicalHeaderKey(key.Value)
			if !httpguts.ValidHeaderFieldName(name) || slices.Contains(reservedHeaders, name) {
				m.failf(key, "header %.64q is invalid or reserved", key.Value)
			}
			t.headers[name] = headers.template(key.Value)
		}
	}
	return t
}

// parseURLTemplate ensures that a value cannot change the host, unless the author delegates the
// entire URL to one placeholder.
func parseURLTemplate(text string) (template, error) {
	t, err := parseTemplate(text)
	switch {
	case err != nil || t.isPlaceholder():
		return t, err
	case len(t) > 1 && !completeOrigin.MatchString(t.prefix()):
		return nil, errors.New("placeholders are allowed only in the path and query")
	}
	return t, checkURL(t.prefix())
}

func checkURL(text string) error {
	u, err := url.Parse(text)
	switch {
	case err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https":
		return errors.New("the URL must be a valid http or https URL")
	case slices.Contains(strings.Split(u.Path, "/"), ".."):
		return errors.New(`the URL's path must not contain ".."`)
	}
	return nil
}

// render escapes each value for its position in the request.
func (t *requestTemplate) render(r *renderer) (*Request, error) {
	req := &Request{Method: t.method, Header: http.Header{}}
	if t.url.isPlaceholder() {
		req.URL = r.text(t.url)
	} else {
		req.URL = r.render(t.url, escapeValues(escapeURL))
	}
	for name, value := range t.headers {
		req.Header.Set(name, strings.Map(controlToSpace, r.text(value)))
	}
	looksLikeJSON := jsonStart.MatchString(t.body.prefix())
	if looksLikeJSON && req.Header.Get("Content-Type") == "" {
		req.Header.Set("Content-Type", "application/json")
	}
	contentType, _, _ := strings.Cut(strings.ToLower(req.Header.Get("Content-Type")), ";")
	switch {
	case t.body.isPlaceholder():
		req.Body = r.text(t.body)
	case strings.Contains(contentType, "xml"):
		req.Body = r.render(t.body, newXMLEscaper())
	case strings.Contains(contentType, "html"):
		req.Body = r.render(t.body, escapeValues(escapeMarkup))
	case looksLikeJSON || strings.Contains(contentType, "json"):
		req.Body = r.render(t.body, newJSONEscaper())
	case strings.Contains(contentType, "x-www-form-urlencoded"):
		req.Body = r.render(t.body, escapeValues(escapeURL))
	default:
		req.Body = r.text(t.body)
	}
	return req, checkURL(req.URL)
}

// escapeURL escapes a value for use in a path segment or a query.
func escapeURL(value string) string { return strings.ReplaceAll(url.QueryEscape(value), "+", "%20") }

func controlToSpace(r rune) rune {
	if unicode.IsControl(r) {
		return ' '
	}
	return r
}

// newJSONEscaper returns an escaper for one JSON document. Inside a string literal, it escapes the
// value. Elsewhere it emits exactly one scalar.
func newJSONEscaper() escaper {
	var inString, afterBackslash bool
	return func(s segment, text string) string {
		switch {
		case s.variable == "":
			for _, c := range []byte(text) {
				if c == '"' && !afterBackslash {
					inString = !inString
				}
				afterBackslash = c == '\\' && !afterBackslash
			}
			return text
		case inString:
			quoted := quoteJSON(text)
			text = quoted[1 : len(quoted)-1]
			if afterBackslash { // a dangling backslash would cancel the value's first escape
				text = `\` + text
				afterBackslash = false
			}
			return text
		case s.isJSON, json.Valid([]byte(text)) && !strings.ContainsAny(text, `"{[`):
			return text
		}
		return quoteJSON(text)
	}
}
