package client

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/negentropy"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
)

const (
	// negMessageBytes keeps a hex-encoded message within strfry's default frame limit of 128 KiB.
	negMessageBytes = 60_000
	// negTimeout limits each round trip. A relay without NIP-77 never responds.
	negTimeout = time.Minute
	// maxNegRounds and maxNegIDs stop a relay that never finishes.
	maxNegRounds = 100_000
	maxNegIDs    = 20_000_000
)

// Reconcile compares local with the relay's events that match filter, and adds the differences to
// diff (NIP-77). It transfers no events. A NEG-ERR response is a *RejectedError.
func (c *Client) Reconcile(
	ctx context.Context, filter nostr.Filter, local negentropy.Set, diff *negentropy.Diff,
) error {
	sub := c.register()
	defer sub.unregister()
	request := wire.AppendNegOpen(nil, sub.ID, filter, local.Initiate())
	for round := 0; round < maxNegRounds && len(diff.Need) <= maxNegIDs; round++ {
		if err := c.conn.Write(ctx, request); err != nil {
			return err
		}
		waitCtx, cancel := context.WithTimeout(ctx, negTimeout)
		frame, err := sub.NextFrame(waitCtx)
		cancel()
		if err != nil {
			return fmt.Errorf("wait for NIP-77 response: %w", err)
		}
		if frame.Label != wire.LabelNegMsg {
			return &RejectedError{Message: frame.Message}
		}
		next, err := local.Continue(frame.Negentropy, negMessageBytes, diff)
		if next == nil {
			return errors.Join(err, c.conn.Write(ctx, wire.AppendNegClose(nil, sub.ID)))
		}
		request = wire.AppendNegMsg(request[:0], sub.ID, next)
	}
	return ErrOverflow
}
