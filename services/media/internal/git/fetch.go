package git

import (
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"net/http"
	"os/exec"
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/services/media/internal/catalog"
)

// maxFetchRequest limits the decompressed size of a fetch request, as git http-backend does.
const maxFetchRequest = 10 << 20

func (s *Server) advertise(w *response, r *http.Request, repo *catalog.Repository) error {
	service := requestedService(r)
	version := 0
	switch service {
	case "git-upload-pack":
		version = protocolVersion(r)
	case "git-receive-pack":
		if err := repo.CheckWrite(); err != nil {
			return err
		}
	default:
		return fault.New(fault.Invalid, "service must be git-upload-pack or git-receive-pack")
	}
	dir, err := s.Cache.Open(r.Context(), repo.Snapshot)
	if err != nil {
		return err
	}
	defer dir.Close()
	var body bytes.Buffer
	if version == 0 {
		body.WriteString(packet("# service="+service+"\n") + flushPacket)
	}
	if err := dir.Advertise(r.Context(), &body, strings.TrimPrefix(service, "git-"), version); err != nil {
		return err
	}
	w.Header().Set("Content-Type", "application/x-"+service+"-advertisement")
	_, _ = body.WriteTo(w) // fails only if the client is gone
	return nil
}

func (s *Server) fetch(w *response, r *http.Request, repo *catalog.Repository) error {
	body, err := openBody(w, r, "git-upload-pack")
	if err != nil {
		return err
	}
	request, err := io.ReadAll(io.LimitReader(body, maxFetchRequest+1))
	if err != nil || len(request) > maxFetchRequest {
		return fault.New(fault.Invalid, "the fetch request is truncated or too large")
	}
	dir, err := s.Cache.Open(r.Context(), repo.Snapshot)
	if err != nil {
		return err
	}
	defer dir.Close()
	return blameClient(dir.UploadPack(r.Context(), w, bytes.NewReader(request), protocolVersion(r)))
}

// blameClient treats git's own failure as a bad request. The repository has already been verified.
func blameClient(err error) error {
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.Exited() {
		return fault.Wrap(fault.Invalid, "git rejected the request", err)
	}
	return err
}

func protocolVersion(r *http.Request) int {
	if slices.Contains(strings.Split(r.Header.Get("Git-Protocol"), ":"), "version=2") {
		return 2
	}
	return 0
}

// openBody returns the decompressed request body and sets the type of the response. Requiring the
// request's type stops cross-site forms from using a password that a browser has cached.
func openBody(w *response, r *http.Request, service string) (io.Reader, error) {
	if want := "application/x-" + service + "-request"; r.Header.Get("Content-Type") != want {
		return nil, fault.New(fault.Invalid, "Content-Type must be "+want)
	}
	w.Header().Set("Content-Type", "application/x-"+service+"-result")
	if r.Header.Get("Content-Encoding") != "gzip" {
		return r.Body, nil
	}
	body, err := gzip.NewReader(r.Body)
	if err != nil {
		return nil, fault.Wrap(fault.Invalid, "the body is not valid gzip", err)
	}
	return body, nil
}
