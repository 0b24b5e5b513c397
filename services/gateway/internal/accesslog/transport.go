package accesslog

import (
	"net/http"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
)

// Transport returns a transport for a route's proxied requests that counts backend's rejections: 403, 429
// and the status for bad credentials.
func (r *Recorder) Transport(backend http.RoundTripper, caller api.Caller) http.RoundTripper {
	authFailed := http.StatusUnauthorized
	if caller == api.SecretHolder {
		authFailed = http.StatusNotFound
	}
	return &transport{recorder: r, backend: backend, git: caller == api.GitClient, rejections: map[int]fault.Reason{
		authFailed:                 fault.AuthRequired,
		http.StatusForbidden:       fault.Restricted,
		http.StatusTooManyRequests: fault.RateLimited,
	}}
}

type transport struct {
	recorder   *Recorder
	backend    http.RoundTripper
	git        bool
	rejections map[int]fault.Reason // by HTTP status
}

func (t *transport) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := t.backend.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	// Git starts every operation with a request that has no credentials.
	challenge := t.git && resp.StatusCode == http.StatusUnauthorized && req.Header.Get("Authorization") == ""
	if reason, ok := t.rejections[resp.StatusCode]; ok && !challenge {
		t.recorder.HTTP(httpapi.CallerFrom(req.Context()), fault.New(reason, ""))
	}
	return resp, nil
}
