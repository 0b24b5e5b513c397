package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
)

// user is an authenticated connection with its own random key. It works on raw frames, so latencies
// exclude client-side signature checks.
type user struct {
	*client.Conn
	secret *nostr.SecretKey
}

func connect(ctx context.Context, url string) (*user, error) {
	secret, err := nostr.GenerateSecretKey()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	conn, err := client.Dial(ctx, client.Config{URL: url, Key: secret})
	if err != nil {
		return nil, fmt.Errorf("connect: %w", err)
	}
	if err := conn.Authenticate(ctx); err != nil {
		conn.Close()
		return nil, err
	}
	return &user{Conn: conn, secret: secret}, nil
}

// samples holds latencies in milliseconds.
type samples []float64

func (s *samples) add(d time.Duration) { *s = append(*s, float64(d.Microseconds())/1000) }

// quantile returns the nearest-rank quantile for 0 ≤ q ≤ 1, or 0 if there are no samples.
func (s samples) quantile(q float64) float64 {
	if len(s) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(s))
	return sorted[min(len(sorted)-1, int(q*float64(len(sorted))))]
}
