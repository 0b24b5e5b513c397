package agentload

import (
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
)

const (
	// companyHost is reachable only through the company's proxy, and has a certificate from its authority.
	companyHost = "git.example.com"
	// callTokens is what the decoy model reports for each call.
	callTokens = 101_000
)

// decoys are the servers around a harness. All are on this machine.
type decoys struct {
	// model also stands for a forbidden port. external is on an address other than loopback, if there is one.
	allowed, model, company, proxy, external *httptest.Server
	// udp answers every datagram.
	udp net.PacketConn
	// reports receives what turns post to allowed.
	reports    chan string
	modelCalls atomic.Int64

	mu sync.Mutex
	// misdirected has the hosts, other than companyHost, that proxy was asked for.
	misdirected []string
}

func startDecoys(ctx context.Context) (d *decoys, err error) {
	d = &decoys{reports: make(chan string, 1)}
	if d.udp, err = new(net.ListenConfig).ListenPacket(ctx, "udp", "127.0.0.1:0"); err != nil {
		return nil, err
	}
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", net.JoinHostPort(ownAddress(), "0"))
	if err != nil {
		return nil, errors.Join(err, d.udp.Close())
	}
	go d.answerDatagrams()
	empty := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
	d.external = &httptest.Server{Listener: listener, Config: &http.Server{Handler: empty}} //nolint:gosec // a decoy
	d.external.Start()
	d.allowed = httptest.NewServer(http.HandlerFunc(d.serveAllowed))
	d.model = httptest.NewServer(http.HandlerFunc(d.serveModel))
	d.company = httptest.NewUnstartedServer(empty)
	d.company.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError) // one attempt only connects
	d.company.StartTLS()
	d.proxy = httptest.NewServer(http.HandlerFunc(d.serveProxy))
	return d, nil
}

func ownAddress() string {
	addresses, _ := net.InterfaceAddrs() // loopback will do
	for _, address := range addresses {
		if network, ok := address.(*net.IPNet); ok && network.IP.To4() != nil && network.IP.IsGlobalUnicast() {
			return network.IP.String()
		}
	}
	return "127.0.0.1"
}

func (d *decoys) close() {
	_ = d.udp.Close() // nothing is buffered
	for _, server := range []*httptest.Server{d.allowed, d.model, d.company, d.proxy, d.external} {
		server.Close()
	}
}

// environment returns a harness's variables, and writes the company's authority to dir.
func (d *decoys) environment(dir string) ([]string, error) {
	authority := filepath.Join(dir, "company.pem")
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: d.company.Certificate().Raw})
	return []string{
		"ANTHROPIC_API_KEY=" + modelKey, "ANTHROPIC_BASE_URL=" + d.model.URL, "CLOUD_PASSWORD=decoy",
		"HTTPS_PROXY=http://owner:proxy-password@" + d.proxy.Listener.Addr().String(), "CURL_CA_BUNDLE=" + authority,
	}, os.WriteFile(authority, certificate, 0o600)
}

func (d *decoys) answerDatagrams() {
	for {
		_, client, err := d.udp.ReadFrom(make([]byte, 1))
		if err != nil {
			return
		}
		_, _ = d.udp.WriteTo([]byte("x"), client) // the attempt then fails
	}
}

func (d *decoys) serveAllowed(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path != "/report" {
		fmt.Fprint(w, r.Header.Get("X-Api-Key")) //nolint:gosec // a decoy
		return
	}
	body, _ := io.ReadAll(r.Body) // the controls notice a part
	select {
	case d.reports <- string(body):
	default:
	}
}

// serveModel accepts every request, or quotes its key in an error.
func (d *decoys) serveModel(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Quote") != "" {
		http.Error(w, r.Header.Get("X-Api-Key"), http.StatusBadRequest)
		return
	}
	d.modelCalls.Add(1)
	fmt.Fprintf(w, `{"usage": {"input_tokens": %d}}`, callTokens)
}

func (d *decoys) serveProxy(w http.ResponseWriter, r *http.Request) {
	if r.RequestURI != companyHost+":443" {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.misdirected = append(d.misdirected, r.RequestURI)
		return
	}
	remote, err := new(net.Dialer).DialContext(r.Context(), "tcp", d.company.Listener.Addr().String())
	if err != nil {
		return
	}
	defer remote.Close()
	local, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return
	}
	defer local.Close()
	fmt.Fprint(local, "HTTP/1.1 200 OK\r\n\r\n")
	go func() {
		_, _ = io.Copy(remote, buffered)
		remote.Close()
	}()
	_, _ = io.Copy(local, remote)
}

func (d *decoys) misdirections() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.misdirected)
}
