package git

import (
	"compress/gzip"
	"errors"
	"io"
	"net/http"
	"os/exec"
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/services/media/internal/catalog"
	"github.com/apiary-relay/apiary/services/media/internal/gitdir"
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
	if service == "git-upload-pack" {
		dir.UseIndexes(repo.Snapshot) //nolint:contextcheck // a build outlives the request
	}
	body, err := dir.Advertise(r.Context(), strings.TrimPrefix(service, "git-"), version)
	if err != nil {
		return err
	}
	if version == 0 {
		body = append([]byte(packet("# service="+service+"\n")+flushPacket), body...)
	}
	w.Header().Set("Content-Type", "application/x-"+service+"-advertisement")
	_, _ = w.Write(body) // fails only if the client is gone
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
	if err := catalog.CheckCredential(r.Context(), s.Catalog.DB); err != nil { // the client can delay the body
		return err
	}
	if request, err = sanitizeFetch(request, protocolVersion(r)); err != nil {
		_, _ = io.WriteString(w, packet("ERR "+fault.Message(err))) // git does not display the body of a failed POST
		return err
	}
	dir, err := s.Cache.Open(r.Context(), repo.Snapshot)
	if err != nil {
		return err
	}
	defer dir.Close()
	dir.UseIndexes(repo.Snapshot) //nolint:contextcheck // a build outlives the request
	tips, err := s.Catalog.ServedTips(r.Context(), repo)
	if err == nil {
		err = hideUnreachable(r.Context(), dir, tips, request)
	}
	if err != nil {
		_, _ = io.WriteString(w, packet("ERR "+fault.Message(classify(r.Context(), err))))
		return err
	}
	file, err := s.Cache.NewTempFile(repo.Community)
	if err != nil {
		return err
	}
	defer file.Close()
	response := &fetchResponse{client: w, file: file, maxSize: gitdir.ScratchSize(repo.Size())}
	stop := keepAlive(r.Context(), s.Log, keepaliveWriter{response})
	err = dir.UploadPack(r.Context(), response, request, protocolVersion(r))
	stop()
	switch _, rejected := errors.AsType[*exec.ExitError](err); {
	case err == nil, rejected: // git explains a rejection in its response
		response.send()
	case response.sent > 0:
		_, _ = io.WriteString(w, packet(bandError+fault.Message(classify(r.Context(), err))))
	}
	return blameClient(err)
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
