package auditlog

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"time"

	"github.com/cenkalti/backoff/v7"
	"golang.org/x/mod/sumdb/tlog"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
)

// requestTimeout limits one request, including its retries.
const requestTimeout = time.Minute

// Status is the state of a log.
type Status struct {
	SignedCheckpoint
	// First is the sequence number of the oldest entry that has not been pruned.
	First int64 `json:"first"`
}

// Client reads a log from a relay. It retries rate-limited requests and server errors for up to 30
// seconds. It is safe for concurrent use.
type Client struct{ HTTP *client.HTTPClient }

// Send implements api.Client.
func (c Client) Send(ctx context.Context, request api.Request, result any) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	_, err := backoff.Retry(ctx, func() (none struct{}, err error) {
		err = c.HTTP.Send(ctx, request, result)
		if e, ok := errors.AsType[*client.RejectedError](err); ok &&
			(e.StatusCode == http.StatusTooManyRequests || e.StatusCode > http.StatusInternalServerError) {
			return none, err
		}
		return none, backoff.Permanent(err)
	}, backoff.WithMaxElapsedTime(requestTimeout/2))
	return backoff.LastError(err)
}

// Checkpoint fetches the latest checkpoint and verifies its signature. If saved is not nil, it also
// verifies that the log has the same key and has only grown since then.
func (c Client) Checkpoint(ctx context.Context, saved *SignedCheckpoint) (status Status, head Checkpoint, err error) {
	latest, err := api.GetAuditCheckpoint.Call(ctx, c, api.Empty{})
	if err != nil {
		return status, head, fmt.Errorf("fetch audit checkpoint: %w", err)
	}
	status = Status{SignedCheckpoint{Note: latest.Note, Key: latest.Key}, latest.First}
	if head, err = status.Open(); err != nil || saved == nil {
		return status, head, err
	}
	old, err := openTrusted(*saved, head)
	if err != nil {
		return status, head, err
	}
	if old.Size > 0 {
		proof, err := c.proof(ctx, api.ProofQuery{OldSize: &old.Size, Size: &head.Size})
		if err != nil {
			return status, head, fmt.Errorf("fetch consistency proof: %w", err)
		}
		if tlog.CheckTree(proof, head.Size, head.Root, old.Size, old.Root) != nil {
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
	proof, err := c.proof(ctx, api.ProofQuery{Seq: &seq, Size: &size})
	if err != nil {
		return nil, fmt.Errorf("fetch inclusion proof: %w", err)
	}
	return proof, nil
}

func (c Client) proof(ctx context.Context, query api.ProofQuery) ([]tlog.Hash, error) {
	proof, err := api.GetAuditProof.Call(ctx, c, query)
	hashes := make([]tlog.Hash, len(proof.Hashes))
	for i, hash := range proof.Hashes {
		if len(hash) != tlog.HashSize {
			return nil, errors.New("the relay sent a malformed hash")
		}
		hashes[i] = tlog.Hash(hash)
	}
	return hashes, err
}

// Entries yields the unverified lines that match query, across all pages. It stops after an error.
func (c Client) Entries(ctx context.Context, query api.AuditQuery) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		query := query
		query.Limit = cmp.Or(query.Limit, new(int64(api.MaxAuditPage)))
		for {
			page, err := api.ListAuditEntries.Call(ctx, c, query)
			if err != nil {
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
			query.Cursor = page.Next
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
	for line, err := range c.Entries(ctx, api.AuditQuery{From: from, To: &head.Size}) {
		if err == nil {
			_, err = out.Write(append(line, '\n'))
		}
		if err != nil {
			return Summary{}, err
		}
	}
	return Summary{head, from}, out.Flush()
}
