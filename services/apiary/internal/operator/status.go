package operator

import (
	"context"

	"github.com/apiary-relay/apiary/pkg/rpc"
	"github.com/apiary-relay/apiary/pkg/serviceauth"
	statusv1 "github.com/apiary-relay/apiary/proto/gen/apiary/status/v1"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
	"github.com/apiary-relay/apiary/services/apiary/internal/serve"
)

// status returns the state of all replicas, and their findings if req asks for them.
func (t *target) status(
	ctx context.Context, req *statusv1.GetStatusRequest,
) (resp *statusv1.GetStatusResponse, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	err = t.WithTarget(serve.Ingest, t.Ingest, func(address string, credentials *serviceauth.Credentials) error {
		conn, err := rpc.Dial(address, rpc.Deps{Credentials: credentials, Service: serve.Ingest})
		if err != nil {
			return command.Usagef("--ingest: %v", err)
		}
		defer conn.Close()
		if resp, err = statusv1.NewStatusServiceClient(conn).GetStatus(ctx, req); err != nil {
			return Explain("get status", serve.Ingest, err)
		}
		return nil
	})
	return resp, err
}
