package rpc

import (
	"context"
	"log/slog"
	"net/http"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	grpcpeer "google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"

	"github.com/apiary-relay/apiary/pkg/serviceauth"
)

// tokenHeader carries the service token. Proxied requests use Authorization for the end user.
const tokenHeader = "apiary-token"

// HTTP is the entry in Callers that allows requests to the HTTP handler.
const HTTP = "HTTP"

// Callers is a server's allow-list. It maps a caller's name to full method names
// ("/pkg.Service/Method"), gRPC service names ("pkg.Service") and HTTP. Every authenticated caller
// may check the server's health.
type Callers map[string][]string

// tokenSource implements credentials.PerRPCCredentials.
type tokenSource struct{ deps Deps }

func (t tokenSource) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{tokenHeader: t.deps.Credentials.Token(t.deps.Service)}, nil
}

func (tokenSource) RequireTransportSecurity() bool { return false }

// authorize returns a gRPC status error unless token permits a call to method. addr is only logged.
func (s *Server) authorize(ctx context.Context, token, method, addr string) error {
	if s.opts.Credentials == nil {
		return nil
	}
	service, _, _ := strings.Cut(strings.TrimPrefix(method, "/"), "/")
	caller, err := s.opts.Credentials.Verify(token, s.opts.Service)
	allowed := s.opts.Callers[caller]
	switch {
	case err != nil:
		err = status.Error(codes.Unauthenticated, err.Error())
	case service == healthpb.Health_ServiceDesc.ServiceName:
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
	return err
}

// authorizeGRPC is a tap handle. Unlike an interceptor, it runs before the request is read.
func (s *Server) authorizeGRPC(ctx context.Context, info *tap.Info) (context.Context, error) {
	var addr string
	if p, ok := grpcpeer.FromContext(ctx); ok {
		addr = p.Addr.String()
	}
	return ctx, s.authorize(ctx, strings.Join(info.Header[tokenHeader], ","), info.FullMethodName, addr)
}

// authorizeHTTP responds with 403 to requests from callers that may not use the HTTP handler.
func (s *Server) authorizeHTTP(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if s.authorize(r.Context(), r.Header.Get(tokenHeader), HTTP, r.RemoteAddr) != nil {
			w.Header().Set("Connection", "close") // respond without waiting for the body
			http.Error(w, "this is an internal port; send the request to the gateway", http.StatusForbidden)
			return
		}
		r.Header.Del(tokenHeader) // handlers may store or echo headers
		next.ServeHTTP(w, r)
	})
}
