package e2e_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/services/apiary"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// wantCallers returns the callers that may use a method. It is independent of the descriptors, so
// that widening an allow-list fails the test.
func wantCallers(method string) []string {
	for _, rule := range []struct{ prefix, callers string }{
		{"ingest.v1.AgentService/Attest", "gateway media"},
		{"ingest.v1.ImportService/", "operator"},
		{"ingest.v1.IdentityService/ClaimByEmail", "workflow"},
		{"ingest.v1.RelayService/AnnounceNotifications", "workflow"},
		{"ingest.v1.RelayService/PublishAsRelay", "workflow"},
		{"ingest.v1.RelayService/ResolveMentions", "workflow"},
		{"ingest.v1.RelayService/TranslateSlackIDs", "workflow"},
		{"ingest.v1.RelayService/SealWorkflowSecret", "workflow"},
		{"ingest.v1.RelayService/OpenWorkflowSecrets", "workflow"},
		{"ingest.v1.RelayService/PublishRepositoryState", "media"},
		{"search.v1.LogService/", "fanout"},
		{"search.v1.SearchService/CheckAccess", "gateway fanout audit"},
	} {
		if strings.HasPrefix(method, "/apiary."+rule.prefix) {
			return strings.Fields(rule.callers)
		}
	}
	return []string{"gateway"}
}

// grpcMethods returns the full name of every method in the protobuf package of a service.
func grpcMethods(service string) (names []string) {
	pkg := protoreflect.FullName("apiary." + service + ".v1")
	protoregistry.GlobalFiles.RangeFilesByPackage(pkg, func(file protoreflect.FileDescriptor) bool {
		for i := range file.Services().Len() {
			s := file.Services().Get(i)
			for j := range s.Methods().Len() {
				names = append(names, fmt.Sprintf("/%s/%s", s.FullName(), s.Methods().Get(j).Name()))
			}
		}
		return true
	})
	return names
}

// callEmpty opens a call of any kind, sends no request and returns the first result.
func callEmpty(t *testing.T, conn *grpc.ClientConn, method string) codes.Code {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method)
	require.NoError(t, err)
	require.NoError(t, stream.CloseSend())
	return status.Code(stream.RecvMsg(&emptypb.Empty{}))
}

func TestServiceAuth_EveryMethodAndCaller(t *testing.T) {
	t.Parallel()
	cluster := e2e.New(t)
	require.NotEmpty(t, grpcMethods("ingest"))
	for _, d := range apiary.Services(&apiary.Config{}) {
		for _, caller := range append(apiary.Callers(), "") {
			conn, err := cluster.Dial(caller, d.Name)
			require.NoError(t, err)
			for _, method := range grpcMethods(d.Name) {
				switch code := callEmpty(t, conn, method); {
				case caller == "":
					require.Equal(t, codes.Unauthenticated, code, "%s without a key", method)
				case !slices.Contains(wantCallers(method), caller):
					require.Equal(t, codes.PermissionDenied, code, "%s as %s", method, caller)
				default:
					require.NotContains(t, []codes.Code{codes.Unauthenticated, codes.PermissionDenied, codes.Unimplemented},
						code, "%s as %s; see Descriptor.Callers", method, caller)
				}
			}
			require.NoError(t, conn.Close())
		}
	}
}

// Other services must not be able to claim that they call for an operator.
func TestServiceAuth_EveryOperatorRouteAndCaller(t *testing.T) {
	t.Parallel()
	cluster := e2e.New(t)
	for _, route := range api.Routes() {
		if route.Caller != api.Operator || route.Service == api.Gateway {
			continue
		}
		for _, caller := range append(apiary.Callers(), "") {
			transport, err := cluster.Transport(caller, string(route.Service))
			require.NoError(t, err)
			direct := httpapi.Client{Transport: transport, Caller: httpapi.Caller{Operator: true}}
			err = direct.Send(t.Context(), api.Request{Route: route, Path: route.Path() + "?zz=1"}, new(any))
			require.Error(t, err)
			reached := fault.CodeOf(err) == errcode.UnknownParameter
			require.Equal(t, caller == "gateway" || caller == "operator", reached, "%s as %q: %v", route.Pattern, caller, err)
		}
	}
}
