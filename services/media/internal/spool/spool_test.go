package spool

import (
	"crypto/sha256"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/fault"
)

func TestReceive_ReleasesSpaceAfterFailureAndClose(t *testing.T) {
	data := strings.Repeat("x", 2*chunkSize)
	s, err := New(t.TempDir(), 3*chunkSize)
	require.NoError(t, err)
	for range 3 {
		_, err := s.Receive(io.MultiReader(strings.NewReader(data), iotest.ErrReader(io.ErrUnexpectedEOF)), nil)
		require.ErrorIs(t, err, ErrRead)

		f, err := s.Receive(strings.NewReader(data), nil)
		require.NoError(t, err)
		require.EqualValues(t, sha256.Sum256([]byte(data)), f.Hash)
		_, err = s.Receive(strings.NewReader(data), nil)
		require.Equal(t, fault.Overloaded, fault.ReasonOf(err))
		f.Close()
	}
}

func TestReceive_RequiresMinimumRate(t *testing.T) {
	for bytesPerSecond, want := range map[int]error{1 << 10: ErrTooSlow, 8 << 10: nil} {
		synctest.Test(t, func(t *testing.T) {
			s, err := New(t.TempDir(), 1<<30)
			require.NoError(t, err)
			r, w := io.Pipe()
			go func() {
				var f *File
				if f, err = s.Receive(r, func() { r.Close() }); err == nil {
					f.Close()
				}
			}()
			for range 100 {
				<-time.After(time.Second)
				w.Write(make([]byte, bytesPerSecond))
			}
			w.Close()
			synctest.Wait()
			require.ErrorIs(t, err, want)
		})
	}
}
