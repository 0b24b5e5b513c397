package usage

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"time"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
)

// Get returns the body of an HTTP response, such as a profile. It uses no proxy. It fails unless the status is
// 200, and after a minute.
func Get(ctx context.Context, url string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("GET %s: %s: %.200s", url, resp.Status, body)
	}
	return body, err
}

// Families holds the metrics of a process by name.
type Families map[string]*dto.MetricFamily

// Scrape reads a Prometheus endpoint. It fails if that has no process metrics.
func Scrape(ctx context.Context, url string) (Families, error) {
	body, err := Get(ctx, url)
	if err != nil {
		return nil, err
	}
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(bytes.NewReader(body))
	if err != nil || families["process_cpu_seconds_total"] == nil {
		return nil, fmt.Errorf("%s returned no process metrics", url)
	}
	return families, nil
}

// Sum adds up the series of a gauge or a counter. It returns 0 if there are none.
func (f Families) Sum(name string) (total float64) {
	for _, m := range f[name].GetMetric() {
		total += m.GetGauge().GetValue() + m.GetCounter().GetValue()
	}
	return total
}
