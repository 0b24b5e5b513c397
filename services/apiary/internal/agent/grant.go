package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/sdk"
)

// This file asks the relay what a turn may do with the remotes that the owner has granted to its channel (ADR 164).

const (
	// channelDigits is the length of the part of a fingerprint that stays when its channel widens.
	channelDigits = 16
	// remoteTimeout limits each question to the relay. The report of an accepted push can outlast the turn.
	remoteTimeout = 30 * time.Second

	// The notes do not name the repository, which the thread's readers may not see.
	withheldNote = "\n\n(I cannot use this channel's repository, because people can read the channel who cannot join " +
		"it. Its admin can make it private.)"
	widenedNote = "\n\n(I cannot use this channel's repository, because the channel has been opened to more people. " +
		"If they may all see the code, my owner can run `apiary agent channels`, and restart me with the new " +
		"fingerprint in `--repository`.)"
)

// openRemotes must succeed before a turn gets its remotes, or files that it has fetched from them. The relay then
// ends the turn if it loses them.
func (t *turn) openRemotes(ctx context.Context) error {
	if len(t.remotesOf(t.claim.Turn)) == 0 {
		return nil
	}
	use := api.RemoteUse{Turn: t.claim.Turn.ID, Fingerprint: t.claim.Turn.Fingerprint}
	if err := t.useRemote(ctx, use); err != nil {
		return fmt.Errorf("ask for this channel's repositories: %w", err)
	}
	return nil
}

// authorizePush returns nil if the relay allows a push, and has recorded it.
func (p *proxy) authorizePush(ctx context.Context, push api.RemotePush) error {
	use := api.RemoteUse{Turn: p.turn.ID, Fingerprint: p.turn.Fingerprint, Push: &push}
	err := p.host.useRemote(ctx, use)
	if errors.Is(err, sdk.ErrDenied) {
		return refusal(fmt.Sprintf("Blocked a push: %v.", err))
	}
	if err != nil {
		return fmt.Errorf("ask the relay about a push: %w", err)
	}
	return nil
}

// useRemote retries for up to remoteTimeout, unless the relay does not know the operation.
func (h *host) useRemote(ctx context.Context, use api.RemoteUse) error {
	ctx, cancel := context.WithTimeout(ctx, remoteTimeout)
	defer cancel()
	isTemporary := func(err error) bool { return sdk.IsTemporary(err) && !errors.Is(err, sdk.ErrNoCommunity) }
	err := h.relay.Retry(ctx, isTemporary, func() error {
		_, err := api.UseRemote.Call(ctx, h.relay.HTTP(), use)
		return err
	})
	if errors.Is(err, sdk.ErrNoCommunity) {
		return fmt.Errorf("%w; the relay must not be older than the harness", err)
	}
	return err
}

// auditPush tells the relay that the host has accepted a push.
func (p *proxy) auditPush(ctx context.Context, push api.RemotePush) {
	push.Accepted = true
	if err := p.authorizePush(context.WithoutCancel(ctx), push); err != nil {
		p.host.Log.ErrorContext(ctx, "recording a push failed", slog.Any("error", err))
	}
}

// explainLostRemotes returns Markdown for the end of a reply, if the turn lacks a remote that the owner has granted
// to its channel.
func (h *host) explainLostRemotes(turn *api.Turn) string {
	usable := map[string]bool{}
	for _, r := range h.remotesOf(turn) {
		usable[r.url()] = true
	}
	for _, r := range h.remotes {
		switch id := r.channel[:channelDigits]; {
		case id == fmt.Sprintf("%.*s", channelDigits, turn.WithheldFingerprint):
			return withheldNote
		case id == fmt.Sprintf("%.*s", channelDigits, turn.Fingerprint) && !usable[r.url()]:
			return widenedNote
		}
	}
	return ""
}
