package routes

import (
	"fmt"
	"net/url"
	"strconv"
	"time"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/nostr/nip19"
)

// params reads query parameters, each at most once, and keeps the first error for finish.
type params struct {
	unread url.Values
	err    error
}

func parseParams(query string) *params {
	values, err := url.ParseQuery(query)
	p := &params{unread: values}
	if err != nil {
		p.fail("malformed query string")
	}
	return p
}

func (p *params) fail(message string) {
	if p.err == nil {
		p.err = fault.New(fault.Invalid, message)
	}
}

// finish returns the first error. It rejects unread parameters, so that a misspelled filter does
// not silently match everything.
func (p *params) finish() error {
	for name := range p.unread {
		p.fail(fmt.Sprintf("unknown parameter %.32q", name))
	}
	return p.err
}

func (p *params) text(name string) string {
	defer p.unread.Del(name)
	if len(p.unread[name]) > 1 {
		p.fail(name + " must not be repeated")
	}
	return p.unread.Get(name)
}

func (p *params) integer(name string, fallback, minimum, maximum int64) int64 {
	text := p.text(name)
	if text == "" {
		return fallback
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < minimum || n > maximum {
		p.fail(fmt.Sprintf("%s must be an integer from %d to %d", name, minimum, maximum))
	}
	return n
}

func (p *params) time(name string) time.Time {
	text := p.text(name)
	t, err := time.Parse(time.RFC3339, text)
	if err != nil && text != "" {
		p.fail(name + " must be an RFC 3339 time, such as 2026-01-31T09:00:00Z")
	}
	return t
}

// pubkey returns a public key in hex, or "" if the parameter is absent.
func (p *params) pubkey(name string) string {
	text := p.text(name)
	if text == "" {
		return ""
	}
	key, err := nip19.ParsePubKey(text)
	if err != nil {
		p.fail(name + " must be a public key, in hex or as npub")
	}
	return key.String()
}
