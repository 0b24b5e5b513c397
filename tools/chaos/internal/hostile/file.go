package hostile

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"

	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/tools/internal/local"
	"github.com/apiary-relay/apiary/tools/internal/sim"
	"github.com/apiary-relay/apiary/tools/internal/sim/usage"
)

const (
	largeFileSize    = 1 << 30
	maxFileGrowthMiB = 100
)

// transferLargeFile uploads and downloads one file, and fails unless the relay streams it. It returns
// the growth of the relay's memory, in MiB. Call it before anything else has raised the peak.
func transferLargeFile(ctx context.Context, server *local.Server) (float64, error) {
	relay := client.NewHTTP(client.Config{URL: "http://" + server.Addr, Key: sim.NewKey()})
	defer relay.Close()
	before, _, err := usage.Process(server.PID)(ctx)
	if err != nil {
		return 0, err
	}
	hash, _ := hashOf(largeFile()) // generating cannot fail
	if _, err := relay.Upload(ctx, blossom.Upload, largeFile(), largeFileSize, hash); err != nil {
		return 0, err
	}
	body, _, err := relay.Download(ctx, hash.String())
	if err != nil {
		return 0, err
	}
	defer body.Close()
	got, err := hashOf(body)
	if got != hash {
		return 0, errors.Join(errors.New("the download differs from the upload"), err)
	}
	peak, err := usage.PeakMiB(server.PID)
	growth := peak - before.MemoryMiB
	if growth >= maxFileGrowthMiB {
		return 0, fmt.Errorf("memory grew by %.0f MiB, so the file was not streamed", growth)
	}
	return growth, err
}

// largeFile returns the same incompressible data on each call.
func largeFile() io.Reader { return io.LimitReader(rand.NewChaCha8([32]byte{}), largeFileSize) }

func hashOf(r io.Reader) (blossom.Hash, error) {
	hash := sha256.New()
	_, err := io.Copy(hash, r)
	return blossom.Hash(hash.Sum(nil)), err
}
