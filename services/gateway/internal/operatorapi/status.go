package operatorapi

import (
	"context"
	"net/http"

	"github.com/apiary-relay/apiary/pkg/clusterstatus"
	statusv1 "github.com/apiary-relay/apiary/proto/gen/apiary/status/v1"
)

// status serves GET /operator/status. With ?diagnose=true, the response includes findings.
func (a *API) status(ctx context.Context, r *http.Request, _ []byte) (any, error) {
	resp, err := a.Status.GetStatus(ctx, &statusv1.GetStatusRequest{Diagnose: r.URL.Query().Get("diagnose") == "true"})
	if err != nil {
		return nil, err
	}
	return clusterstatus.JSON(resp)
}
