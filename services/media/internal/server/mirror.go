package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/safehttp"
	"github.com/apiary-relay/apiary/services/media/internal/spool"
)

const (
	// mirrorTimeout is below the gateway's stall timeout, because the client's connection is idle
	// during the fetch.
	mirrorTimeout      = 50 * time.Second
	maxMirrorRedirects = 5
	// maxJSONBody is the maximum size of a JSON request body in bytes.
	maxJSONBody = 16 << 10
)

// receiveMirror downloads the URL that the request names (BUD-04).
func (s *server) receiveMirror(_ http.ResponseWriter, r *http.Request, sl *slot) (*spool.File, error) {
	// Unknown fields are allowed because some clients send a whole descriptor.
	var body struct{ URL string }
	if data, err := io.ReadAll(io.LimitReader(r.Body, maxJSONBody)); err != nil || json.Unmarshal(data, &body) != nil {
		return nil, fault.New(fault.Invalid, `the body must be a JSON object with a "url" field`)
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, body.URL, http.NoBody)
	if err != nil || req.URL.Host == "" || (req.URL.Scheme != "http" && req.URL.Scheme != "https") {
		return nil, fault.New(fault.Invalid, "url must be an http or https URL")
	}
	resp, err := s.mirrorClient.Do(req)
	if errors.Is(err, safehttp.ErrBlocked) {
		return nil, fault.New(fault.Restricted, safehttp.ErrBlocked.Error())
	} else if err != nil {
		return nil, httpapi.Reject(errcode.OriginFailed, "the origin server could not be reached: "+safehttp.Describe(err))
	}
	defer resp.Body.Close()
	switch {
	case resp.StatusCode != http.StatusOK:
		return nil, httpapi.Reject(errcode.OriginFailed, fmt.Sprintf("the origin server returned status %d", resp.StatusCode))
	case resp.ContentLength > s.cfg.MaxBlobSize:
		return nil, s.tooLarge()
	}
	file, err := s.receive(sl, resp.Body, cancel)
	if errors.Is(err, spool.ErrTooSlow) || errors.Is(err, spool.ErrRead) {
		return nil, httpapi.Reject(errcode.OriginFailed, "the download from the origin server failed or timed out")
	}
	return file, err
}
