package httpapi

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
)

var caller = Caller{
	Community: 7, Scheme: "https", Host: "a.example", Hosts: []string{"a.example"},
	IP: netip.MustParseAddr("192.0.2.1"), PubKey: nostrtest.PubKey("alice"),
}

// pipeListener accepts in-memory connections, which work with synctest's fake clock.
type pipeListener chan net.Conn

func (l pipeListener) Addr() net.Addr { return &net.TCPAddr{} }
func (l pipeListener) Close() error   { close(l); return nil }

func (l pipeListener) Accept() (net.Conn, error) {
	if c, ok := <-l; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

// serve starts s and returns a transport that connects to it.
func serve(t *testing.T, s *http.Server) *http.Transport {
	t.Helper()
	l := make(pipeListener)
	go s.Serve(l)
	t.Cleanup(func() {
		s.Close()
		<-time.After(2 * stallTimeout) // fake time: lets the remaining timers fire
	})
	return &http.Transport{
		ExpectContinueTimeout: time.Second,
		DialContext: func(context.Context, string, string) (net.Conn, error) {
			client, server := net.Pipe()
			l <- server
			return client, nil
		},
	}
}

// proxyTo sends one request to backend through a proxy whose server has short total timeouts.
func proxyTo(t *testing.T, backend http.HandlerFunc, header http.Header, body io.Reader) response {
	t.Helper()
	proxy := NewProxy(serve(t, &http.Server{Handler: Receive(backend)}), slog.New(slog.DiscardHandler))
	gateway := serve(t, &http.Server{
		ReadTimeout: time.Second, WriteTimeout: time.Second,
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Access-Control-Allow-Origin", "*")
			proxy.ServeHTTP(w, r.WithContext(WithCaller(r.Context(), caller)))
		}),
	})
	method := http.MethodGet
	if body != nil {
		method = http.MethodPut
	}
	req, err := http.NewRequestWithContext(t.Context(), method, "http://a.example/a%2Fb?z=1;a=2", body)
	require.NoError(t, err)
	if header != nil {
		req.Header = header
	}
	resp, err := gateway.RoundTrip(req)
	require.NoError(t, err)
	t.Cleanup(func() { resp.Body.Close() })
	return response{resp}
}

type response struct{ *http.Response }

func (r response) text(t *testing.T) string {
	t.Helper()
	body, err := io.ReadAll(r.Body)
	require.NoError(t, err)
	return string(body)
}

// slowBody returns n chunks of the given size, one every half stallTimeout.
func slowBody(n, size int) io.Reader {
	r, w := io.Pipe()
	go func() {
		defer w.Close()
		for range n {
			if _, err := w.Write(make([]byte, size)); err != nil {
				return
			}
			<-time.After(stallTimeout/2 + time.Second)
		}
	}()
	return r
}

func discardBody(_ http.ResponseWriter, r *http.Request) { io.Copy(io.Discard, r.Body) }

func TestProxy_OverwritesSpoofedCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var got *http.Request
		proxyTo(t, func(_ http.ResponseWriter, r *http.Request) { got = r }, http.Header{
			callerHeader:      {`{"community":8}`},
			"Connection":      {callerHeader + ", Upgrade"},
			"Upgrade":         {"h2c"},
			"X-Forwarded-For": {"198.51.100.1"},
		}, nil)
		require.Equal(t, caller, CallerFrom(got.Context()))
		require.Equal(t, "/a%2Fb?z=1;a=2", got.RequestURI)
		require.NotContains(t, got.Header, "X-Forwarded-For")
		require.NotContains(t, got.Header, "Upgrade")
	})
}

func TestReceive_RejectsRequestWithoutCaller(t *testing.T) {
	w := httptest.NewRecorder()
	Receive(http.NotFoundHandler()).ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", nil))
	require.Equal(t, http.StatusForbidden, w.Code)
}

// A sender whose write fails may report that error in place of the response.
func TestReceive_ReadsTheRestOfARefusedBody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		backend := serve(t, &http.Server{Handler: Receive(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			r.Body.Read(make([]byte, 1))
			w.Header().Set("Connection", "close")
			Fail(w, TooLarge("too large"))
		}))})
		conn, err := backend.DialContext(t.Context(), "", "")
		require.NoError(t, err)
		defer conn.Close()
		go io.Copy(io.Discard, conn)
		req := httptest.NewRequestWithContext(t.Context(), http.MethodPut, "/", bytes.NewReader(make([]byte, 1<<20)))
		req.Header.Set("Expect", "100-continue")
		setCaller(req, caller)
		require.NoError(t, req.Write(conn))
	})
}

func TestProxy_ServesRanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		resp := proxyTo(t, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Access-Control-Allow-Origin", "*")
			http.ServeContent(w, r, "", time.Time{}, strings.NewReader("0123456789"))
		}, http.Header{"Range": {"bytes=2-4"}}, nil)
		require.Equal(t, http.StatusPartialContent, resp.StatusCode)
		require.Equal(t, "234", resp.text(t))
		require.Equal(t, []string{"*"}, resp.Header.Values("Access-Control-Allow-Origin"))
	})
}

func TestProxy_StreamsInBothDirections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		body, upload := io.Pipe()
		resp := proxyTo(t, func(w http.ResponseWriter, r *http.Request) {
			rc := http.NewResponseController(w)
			rc.EnableFullDuplex()
			for err := error(nil); err == nil; _, err = io.CopyN(struct{ io.Writer }{w}, r.Body, 1) {
				rc.Flush()
			}
		}, nil, body)
		for b := range byte(10) {
			<-time.After(stallTimeout / 2)
			upload.Write([]byte{b})
			got := make([]byte, 1)
			_, err := io.ReadFull(resp.Body, got)
			require.NoError(t, err)
			require.Equal(t, b, got[0])
		}
		upload.Close()
		require.Empty(t, resp.text(t))
	})
}

func TestProxy_Uploads(t *testing.T) {
	for name, tt := range map[string]struct {
		backend http.HandlerFunc
		chunk   int
		status  int
	}{
		"slow but steady":                  {discardBody, minProgress, http.StatusOK},
		"one byte at a time":               {discardBody, 1, http.StatusRequestTimeout},
		"rejected before the body is read": {http.NotFound, minProgress, http.StatusNotFound},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				resp := proxyTo(t, tt.backend, http.Header{"Expect": {"100-continue"}}, slowBody(20, tt.chunk))
				require.Equal(t, tt.status, resp.StatusCode, resp.text(t))
				require.Equal(t, tt.status != http.StatusOK, resp.Close)
				require.Equal(t, "*", resp.Header.Get("Access-Control-Allow-Origin"))
			})
		})
	}
}

func TestProxy_ReportsBackendFailure(t *testing.T) {
	for status, backend := range map[int]http.HandlerFunc{
		http.StatusGatewayTimeout:     func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() },
		http.StatusServiceUnavailable: func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
	} {
		synctest.Test(t, func(t *testing.T) {
			resp := proxyTo(t, backend, nil, nil)
			require.Equal(t, status, resp.StatusCode, resp.text(t))
		})
	}
}

func TestProxy_AbortsDownloadWhenClientStopsReading(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		aborted := make(chan error)
		resp := proxyTo(t, func(w http.ResponseWriter, _ *http.Request) {
			http.NewResponseController(w).Flush()
			synctest.Wait()
			_, err := w.Write(make([]byte, 1<<20))
			aborted <- err
		}, nil, nil)
		require.Error(t, <-aborted)
		synctest.Wait()
		_, err := io.ReadAll(resp.Body)
		require.ErrorIs(t, err, io.ErrUnexpectedEOF)
	})
}
