package gittest

import (
	"bytes"
	"compress/zlib"
	"crypto/sha1" //nolint:gosec // the pack format requires it
	"encoding/binary"
	"fmt"
)

// Object types in a pack; see gitformat-pack(5).
const (
	typeCommit = 1
	typeTree   = 2
	typeTag    = 4
)

// Bomb returns a valid pack with one commit, and the commit's ID, which depends on size. The pack also
// has n tags with names of size bytes. They compress to almost nothing, and git keeps all of them in
// memory while it checks the pack.
func Bomb(n, size int) (pack []byte, tip string) {
	const emptyTree = "4b825dc642cb6eb9a060e54bf8d69288fbee4904"
	const who = "T <t@example.com> 1000000000 +0000"
	pack = binary.BigEndian.AppendUint32([]byte("PACK\x00\x00\x00\x02"), uint32(n+2))
	pack = appendObject(pack, typeTree, nil)
	commit := fmt.Appendf(nil, "tree %s\nauthor %s\ncommitter %[2]s\n\n%d\n", emptyTree, who, size)
	pack = appendObject(pack, typeCommit, commit)
	tip = fmt.Sprintf("%x", sha1.Sum(fmt.Appendf(nil, "commit %d\x00%s", len(commit), commit))) //nolint:gosec // as above
	name := bytes.Repeat([]byte{'a'}, size)
	for i := range n {
		tag := fmt.Appendf(nil, "object %s\ntype commit\ntag %s\ntagger %s\n\n%d\n", tip, name, who, i)
		pack = appendObject(pack, typeTag, tag)
	}
	checksum := sha1.Sum(pack) //nolint:gosec // as above
	return append(pack, checksum[:]...), tip
}

func appendObject(pack []byte, objectType byte, content []byte) []byte {
	pack = append(pack, 0x80|objectType<<4|byte(len(content)&0xf))
	pack = binary.AppendUvarint(pack, uint64(len(content)>>4))
	out := bytes.NewBuffer(pack)
	compressor, _ := zlib.NewWriterLevel(out, zlib.BestSpeed) // the level is valid
	_, _ = compressor.Write(content)                          // a buffer accepts everything
	_ = compressor.Close()
	return out.Bytes()
}
