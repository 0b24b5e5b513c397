// Package importer implements the import, export and sync commands on top of ingest's
// ImportService. Commands that import from other systems build on its Destination.
package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"time"

	"github.com/cenkalti/backoff/v7"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/platform/rpc"
	"github.com/apiary-relay/apiary/pkg/platform/serviceauth"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
	"github.com/apiary-relay/apiary/services/apiary/internal/control"
)

const (
	// callTimeout limits one attempt of an RPC.
	callTimeout = 5 * time.Minute
	// retryTimeout is how long a command waits for a service that has become unavailable.
	retryTimeout = time.Minute
)

// communityFlags select a community and the ingest service that stores it.
type communityFlags struct {
	control.Flags `embed:""`

	Ingest string `help:"Address of an ingest replica, to use a cluster instead of the local server." env:"-" placeholder:"HOST:PORT"`
	Host   string `arg:"" help:"Hostname of the community."`
}

// community is a connection to ingest on behalf of one community.
type community struct {
	conn         *grpc.ClientConn
	ingest       ingestv1.ImportServiceClient
	id           tenant.ID
	host, access string
	relayKey     []byte
}

// dial calls do with a connection to a service. remote is the value of the service's flag.
func (f *communityFlags) dial(service, remote string, do func(*grpc.ClientConn) error) error {
	return f.WithTarget(service, remote, func(target string, credentials *serviceauth.Credentials) error {
		conn, err := rpc.Dial(target, rpc.Deps{Credentials: credentials, Service: service})
		if err != nil {
			return command.Usagef("--%s: %v", service, err)
		}
		defer conn.Close()
		return do(conn)
	})
}

func (f *communityFlags) with(ctx context.Context, do func(*community) error) error {
	return f.withOr(ctx, nil, do)
}

// creator creates a community through ingest.
type creator func(context.Context, *grpc.ClientConn) (*ingestv1.FindCommunityResponse, error)

// withOr is like with, but gets a community that does not exist from create, unless that is nil.
func (f *communityFlags) withOr(ctx context.Context, create creator, do func(*community) error) error {
	return f.dial("ingest", f.Ingest, func(conn *grpc.ClientConn) error {
		ingest := ingestv1.NewImportServiceClient(conn)
		ctx, cancel := context.WithTimeout(ctx, retryTimeout)
		defer cancel()
		found, err := ingest.FindCommunity(ctx, &ingestv1.FindCommunityRequest{Host: f.Host})
		if status.Code(err) == codes.NotFound && create != nil {
			if found, err = create(ctx, conn); err != nil {
				return err
			}
		}
		if err != nil {
			return control.Explain("look up "+f.Host, "ingest", err)
		}
		return do(&community{conn, ingest, tenant.ID(found.GetCommunity()), f.Host, found.GetAccess(), found.GetRelayKey()})
	})
}

// Call makes an RPC and retries transient failures.
func Call[Req, Resp any](
	ctx context.Context, op string, method func(context.Context, Req, ...grpc.CallOption) (Resp, error), req Req,
) (Resp, error) {
	resp, err := retry(ctx, func(ctx context.Context) (Resp, error) { return method(ctx, req) })
	if err != nil {
		return resp, command.WithCode(command.CodeOf(err), fmt.Errorf("%s: %s", op, status.Convert(err).Message()))
	}
	return resp, nil
}

// retry calls do until it succeeds or fails permanently, for up to retryTimeout.
func retry[T any](ctx context.Context, do func(context.Context) (T, error)) (T, error) {
	result, err := backoff.Retry(ctx, func() (T, error) {
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		result, err := do(ctx)
		rejected, ok := errors.AsType[*client.RejectedError](err)
		if ok && rejected.Temporary() || status.Code(err) == codes.Unavailable {
			return result, err
		}
		return result, backoff.Permanent(err)
	}, backoff.WithMaxElapsedTime(retryTimeout))
	return result, backoff.LastError(err)
}

// scan calls visit for each event created from since to until, oldest first. A nil bound is open.
func (c *community) scan(ctx context.Context, since, until *int64, visit func(*ingestv1.ExportedEvent) error) error {
	req := &ingestv1.ExportEventsRequest{
		Community: int64(c.id), Since: *cmp.Or(since, new(int64(math.MinInt64))),
		Until: *cmp.Or(until, new(int64(math.MaxInt64))),
	}
	for {
		page, err := Call(ctx, "read events", c.ingest.ExportEvents, req)
		if err != nil || len(page.GetEvents()) == 0 {
			return err
		}
		for _, e := range page.GetEvents() {
			if err := visit(e); err != nil {
				return err
			}
			req.Since = e.GetCreatedAt()
			req.AfterId = e.GetId()
		}
	}
}

// writeLine writes JSON on one line, overwriting raw. Line breaks can occur only between tokens.
func writeLine(w io.Writer, raw []byte) error {
	_, err := w.Write(append(slices.DeleteFunc(raw, func(b byte) bool { return b == '\n' || b == '\r' }), '\n'))
	return err
}
