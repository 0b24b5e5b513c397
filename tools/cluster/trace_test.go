//go:build integration

package main

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	collectorv1 "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/grpc"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// receiver is an OTLP/gRPC server that keeps every span.
type receiver struct {
	collectorv1.UnimplementedTraceServiceServer

	mu    sync.Mutex
	spans map[string]receivedSpan // by span ID
}

type receivedSpan struct {
	*tracev1.Span
	resource map[string]string
}

func (r *receiver) Export(
	_ context.Context, request *collectorv1.ExportTraceServiceRequest,
) (*collectorv1.ExportTraceServiceResponse, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, batch := range request.GetResourceSpans() {
		resource := map[string]string{}
		for _, attribute := range batch.GetResource().GetAttributes() {
			resource[attribute.GetKey()] = attribute.GetValue().GetStringValue()
		}
		for _, scope := range batch.GetScopeSpans() {
			for _, span := range scope.GetSpans() {
				r.spans[string(span.GetSpanId())] = receivedSpan{span, resource}
			}
		}
	}
	return &collectorv1.ExportTraceServiceResponse{}, nil
}

// root follows the parents of span, all of which must have been received.
func (r *receiver) root(t *testing.T, span receivedSpan) receivedSpan {
	t.Helper()
	for len(span.GetParentSpanId()) > 0 {
		parent, ok := r.spans[string(span.GetParentSpanId())]
		require.True(t, ok, "the parent of %s in %s is missing", span.GetName(), span.resource["service.name"])
		span = parent
	}
	return span
}

func TestTracing_EachRequestIsOneTrace(t *testing.T) {
	const private = "marzipan"
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	received := &receiver{spans: map[string]receivedSpan{}}
	server := grpc.NewServer()
	collectorv1.RegisterTraceServiceServer(server, received)
	go server.Serve(listener)
	t.Cleanup(server.Stop)
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", "http://"+listener.Addr().String())
	t.Setenv("OTEL_TRACES_SAMPLER", "parentbased_always_on")
	t.Setenv("OTEL_RESOURCE_ATTRIBUTES", "deployment.environment.name=test")
	r := start(t)

	file := filepath.Join(t.TempDir(), private+".txt")
	require.NoError(t, os.WriteFile(file, []byte(private), 0o600))
	for _, args := range [][]string{
		{"channel", "create", private},
		{"send", private, private},
		{"history", private},
		{"search", private},
		{"upload", file},
	} {
		output, err := r.client(args...).CombinedOutput()
		require.NoError(t, err, "%s", output)
	}
	alice := e2e.DialWithRetry(t, r.state().URL, "alice")
	alice.Query(nostr.Filter{Kinds: []nostr.Kind{nostr.KindChat}, Search: private})
	alice.Count(nostr.Filter{Kinds: []nostr.Kind{nostr.KindChat}})
	alice.MustPublish()
	alice.Close()
	r.stop() // each process exports its last spans
	require.NoError(t, <-r.done)
	r.done <- nil
	server.GracefulStop()

	var statements []string // the root and the service of each SQL statement
	for _, span := range received.spans {
		root := received.root(t, span)
		require.Equal(t, "gateway", root.resource["service.name"], "%s is a root", root.GetName())
		require.Equal(t, tracev1.Span_SPAN_KIND_SERVER, root.GetKind(), "%s is a root", root.GetName())
		require.NotEmpty(t, span.resource["service.instance.id"])
		require.Equal(t, "test", span.resource["deployment.environment.name"])
		require.NotContains(t, span.String(), private)
		if strings.Contains(span.String(), "db.query.text") {
			statements = append(statements, root.GetName()+" in "+span.resource["service.name"])
		}
	}
	slices.Sort(statements)
	require.Subset(t, slices.Compact(statements), []string{
		"gateway.auth in search", "gateway.req in search", "gateway.count in search", "gateway.event in ingest",
		"POST /api/history in search", "POST /search in search", "PUT /media in media",
	})
}
