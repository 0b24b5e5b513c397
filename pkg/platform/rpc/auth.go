package rpc

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	grpcpeer "google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/platform/serviceauth"
)

// tokenHeader carries the service token. Proxied requests use Authorization for the end user.
const tokenHeader = "apiary-token"

// retiredHeader lists the retired service keys in the response to a health watch. The gateway and
// fanout have no database, so they learn of those keys from one of their peers.
const retiredHeader = "apiary-retired-keys"

// HTTP is the entry in Callers that allows requests to the HTTP handler.
const HTTP = "HTTP"

// Callers is a server's allow-list. It maps a caller's name to full method names
// ("/pkg.Service/Method"), gRPC service names ("pkg.Service") and HTTP. Every authenticated caller
// may check the server's health, even with a retired key.
type Callers map[string][]string

// tokenSource implements credentials.PerRPCCredentials.
type tokenSource struct{ deps Deps }

func (t tokenSource) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{tokenHeader: t.deps.Credentials.Token(t.deps.Service)}, nil
}

func (tokenSource) RequireTransportSecurity() bool { return false }

// authorize returns the name of the caller, or a gRPC status error unless token permits a call to
// method. addr is only logged.
func (s *Server) authorize(ctx context.Context, token, method, addr string) (string, error) {
	if s.opts.Credentials == nil {
		return "", nil
	}
	service, _, _ := strings.Cut(strings.TrimPrefix(method, "/"), "/")
	caller, err := s.opts.Credentials.Verify(token, s.opts.Service)
	allowed := s.opts.Callers[caller]
	switch {
	case err != nil:
		err = status.Error(codes.Unauthenticated, err.Error())
	case service == healthpb.Health_ServiceDesc.ServiceName:
	case caller == serviceauth.Retired:
		err = status.Error(codes.Unauthenticated, "the caller's key is retired")
	case !slices.Contains(allowed, method) && !slices.Contains(allowed, service):
		err = status.Errorf(codes.PermissionDenied, "%s is not allowed to call %s", caller, method)
	case caller == serviceauth.Operator:
		pubkey, _, _ := strings.Cut(token, ".")
		s.opts.Log.LogAttrs(ctx, slog.LevelInfo, "operator call",
			slog.String("method", method), slog.String("addr", addr), slog.String("pubkey", pubkey))
	}
	if err != nil {
		s.deniedLog.LogAttrs(ctx, slog.LevelWarn, "internal call denied",
			slog.String("method", method), slog.String("addr", addr), slog.Any("error", err))
	}
	return caller, err
}

// authorizeGRPC is a tap handle. Unlike an interceptor, it runs before the request is read.
func (s *Server) authorizeGRPC(ctx context.Context, info *tap.Info) (context.Context, error) {
	var addr string
	if p, ok := grpcpeer.FromContext(ctx); ok {
		addr = p.Addr.String()
	}
	_, err := s.authorize(ctx, strings.Join(info.Header[tokenHeader], ","), info.FullMethodName, addr)
	return ctx, err
}

// healthServer adds retiredHeader to the standard health service.
type healthServer struct {
	*health.Server
	credentials *serviceauth.Credentials
}

func (h healthServer) Watch(req *healthpb.HealthCheckRequest, stream healthpb.Health_WatchServer) error {
	if h.credentials != nil {
		stream = &healthWatch{Health_WatchServer: stream, credentials: h.credentials}
	}
	return h.Server.Watch(req, stream)
}

// healthWatch sends nothing while the replica starts, because it has not read the retired keys yet, and a
// stream has only one header. The caller counts the replica as unavailable meanwhile.
type healthWatch struct {
	healthpb.Health_WatchServer
	credentials *serviceauth.Credentials
	hasHeader   bool
}

func (w *healthWatch) Send(resp *healthpb.HealthCheckResponse) error {
	if !w.hasHeader {
		if resp.GetStatus() == healthpb.HealthCheckResponse_NOT_SERVING {
			return nil
		}
		if err := w.SetHeader(metadata.MD{retiredHeader: w.credentials.RetiredKeys()}); err != nil {
			return err
		}
		w.hasHeader = true
	}
	return w.Health_WatchServer.Send(resp)
}

type operatorKey struct{}

// FromOperator reports whether the HTTP request with this context was sent with the operator's key.
func FromOperator(ctx context.Context) bool { return ctx.Value(operatorKey{}) == true }

// authorizeHTTP responds with 403 to requests from callers that may not use the HTTP handler.
func (s *Server) authorizeHTTP(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		token := r.Header.Get(tokenHeader)
		caller, err := s.authorize(r.Context(), token, HTTP+"/"+r.Method+" "+loggedPath(r), r.RemoteAddr)
		if err != nil {
			message := status.Convert(err).Message()
			if token == "" {
				message = "this is an internal port; send the request to the gateway, or set --auth.key-file"
			}
			w.Header().Set("Connection", "close") // respond without waiting for the body
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(http.StatusForbidden)
			_ = json.NewEncoder(w).Encode(map[string]any{"error": message, "code": errcode.Forbidden})
			return
		}
		r.Header.Del(tokenHeader) // handlers may store or echo headers
		next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), operatorKey{}, caller == serviceauth.Operator)))
	})
}

// loggedPath omits the paths of communities, which can be secrets.
func loggedPath(r *http.Request) string {
	if strings.HasPrefix(r.URL.Path, "/operator/") {
		return r.URL.Path
	}
	return "request"
}
