package operator

import (
	"context"

	statusv1 "github.com/apiary-relay/apiary/proto/gen/apiary/status/v1"
)

// Status returns the state of all replicas, and their findings if req asks for them.
func (d *Directory) Status(ctx context.Context, req *statusv1.GetStatusRequest) (*statusv1.GetStatusResponse, error) {
	client := statusv1.NewStatusServiceClient(clientConn{d.conn})
	resp, err := client.GetStatus(ctx, req)
	if err != nil {
		return nil, Explain("get status", "ingest", err)
	}
	return resp, nil
}
