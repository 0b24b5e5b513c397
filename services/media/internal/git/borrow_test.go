package git_test

import (
	"bytes"
	"compress/zlib"
	"crypto/sha1"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/objstore"
	"github.com/apiary-relay/apiary/pkg/testkit/gittest"
)

// packOf returns a pack of encoded entries.
func packOf(entries ...[]byte) string {
	pack := binary.BigEndian.AppendUint32([]byte("PACK\x00\x00\x00\x02"), uint32(len(entries)))
	pack = append(pack, bytes.Join(entries, nil)...)
	sum := sha1.Sum(pack)
	return string(pack) + string(sum[:])
}

// deltaOn returns a pack's entry that copies an object of the given size and adds a line break.
func deltaOn(base string, size int) []byte {
	const refDelta, copyWithTwoSizeBytes = 7, 0xb0
	delta := binary.AppendUvarint(binary.AppendUvarint(nil, uint64(size)), uint64(size+1))
	delta = binary.LittleEndian.AppendUint16(append(delta, copyWithTwoSizeBytes), uint16(size))
	delta = append(delta, 1, '\n')
	id, _ := hex.DecodeString(base)
	entry := bytes.NewBuffer(append([]byte{refDelta<<4 | byte(len(delta))}, id...))
	compressor := zlib.NewWriter(entry)
	compressor.Write(delta)
	compressor.Close()
	return entry.Bytes()
}

func TestPush_RecoversNoEarlierDropByItsID(t *testing.T) {
	f := newFixture(t, objstore.Config{})
	r := f.start()
	lost := f.forcePush(r)
	f.share()
	bob := r
	bob.url = f.urlOf(r, "bob")
	var size int
	_, err := fmt.Sscan(f.local.Git("cat-file", "-s", lost), &size)
	require.NoError(t, err)
	content, err := f.local.Run("", "cat-file", "commit", lost)
	require.NoError(t, err)
	copied := f.local.Pipe(content+"\n", "hash-object", "-t", "commit", "--stdin")

	require.Contains(t, f.rawPush(bob, packOf(), lost, "found"), "builds on a dropped commit")
	require.Contains(t, f.rawPush(bob, packOf(deltaOn(lost, size)), copied, "found"), "builds on a dropped commit")
	gittest.Init(t).Fails("not our ref", "fetch", bob.url, lost)

	f.commit("main", f.local.Git("rev-parse", "main"), "Next", files{"README": "hello again"})
	f.local.Git("push", bob.url, "main")
	f.commit("kept", lost, "From an old clone", files{"more": "work"})
	f.local.Git("push", bob.url, "kept")
}
