package company

import (
	"context"
	"net/http"
	"net/http/httptest"
	"sync"
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
)

// pushLatency is how long the push service takes to answer.
const pushLatency = 100 * time.Millisecond

// pushService accepts the pushes to all devices.
type pushService struct {
	*httptest.Server

	mu      sync.Mutex
	devices map[string]bool
}

// startPushService starts a service and points the database's devices at it.
func startPushService(ctx context.Context, db *database) (*pushService, error) {
	s := &pushService{devices: map[string]bool{}}
	s.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		lifecycle.Sleep(req.Context(), pushLatency)
		s.mu.Lock()
		s.devices[req.URL.Path] = true
		s.mu.Unlock()
		w.WriteHeader(http.StatusCreated)
	}))
	if _, err := db.Exec(ctx, `UPDATE workflow.devices SET endpoint = $1 || '/' || id`, s.URL); err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

// reached returns the number of devices that have had a push.
func (s *pushService) reached() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.devices)
}
