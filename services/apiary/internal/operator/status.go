package operator

import (
	"context"

	statusv1 "github.com/apiary-relay/apiary/proto/gen/apiary/status/v1"
)

// Status returns the state of all replicas, and their findings if diagnose is set.
func (d *Directory) Status(ctx context.Context, diagnose bool) (*statusv1.GetStatusResponse, error) {
	client := statusv1.NewStatusServiceClient(clientConn{d.conn})
	resp, err := client.GetStatus(ctx, &statusv1.GetStatusRequest{Diagnose: diagnose})
	if err != nil {
		return nil, Explain("get status", "ingest", err)
	}
	return resp, nil
}
