package supervise

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"time"
)

const (
	probeInterval = 50 * time.Millisecond
	probeTimeout  = 2 * time.Second
)

var errExited = errors.New("process exited before it was ready")

// awaitReady polls url until it responds, the process exits or ctx is done.
func awaitReady(ctx context.Context, url string, exited <-chan struct{}) error {
	if url == "" {
		return nil
	}
	client := &http.Client{Timeout: probeTimeout, Transport: &http.Transport{DisableKeepAlives: true}}
	defer client.CloseIdleConnections()
	ticker := time.NewTicker(probeInterval)
	defer ticker.Stop()
	for {
		last := probe(ctx, client, url)
		if last == nil {
			return nil
		}
		select {
		case <-exited:
			return errExited
		case <-ctx.Done():
			return fmt.Errorf("timed out waiting for readiness: %w", last)
		case <-ticker.C:
		}
	}
}

// awaitReadyUntil is like awaitReady but is canceled by closing stop.
func awaitReadyUntil(stop <-chan struct{}, url string, exited <-chan struct{}) error {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() {
		select {
		case <-stop:
			cancel()
		case <-ctx.Done():
		}
	}()
	return awaitReady(ctx, url, exited)
}

func probe(ctx context.Context, client *http.Client, url string) error {
	if address, ok := strings.CutPrefix(url, "tcp://"); ok {
		conn, err := (&net.Dialer{Timeout: probeTimeout}).DialContext(ctx, "tcp", address)
		if err != nil {
			return err
		}
		return conn.Close()
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return err
	}
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s returned %s", url, response.Status)
	}
	return nil
}
