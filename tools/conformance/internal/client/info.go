package client

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"mime"
	"net/http"
	"slices"
	"strings"
)

// Info is a relay's NIP-11 document. Missing or mistyped fields have their zero value.
type Info struct {
	// Header holds the HTTP response headers.
	Header http.Header
	// Raw holds all fields in undecoded form.
	Raw map[string]json.RawMessage
	// NIPs are the numbers in supported_nips.
	NIPs []int
	// Self is the relay's own public key, empty if it has none.
	Self string
	// Limitation holds the advertised limits.
	Limitation Limitation
}

// Limitation is the NIP-11 limitation object. Absent fields are nil.
type Limitation struct {
	MaxMessageLength    *int64 `json:"max_message_length"`
	MaxSubscriptions    *int64 `json:"max_subscriptions"`
	MaxFilters          *int64 `json:"max_filters"`
	MaxLimit            *int64 `json:"max_limit"`
	DefaultLimit        *int64 `json:"default_limit"`
	MaxSubIDLength      *int64 `json:"max_subid_length"`
	MaxEventTags        *int64 `json:"max_event_tags"`
	MaxContentLength    *int64 `json:"max_content_length"`
	MinPowDifficulty    *int64 `json:"min_pow_difficulty"`
	CreatedAtLowerLimit *int64 `json:"created_at_lower_limit"`
	CreatedAtUpperLimit *int64 `json:"created_at_upper_limit"`
	AuthRequired        *bool  `json:"auth_required"`
	PaymentRequired     *bool  `json:"payment_required"`
	RestrictedWrites    *bool  `json:"restricted_writes"`
}

// Advertises reports whether the document lists the NIP.
func (i *Info) Advertises(nip int) bool { return i != nil && slices.Contains(i.NIPs, nip) }

// InfoType is the media type of a NIP-11 document.
const InfoType = "application/nostr+json"

// HTTPURL converts a ws or wss URL to http or https.
func HTTPURL(url string) string {
	if rest, ok := strings.CutPrefix(url, "ws"); ok {
		return "http" + rest
	}
	return url
}

// maxInfo is the maximum size of the document, in bytes.
const maxInfo = 1 << 20

// FetchInfo fetches the NIP-11 document. It returns nil, nil if the relay does not serve one.
func FetchInfo(ctx context.Context, client *http.Client, url string) (*Info, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, HTTPURL(url), http.NoBody)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Accept", InfoType)
	req.Header.Set("Origin", "https://conformance.example")
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxInfo))
	if err != nil {
		return nil, fmt.Errorf("read the NIP-11 document: %w", err)
	}
	media, _, _ := mime.ParseMediaType(resp.Header.Get("Content-Type"))
	if resp.StatusCode != http.StatusOK || strings.HasPrefix(media, "text/html") {
		return nil, nil //nolint:nilnil // the document is optional
	}
	info := &Info{Header: resp.Header}
	if err := json.Unmarshal(body, &info.Raw); err != nil || info.Raw == nil {
		return nil, nil //nolint:nilnil // the response is not a NIP-11 document
	}
	info.parseFields()
	return info, nil
}

// parseFields fills in the typed fields from Raw. It decodes each one separately so that a type
// error does not affect the others.
func (i *Info) parseFields() {
	var nips []json.RawMessage
	_ = json.Unmarshal(i.Raw["supported_nips"], &nips)
	for _, raw := range nips {
		var n int
		if json.Unmarshal(raw, &n) == nil {
			i.NIPs = append(i.NIPs, n)
		}
	}
	_ = json.Unmarshal(i.Raw["self"], &i.Self)
	var limits map[string]json.RawMessage
	_ = json.Unmarshal(i.Raw["limitation"], &limits)
	for name, raw := range limits {
		field, err := json.Marshal(map[string]json.RawMessage{name: raw})
		if err == nil {
			_ = json.Unmarshal(field, &i.Limitation)
		}
	}
}
