package cases

import (
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/tools/conformance/internal/client"
	"github.com/apiary-relay/apiary/tools/conformance/internal/model"
	"github.com/apiary-relay/apiary/tools/conformance/internal/suite"
)

// nip11 returns the NIP-11 cases. They run whenever the relay serves a document, even if
// supported_nips omits 11.
func nip11() []suite.Case {
	list := slices.Concat(documentCases, limitCases())
	for i := range list {
		run := list[i].Run
		list[i].NIP = 11
		list[i].Run = func(t *suite.T) {
			if t.Relay().Info == nil {
				t.Skip("the relay serves no NIP-11 document")
			}
			run(t)
		}
	}
	return list
}

var hex64 = regexp.MustCompile(`^[0-9a-f]{64}$`)

var documentCases = []suite.Case{
	{
		ID: "document/served", Required: true,
		Title: "the relay serves a NIP-11 document",
		Run: func(t *suite.T) {
			t.Check(len(t.Relay().Info.Raw) > 0, "fields", "an empty object")
		},
	},
	{
		ID: "document/supported-nips", Required: true,
		Title: "supported_nips is a list of unique numbers",
		Run: func(t *suite.T) {
			raw, present := t.Relay().Info.Raw["supported_nips"]
			if !present {
				t.Skip("there is no supported_nips")
			}
			var nips []int
			err := json.Unmarshal(raw, &nips)
			t.Check(err == nil, "a list of numbers", "%s", raw)
			unique := slices.Compact(slices.Sorted(slices.Values(nips)))
			t.Check(len(unique) == len(nips), "each number once", "%s", raw)
		},
	},
	{
		ID:    "document/lists-nip-1-and-11",
		Title: "supported_nips lists 1 and 11",
		Run: func(t *suite.T) {
			info := t.Relay().Info
			t.Check(info.Advertises(1) && info.Advertises(11), "1 and 11", "%v", info.NIPs)
		},
	},
	{
		ID: "document/types", Required: true,
		Title: "fields have the types of NIP-11",
		Run:   checkDocumentTypes,
	},
	{
		ID:    "document/media-type",
		Title: "the document's Content-Type is " + client.InfoType,
		Run: func(t *suite.T) {
			got := t.Relay().Info.Header.Get("Content-Type")
			t.Check(strings.HasPrefix(got, client.InfoType), client.InfoType, "%q", got)
		},
	},
	{
		ID: "document/cors", Required: true,
		Title: "the document is served with Access-Control-Allow-Origin",
		Run: func(t *suite.T) {
			got := t.Relay().Info.Header.Get("Access-Control-Allow-Origin")
			t.Check(got == "*" || got == "https://conformance.example", "* or the request's origin", "%q", got)
		},
	},
	{
		ID: "document/cors-headers", Required: true,
		Title: "the document or its preflight has Access-Control-Allow-Headers and -Methods",
		Run: func(t *suite.T) {
			preflight := request(t, http.MethodOptions, func(h http.Header) {
				h.Set("Origin", "https://conformance.example")
				h.Set("Access-Control-Request-Method", http.MethodGet)
				h.Set("Access-Control-Request-Headers", "accept")
			})
			for _, name := range []string{"Access-Control-Allow-Headers", "Access-Control-Allow-Methods"} {
				t.Check(t.Relay().Info.Header.Get(name) != "" || preflight.Get(name) != "", name, "missing from both responses")
			}
		},
	},
	{
		ID: "document/auth-required", Required: true,
		Title: "auth_required matches the relay's behavior",
		Run: func(t *suite.T) {
			advertised := t.Relay().Limits().AuthRequired
			if advertised == nil {
				t.Skip("auth_required is not advertised")
			}
			anon := t.Unauthenticated()
			_, end := anon.Request(model.Filter{Kinds: textKinds, Limit: new(1)})
			if !*advertised {
				t.Check(end.Label == client.LabelEOSE, "EOSE, because auth_required is false", "%s", end)
				return
			}
			t.Check(end.Label == client.LabelClosed && strings.HasPrefix(end.Message, "auth-required:"),
				"CLOSED auth-required:, because auth_required is true", "%s", end)
			anon.ExpectRejected(anon.Note("not authenticated"), "auth-required")
		},
	},
	{
		ID: "document/restricted-writes", Required: true,
		Title: "an unknown key can publish unless the document advertises a write restriction",
		Run: func(t *suite.T) {
			limits := t.Relay().Limits()
			isTrue := func(b *bool) bool { return b != nil && *b }
			if isTrue(limits.RestrictedWrites) || isTrue(limits.PaymentRequired) ||
				(limits.MinPowDifficulty != nil && *limits.MinPowDifficulty > 0) {
				t.Skip("the relay advertises a write restriction")
			}
			alice := t.User()
			alice.MustPublish(alice.Note("from an unknown key"))
		},
	},
}

// request sends an HTTP request without a body to the relay and returns the response headers.
func request(t *suite.T, method string, set func(http.Header)) http.Header {
	ctx, cancel := t.WithTimeout()
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, client.HTTPURL(t.Relay().URL), http.NoBody)
	t.Check(err == nil, "a request", "%v", err)
	set(req.Header)
	resp, err := t.Relay().HTTP().Do(req)
	t.Check(err == nil, "a response to "+method, "%v", err)
	defer resp.Body.Close()
	_, _ = io.Copy(io.Discard, io.LimitReader(resp.Body, 1<<20))
	return resp.Header
}

// checkDocumentTypes checks the type of each field that is present.
func checkDocumentTypes(t *suite.T) {
	raw := t.Relay().Info.Raw
	text := func(name string) string {
		var s string
		if value, present := raw[name]; present && string(value) != "null" {
			err := json.Unmarshal(value, &s)
			t.Check(err == nil, name+" to be a string", "%s", value)
		}
		return s
	}
	for _, name := range []string{"name", "description", "banner", "icon", "contact", "version", "terms_of_service"} {
		text(name)
	}
	for _, name := range []string{"pubkey", "self"} {
		key := text(name)
		t.Check(key == "" || hex64.MatchString(key), name+" to be 64 lowercase hex digits", "%q", key)
	}
	if software := text("software"); software != "" {
		u, err := url.Parse(software)
		t.Check(err == nil && u.Scheme != "", "software to be a URL", "%q", software)
	}
	value, present := raw["limitation"]
	if !present {
		return
	}
	var limits map[string]json.RawMessage
	err := json.Unmarshal(value, &limits)
	t.Check(err == nil, "limitation to be an object", "%s", value)
	for name, value := range limits {
		var dst any = new(int64)
		switch name {
		case "auth_required", "payment_required", "restricted_writes":
			dst = new(bool)
		default:
			if !strings.HasPrefix(name, "max_") && !strings.HasPrefix(name, "min_") && !strings.HasPrefix(name, "created_at_") {
				continue
			}
		}
		err := json.Unmarshal(value, dst)
		t.Check(err == nil, name+" to have the type given in NIP-11", "%s", value)
	}
}
