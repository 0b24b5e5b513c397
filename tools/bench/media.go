package main

import (
	"context"
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"text/tabwriter"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/serviceauth"
	"github.com/apiary-relay/apiary/tools/bench/internal/monitor"
	"github.com/apiary-relay/apiary/tools/internal/local"
	"github.com/apiary-relay/apiary/tools/internal/topology"
)

const (
	mediaBlobs     = 128
	mediaBlobSize  = 1 << 20
	mediaLargeSize = 1 << 30
	mediaClients   = 8
	// mediaRounds interleaves the servers, so that a change in machine load affects them equally.
	mediaRounds    = 5
	maxExtraRSSMiB = 100
)

// nginxConfig takes the listen address and the document root. The user directive lets a root master
// read the private data directory; nginx ignores it for other users.
const nginxConfig = `daemon off; user root; worker_processes auto; pid nginx.pid; error_log stderr; events {}
http {
  access_log off; sendfile on; tcp_nopush on; keepalive_requests 1000000;
  client_body_temp_path tmp; proxy_temp_path tmp; fastcgi_temp_path tmp; uwsgi_temp_path tmp; scgi_temp_path tmp;
  server { listen %s; root %q; }
}`

// media is the media benchmark.
type media struct {
	bin, natsServer, nginx string
	downloads              int

	cluster *local.Cluster
	client  *client.HTTPClient
}

// mediaResult is the RESULT line, in MiB/s and MiB.
type mediaResult struct {
	Get      float64 `json:"get_1m_mb_s"`
	Nginx    float64 `json:"nginx_1m_mb_s"`
	Put      float64 `json:"put_1m_mb_s"`
	ExtraRSS float64 `json:"rss_extra_mb"`
}

func (m *media) flags() *flag.FlagSet {
	flags := flag.NewFlagSet("bench media", flag.ContinueOnError)
	flags.StringVar(&m.bin, "bin", "bin", "directory of the service binaries")
	flags.StringVar(&m.natsServer, "nats-server", ".bin/nats-server", "path to nats-server")
	flags.StringVar(&m.nginx, "nginx", "nginx", "path to nginx")
	flags.IntVar(&m.downloads, "downloads", 1000, "number of downloads per server and round")
	return flags
}

func (m *media) run(ctx context.Context, out io.Writer) (err error) {
	if _, err := exec.LookPath(m.nginx); err != nil {
		return fmt.Errorf("%w; install nginx (apt-get install nginx-light) or set -nginx", err)
	}
	key, err := nostr.GenerateSecretKey()
	if err != nil {
		return err
	}
	m.cluster, err = local.StartTemporary(ctx, local.Config{
		Bin: m.bin, NATSServer: m.natsServer,
		Environment: []string{"APIARY_MEDIA_MAX_BLOB_SIZE=1GiB", "APIARY_MEDIA_UPLOAD_RATE=0"},
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, m.cluster.Close(ctx)) }()
	m.client = client.NewHTTP(client.Config{URL: "http://" + m.cluster.GatewayHosts()[0], Key: key})
	defer m.client.Close()

	var res mediaResult
	if res.ExtraRSS, err = m.measureLargeFile(ctx); err != nil {
		return fmt.Errorf("transfer 1 GiB: %w", err)
	}
	hashes := make([]blossom.Hash, mediaBlobs)
	for i := range hashes {
		hashes[i], _ = hashReader(syntheticBlob(i, mediaBlobSize)) // generating cannot fail
	}
	elapsed, err := timeConcurrently(mediaBlobs, func(i int) error {
		_, err := m.client.Upload(ctx, blossom.Upload, syntheticBlob(i, mediaBlobSize), mediaBlobSize, hashes[i])
		return err
	})
	if err != nil {
		return fmt.Errorf("upload: %w", err)
	}
	rates, err := m.measureDownloads(ctx, hashes)
	if err != nil {
		return fmt.Errorf("download: %w", err)
	}
	res.Put = mediaBlobs / elapsed.Seconds()
	res.Get = rates["media"]
	res.Nginx = rates["nginx"]

	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "BENCHMARK\tVALUE\tDETAILS")
	fmt.Fprintf(table, "GET 1 MiB, nginx\t%.0f MiB/s\t%d clients, the same files\n", res.Nginx, mediaClients)
	fmt.Fprintf(table, "GET 1 MiB, media\t%.0f MiB/s\t%.0f%% of nginx; public community\n", res.Get, 100*res.Get/res.Nginx)
	fmt.Fprintf(table, "GET 1 MiB, gateway\t%.0f MiB/s\tproxied to media\n", rates["gateway"])
	fmt.Fprintf(table, "PUT 1 MiB, gateway\t%.0f MiB/s\tsigned, hashed and durable\n", res.Put)
	fmt.Fprintf(table, "PUT and GET 1 GiB\t%.1f MiB\tpeak RSS growth of gateway and media together\n", res.ExtraRSS)
	return finish(out, table, res)
}

// measureLargeFile uploads and downloads one large blob, and returns the growth in peak RSS in MiB.
func (m *media) measureLargeFile(ctx context.Context) (extra float64, err error) {
	processes := append(monitor.Replicas(m.cluster, "gateway"), monitor.Replicas(m.cluster, "media")...)
	for _, p := range processes {
		rss, err := monitor.RSSKiB(p.PID)
		if err != nil {
			return 0, err
		}
		extra -= rss / 1024
	}
	hash, _ := hashReader(syntheticBlob(0, mediaLargeSize)) // generating cannot fail
	if _, err := m.client.Upload(ctx, blossom.Upload, syntheticBlob(0, mediaLargeSize), mediaLargeSize, hash); err != nil {
		return 0, err
	}
	body, _, err := m.client.Download(ctx, hash.String())
	if err != nil {
		return 0, err
	}
	defer body.Close()
	if got, err := hashReader(body); got != hash {
		return 0, errors.Join(errors.New("the download differs from the upload"), err)
	}
	for _, p := range processes {
		peak, err := monitor.PeakRSSKiB(p.PID)
		if err != nil {
			return 0, err
		}
		extra += peak / 1024
	}
	if extra >= maxExtraRSSMiB {
		return 0, fmt.Errorf("RSS grew by %.0f MiB, so the transfer was not streamed", extra)
	}
	return extra, nil
}

// measureDownloads returns the throughput of nginx, media and the gateway in MiB/s.
func (m *media) measureDownloads(ctx context.Context, hashes []blossom.Hash) (_ map[string]float64, err error) {
	root := m.cluster.DataDir()
	addr, err := topology.ReserveAddress(ctx)
	if err != nil {
		return nil, err
	}
	if err := os.WriteFile(filepath.Join(root, "nginx.conf"), fmt.Appendf(nil, nginxConfig, addr, root),
		0o600); err != nil {
		return nil, err
	}
	nginx, err := local.StartProcess(ctx, local.AnyCPU, addr, m.nginx, "-p", root, "-c", "nginx.conf")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, nginx.Stop(ctx)) }()

	var community string
	urls := map[string][]string{}
	for _, hash := range hashes {
		files, _ := filepath.Glob(fmt.Sprintf("%s/media/blobs/*/%x/%s.*", root, hash[:1], hash))
		if len(files) != 1 {
			return nil, fmt.Errorf("found %d files for blob %s", len(files), hash)
		}
		community = filepath.Base(filepath.Dir(filepath.Dir(files[0])))
		urls["nginx"] = append(urls["nginx"], "http://"+addr+strings.TrimPrefix(files[0], root))
		urls["gateway"] = append(urls["gateway"], m.client.URL("/"+hash.String()))
		for _, p := range m.cluster.State().Processes {
			if p.Service == "media" {
				urls["media"] = append(urls["media"], "http://"+p.Address+"/"+hash.String())
			}
		}
	}
	// Direct requests to the media service need the gateway's credentials.
	keys, err := serviceauth.LoadKeyring(filepath.Dir(m.cluster.Plan.OperatorKey), "gateway")
	if err != nil {
		return nil, err
	}
	gateway, err := serviceauth.New(keys.Config("gateway"))
	if err != nil {
		return nil, err
	}
	transport := &http.Transport{MaxIdleConnsPerHost: mediaClients}
	defer transport.CloseIdleConnections()
	rates := map[string]float64{}
	for range mediaRounds {
		for server, list := range urls {
			elapsed, err := timeConcurrently(m.downloads, func(i int) error {
				return fetchBlob(ctx, transport, list[i%len(list)], community, gateway.Token("media"))
			})
			if err != nil {
				return nil, err
			}
			rates[server] += float64(m.downloads) / elapsed.Seconds() / mediaRounds
		}
	}
	return rates, nil
}

// blobBuffers lets the client read with few system calls, so that it does not hide the servers'
// cost.
var blobBuffers = sync.Pool{New: func() any { return new([mediaBlobSize]byte) }}

func fetchBlob(ctx context.Context, transport http.RoundTripper, url, community, token string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return err
	}
	req.Header.Set("Apiary-Caller", `{"community":`+community+`}`) // normally set by the gateway
	req.Header.Set("Apiary-Token", token)
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK || resp.ContentLength != mediaBlobSize {
		return fmt.Errorf("GET %s: status %d with %d bytes", url, resp.StatusCode, resp.ContentLength)
	}
	buf := blobBuffers.Get().(*[mediaBlobSize]byte)
	defer blobBuffers.Put(buf)
	_, err = io.ReadFull(resp.Body, buf[:])
	return err
}

// timeConcurrently calls fn with 0 to n-1 from mediaClients goroutines.
func timeConcurrently(n int, fn func(int) error) (time.Duration, error) {
	var group errgroup.Group
	group.SetLimit(mediaClients)
	start := time.Now()
	for i := range n {
		group.Go(func() error { return fn(i) })
	}
	err := group.Wait()
	return time.Since(start), err
}

// syntheticBlob returns deterministic, incompressible data for a seed from 0 to 255.
func syntheticBlob(seed int, size int64) io.Reader {
	return io.LimitReader(rand.NewChaCha8([32]byte{byte(seed)}), size)
}

func hashReader(r io.Reader) (blossom.Hash, error) {
	hash := sha256.New()
	_, err := io.Copy(hash, r)
	return blossom.Hash(hash.Sum(nil)), err
}
