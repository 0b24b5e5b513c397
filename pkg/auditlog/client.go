package auditlog

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/cenkalti/backoff/v5"
	"golang.org/x/mod/sumdb/tlog"

	"github.com/apiary-relay/apiary/pkg/nostr/client"
)

const (
	// MaxPageSize is the maximum limit of GET /audit/entries.
	MaxPageSize = 5000
	// requestTimeout limits one request, including its retries.
	requestTimeout = time.Minute
)

// Status is the response of GET /audit/checkpoint.
type Status struct {
	SignedCheckpoint
	// First is the sequence number of the oldest entry that has not been pruned.
	First int64 `json:"first"`
}

// Page is the response of GET /audit/entries.
type Page struct {
	// Entries holds the exact line of each entry.
	Entries []json.RawMessage `json:"entries"`
	// Next is the cursor of the next page, or nil on the last page. A filtered page can be empty
	// without being the last.
	Next *int64 `json:"next"`
}

// Proof is the response of GET /audit/proof: an RFC 6962 inclusion or consistency proof.
type Proof struct {
	Hashes []tlog.Hash `json:"hashes"`
}

// Client reads a log from a relay. It retries rate-limited requests and server errors for up to 30
// seconds. It is safe for concurrent use.
type Client struct{ HTTP *client.HTTPClient }

func (c Client) get(ctx context.Context, path string, result any) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	_, err := backoff.Retry(ctx, func() (none struct{}, err error) {
		err = c.HTTP.Call(ctx, http.MethodGet, path, nil, result)
		if e, ok := errors.AsType[*client.RejectedError](err); ok &&
			(e.StatusCode == http.StatusTooManyRequests || e.StatusCode > http.StatusInternalServerError) {
			return none, err
		}
		return none, backoff.Permanent(err)
	}, backoff.WithMaxElapsedTime(requestTimeout/2))
	return err
}

// Checkpoint fetches the latest checkpoint and verifies its signature. If saved is not nil, it also
// verifies that the log has the same key and has only grown since then.
func (c Client) Checkpoint(ctx context.Context, saved *SignedCheckpoint) (status Status, head Checkpoint, err error) {
	if err := c.get(ctx, "/audit/checkpoint", &status); err != nil {
		return status, head, fmt.Errorf("fetch audit checkpoint: %w", err)
	}
	if head, err = status.Open(); err != nil || saved == nil {
		return status, head, err
	}
	old, err := openTrusted(*saved, head)
	if err != nil {
		return status, head, err
	}
	if old.Size > 0 {
		var proof Proof
		if err := c.get(ctx, fmt.Sprintf("/audit/proof?old_size=%d&size=%d", old.Size, head.Size), &proof); err != nil {
			return status, head, fmt.Errorf("fetch consistency proof: %w", err)
		}
		if tlog.CheckTree(proof.Hashes, head.Size, head.Root, old.Size, old.Root) != nil {
			return status, head, errRewritten(0, old.Size, "saved")
		}
	}
	if status.Key != saved.Key {
		return status, head, fmt.Errorf("the entries are consistent, but %w", errKeyChanged)
	}
	return status, head, nil
}

// InclusionProof fetches the proof that entry seq is in the tree of the given size. Verify it with
// tlog.CheckRecord.
func (c Client) InclusionProof(ctx context.Context, seq, size int64) (tlog.RecordProof, error) {
	var proof Proof
	if err := c.get(ctx, fmt.Sprintf("/audit/proof?seq=%d&size=%d", seq, size), &proof); err != nil {
		return nil, fmt.Errorf("fetch inclusion proof: %w", err)
	}
	return proof.Hashes, nil
}

// Entries yields the unverified lines that match the parameters of GET /audit/entries, across all
// pages. It stops after an error.
func (c Client) Entries(ctx context.Context, params url.Values) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		query := url.Values{"limit": {strconv.Itoa(MaxPageSize)}}
		maps.Copy(query, params)
		for {
			var page Page
			if err := c.get(ctx, "/audit/entries?"+query.Encode(), &page); err != nil {
				yield(nil, fmt.Errorf("fetch audit entries: %w", err))
				return
			}
			for _, line := range page.Entries {
				if !yield(line, nil) {
					return
				}
			}
			if page.Next == nil {
				return
			}
			query.Set("cursor", strconv.FormatInt(*page.Next, 10))
		}
	}
}

// Export writes a Header and the retained entries from sequence number from to the latest
// checkpoint, as JSON Lines. It does not verify them, so that a damaged log can be preserved as
// evidence.
func (c Client) Export(ctx context.Context, w io.Writer, from int64) (Summary, error) {
	status, head, err := c.Checkpoint(ctx, nil)
	if err != nil {
		return Summary{}, err
	}
	if from < 0 || from > head.Size {
		return Summary{}, fmt.Errorf("cannot export from entry %d: the log has %d entries", from, head.Size)
	}
	from = max(from, status.First)
	header := Header{status.SignedCheckpoint, Frontier{Size: from}}
	if header.Omitted.Hashes, err = c.InclusionProof(ctx, from, from+1); err != nil {
		return Summary{}, err
	}
	out := bufio.NewWriter(w)
	if err := json.NewEncoder(out).Encode(header); err != nil {
		return Summary{}, err
	}
	params := url.Values{"from": {strconv.FormatInt(from, 10)}, "to": {strconv.FormatInt(head.Size, 10)}}
	for line, err := range c.Entries(ctx, params) {
		if err == nil {
			_, err = out.Write(append(line, '\n'))
		}
		if err != nil {
			return Summary{}, err
		}
	}
	return Summary{head, from}, out.Flush()
}
