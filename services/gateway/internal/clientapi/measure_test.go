package clientapi

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/services/gateway/internal/metrics"
)

// measured serves one request, and returns the labels of the writes that it counts and the number of timed reads.
func measured(
	t *testing.T, route *api.Route, r *http.Request, serve func(*API, http.ResponseWriter, *http.Request),
) (writes []string, reads uint64) {
	t.Helper()
	reader := sdkmetric.NewManualReader()
	m, err := metrics.New(sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader)).Meter("test"))
	require.NoError(t, err)
	a := &API{Deps: Deps{Metrics: m}}
	a.measure(route, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { serve(a, w, r) })).
		ServeHTTP(httptest.NewRecorder(), r)
	var data metricdata.ResourceMetrics
	require.NoError(t, reader.Collect(t.Context(), &data))
	for _, found := range data.ScopeMetrics[0].Metrics {
		switch found.Name {
		case "apiary_gateway_event_results_total":
			for _, point := range found.Data.(metricdata.Sum[int64]).DataPoints {
				source, _ := point.Attributes.Value("source")
				reason, _ := point.Attributes.Value("reason")
				writes = append(writes, source.AsString()+" "+reason.AsString())
			}
		case "apiary_gateway_req_duration_seconds":
			reads = found.Data.(metricdata.Histogram[float64]).DataPoints[0].Count
		}
	}
	return writes, reads
}

func TestMeasure_CountsEveryKindOfWrite(t *testing.T) {
	for _, tt := range []struct {
		route         *api.Route
		status        int
		failure, want string
	}{
		{api.CallSlack, http.StatusOK, "", "slack accepted"},
		{api.CallSlack, http.StatusOK, "channel_not_found", "slack invalid"},
		{api.CallSlackWithGet, http.StatusGatewayTimeout, "service_unavailable", "slack timeout"},
		{api.PostWebhookWithSecret, http.StatusServiceUnavailable, "", "webhook overloaded"},
		{api.TriggerWorkflow, http.StatusAccepted, "", "webhook accepted"},
		{api.PostMessage.Route, http.StatusInternalServerError, "", "api internal"},
	} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", nil)
		writes, _ := measured(t, tt.route, r, func(_ *API, w http.ResponseWriter, _ *http.Request) {
			w.Header().Set(api.SlackFailureHeader, tt.failure)
			w.WriteHeader(tt.status)
		})
		require.Equal(t, []string{tt.want}, writes)
	}
}

func TestMeasure_CountsASignedEventOnce(t *testing.T) {
	r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", nil)
	writes, _ := measured(t, api.PublishEvent.Route, r, func(a *API, _ http.ResponseWriter, r *http.Request) {
		a.Metrics.OK(r.Context(), fault.Accepted, 0)
	})
	require.Equal(t, []string{"client accepted"}, writes)
}

func TestMeasure_TimesTheWebAppsReads(t *testing.T) {
	r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", nil)
	_, reads := measured(t, api.GetHistory.Route, r, func(*API, http.ResponseWriter, *http.Request) {})
	require.EqualValues(t, 1, reads)
}

// stalledBody blocks until the client gives up.
type stalledBody struct{ done <-chan struct{} }

func (b stalledBody) Read([]byte) (int, error) {
	<-b.done
	return 0, io.ErrUnexpectedEOF
}

func TestMeasure_BlamesWhoeverWasWaitedFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, want := range []string{"webhook timeout", "webhook canceled"} {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			var body io.Reader = strings.NewReader("{}")
			if want == "webhook canceled" {
				body = stalledBody{ctx.Done()}
			}
			r := httptest.NewRequestWithContext(ctx, http.MethodPost, "/", body)
			writes, _ := measured(t, api.PostWebhook, r, func(_ *API, w http.ResponseWriter, r *http.Request) {
				_, _ = io.ReadAll(r.Body)
				<-r.Context().Done()
				w.WriteHeader(http.StatusBadRequest)
			})
			cancel()
			require.Equal(t, []string{want}, writes)
		}
	})
}
