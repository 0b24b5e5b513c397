package git_test

import (
	"context"
	"io"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/apiary-relay/apiary/pkg/model/gitrepo"
	"github.com/apiary-relay/apiary/pkg/platform/objstore"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	importerv1 "github.com/apiary-relay/apiary/proto/gen/apiary/importer/v1"
	"github.com/apiary-relay/apiary/services/media/internal/git"
)

// importStream is the server's side of an import.
type importStream struct {
	grpc.ServerStream
	t         *testing.T
	requests  []*importerv1.ImportRepositoryRequest
	rejection string
}

func (s *importStream) Context() context.Context { return s.t.Context() }

func (s *importStream) Recv() (*importerv1.ImportRepositoryRequest, error) {
	if len(s.requests) == 0 {
		return nil, io.EOF
	}
	next := s.requests[0]
	s.requests = s.requests[1:]
	return next, nil
}

func (s *importStream) SendAndClose(resp *importerv1.ImportRepositoryResponse) error {
	s.rejection = resp.GetRejection()
	return nil
}

func TestImport_ReplacesOnlyItsOwnHistory(t *testing.T) {
	f := newFixture(t, objstore.Config{})
	f.cfg.MaxRepoSize = 40 << 10
	f.catalog.MaxRepositorySize = 10 << 10
	r := f.start()
	source := nostrtest.PubKey("source")
	send := func(commits int) string {
		tip := f.local.Commit("main", "", commits)
		pack := f.pack(strings.Fields(f.local.Git("rev-list", "--objects", "--no-object-names", tip))...)
		header := &importerv1.RepositoryHeader{
			Community: 1, Name: "site", SourceKey: source[:], Refs: map[string]string{"refs/heads/main": tip},
			PackSizes: []int64{int64(len(pack))},
		}
		stream := &importStream{t: t}
		stream.requests = []*importerv1.ImportRepositoryRequest{{Header: header}, {Data: []byte(pack)}}
		require.NoError(t, (&git.Importer{Server: r.Server}).ImportRepository(stream))
		return stream.rejection
	}
	require.Contains(t, send(30), "size limit of 40 KiB")
	require.Contains(t, send(6), "size limit of 10 KiB")
	require.Empty(t, send(1))
	require.Empty(t, send(1))
	require.Len(t, f.collect(), 1)

	pushed := f.local.Commit("main", "main", 1)
	f.local.Git("push", r.url, "main")
	require.Contains(t, send(1), "someone has pushed")
	require.Len(t, f.collect(), 2)
	require.Contains(t, f.local.Git("ls-remote", r.url), pushed)
}

func TestImport_LimitsTheNumberOfRefs(t *testing.T) {
	t.Parallel()
	f := newFixture(t, objstore.Config{})
	source := nostrtest.PubKey("source")
	header := &importerv1.RepositoryHeader{Community: 1, Name: "site", SourceKey: source[:], Refs: map[string]string{}}
	for i := range gitrepo.MaxRefs + 1 {
		header.Refs["refs/heads/"+strconv.Itoa(i)] = strings.Repeat("a", 40)
	}
	stream := &importStream{t: t, requests: []*importerv1.ImportRepositoryRequest{{Header: header}}}
	require.NoError(t, (&git.Importer{Server: f.start().Server}).ImportRepository(stream))
	require.Contains(t, stream.rejection, gitrepo.ErrTooManyRefs.Error())
}
