package bus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
)

// Check reports why there is no connection.
func (b *Bus) Check(ctx context.Context) error {
	if !b.Connected() {
		// The client reports dial errors to a handler, and handshake errors only through LastError.
		cause := cmp.Or(b.conn.LastError(), b.connectFailure.Get(), errors.New("connecting"))
		return fmt.Errorf("%w: %w; check --nats.url, the credentials and the certificates", ErrDisconnected, cause)
	}
	return b.roundTrip(ctx)
}

// Authenticated reports whether the current server requires its clients to authenticate.
func (b *Bus) Authenticated() bool { return b.conn.AuthRequired() }

// Encrypted reports whether the current connection uses TLS.
func (b *Bus) Encrypted() bool {
	_, err := b.conn.TLSConnectionState()
	return err == nil
}
