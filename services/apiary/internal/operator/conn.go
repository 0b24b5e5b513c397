package operator

import (
	"context"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	fanoutv1 "github.com/apiary-relay/apiary/proto/gen/apiary/fanout/v1"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
)

const portHint = "the default ports are 7401 for ingest and 7403 for search"

// knownServices identifies a process by one of its gRPC services.
var knownServices = []struct{ service, name string }{
	{"ingest", ingestv1.DirectoryService_ServiceDesc.ServiceName},
	{"search", searchv1.DirectoryService_ServiceDesc.ServiceName},
	{"fanout", fanoutv1.FanoutService_ServiceDesc.ServiceName},
}

// wrongServiceError reports that an address belongs to a different service.
type wrongServiceError struct{ actual string }

func (e *wrongServiceError) Error() string { return "the address belongs to " + e.actual }

// clientConn adds a timeout to each call and detects when the operator gave the address of the
// wrong service.
type clientConn struct{ *grpc.ClientConn }

// Invoke implements grpc.ClientConnInterface.
func (p clientConn) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	err := p.ClientConn.Invoke(ctx, method, args, reply, opts...)
	if s := status.Convert(err); s.Code() != codes.Unimplemented || !strings.HasPrefix(s.Message(), "unknown service") {
		return err
	}
	health := healthpb.NewHealthClient(p.ClientConn)
	for _, known := range knownServices {
		if _, err := health.Check(ctx, &healthpb.HealthCheckRequest{Service: known.name}); err == nil {
			return &wrongServiceError{known.service}
		}
	}
	return &wrongServiceError{"another service"}
}
