package accesslog

import (
	"net/http"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/httpapi"
)

// Transport returns a transport for proxied requests that counts backend's rejections: 403, 429 and
// authFailed, which is the status that backend uses for missing or bad credentials.
func (r *Recorder) Transport(backend http.RoundTripper, authFailed int) http.RoundTripper {
	return &transport{recorder: r, backend: backend, rejections: map[int]fault.Reason{
		authFailed:                 fault.AuthRequired,
		http.StatusForbidden:       fault.Restricted,
		http.StatusTooManyRequests: fault.RateLimited,
	}}
}

type transport struct {
	recorder   *Recorder
	backend    http.RoundTripper
	rejections map[int]fault.Reason // by HTTP status
}

func (t *transport) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := t.backend.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	if reason, ok := t.rejections[resp.StatusCode]; ok {
		t.recorder.HTTP(httpapi.CallerFrom(req.Context()), fault.New(reason, ""))
	}
	return resp, nil
}
