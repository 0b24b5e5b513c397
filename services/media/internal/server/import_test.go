package server_test

import (
	"context"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	importerv1 "github.com/apiary-relay/apiary/proto/gen/apiary/importer/v1"
)

// importStream is the server's side of an import.
type importStream struct {
	grpc.ServerStream
	t         *testing.T
	requests  []*importerv1.ImportFileRequest
	rejection string
}

func (s *importStream) Context() context.Context { return s.t.Context() }

func (s *importStream) Recv() (*importerv1.ImportFileRequest, error) {
	if len(s.requests) == 0 {
		return nil, io.EOF
	}
	next := s.requests[0]
	s.requests = s.requests[1:]
	return next, nil
}

func (s *importStream) SendAndClose(resp *importerv1.ImportFileResponse) error {
	s.rejection = resp.GetRejection()
	return nil
}

func TestImport_StoresOnlyWhatItAccepts(t *testing.T) {
	f := newFixture(t, func(f *fixture) {
		f.cfg.MaxBlobSize = 1 << 10
		f.catalog.CommunityQuota = 4 << 10 // one file
		f.catalog.KeyQuota = 1
	})
	f.exec(`INSERT INTO ingest.vanished VALUES (1, $1, 100, '')`, key("gone"))
	send := func(declared, data string, uploaders ...[]byte) string {
		hash := hashOf(declared)
		stream := &importStream{t: t, requests: []*importerv1.ImportFileRequest{
			{Header: &importerv1.FileHeader{Community: 1, Sha256: hash[:], Uploaders: uploaders, UploadedAt: 100}},
			{Data: []byte(data)},
		}}
		require.NoError(t, f.importer.ImportFile(stream))
		return stream.rejection
	}
	alice := key("alice")
	large := strings.Repeat("x", 1025)
	program := "\x7fELF" + strings.Repeat("\x00", 100)
	bomb := "GIF89a\xff\xff\xff\xff\x00\x00\x00"
	require.Contains(t, send(bomb, bomb, alice), "the image is too large")
	require.Contains(t, send("data", "forged", alice), "does not match")
	require.Contains(t, send(large, large, alice), "1.0 KiB")
	require.Contains(t, send(program, program, alice), "not allowed")
	require.Contains(t, send("data", "data", slices.Repeat([][]byte{alice}, 101)...), "1 to 100 uploaders")
	require.Contains(t, send("data", "data", key("gone")), "asked to vanish")
	require.Empty(t, f.collectDue())

	require.Empty(t, send("data", "data", key("gone"), alice))
	require.Contains(t, send("more", "more", alice), "community's storage quota")
	require.Equal(t, "data", f.user(openHost, "alice").get("data").body)
	f.user(openHost, "alice").delete("data").is(204)
	require.Empty(t, f.collect(), "the vanished uploader must not keep the file")
}
