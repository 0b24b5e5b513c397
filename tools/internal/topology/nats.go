package topology

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/apiary-relay/apiary/pkg/platform/datadir"
	"github.com/apiary-relay/apiary/tools/internal/supervise"
)

// NATSNodes is the size of a NATS cluster, and the replica count of the presence bucket.
const NATSNodes = 3

// nats plans the nats-server processes.
func (p *planner) nats(ctx context.Context, plan *Plan) error {
	path, err := exec.LookPath(p.cfg.NATSServer)
	if err != nil {
		return fmt.Errorf("find nats-server (run make nats-server): %w", err)
	}
	if path, err = filepath.Abs(path); err != nil {
		return err
	}
	if !p.cfg.NATSCluster {
		return p.natsNode(ctx, plan, path, "nats", "")
	}
	p.env = append(p.env, "APIARY_INGEST_PRESENCE_REPLICAS="+strconv.Itoa(NATSNodes))
	routes := make([]string, NATSNodes)
	for i := range routes {
		if routes[i], err = ReserveAddress(ctx); err != nil {
			return err
		}
	}
	for i, route := range routes {
		name := "nats-" + strconv.Itoa(i+1)
		cluster := fmt.Sprintf("server_name: %s\ncluster { name: apiary, listen: %q, routes: [\"nats://%s\"] }\n",
			name, route, strings.Join(routes, `", "nats://`))
		if err := p.natsNode(ctx, plan, path, name, cluster); err != nil {
			return err
		}
	}
	return nil
}

// natsNode plans one server and writes its configuration file, which starts with extra.
func (p *planner) natsNode(ctx context.Context, plan *Plan, path, name, extra string) error {
	address, err := ReserveAddress(ctx)
	if err != nil {
		return err
	}
	monitor, err := ReserveAddress(ctx)
	if err != nil {
		return err
	}
	// A message holds a whole batch, which can exceed the default max_payload of 1 MiB.
	config := extra + "listen: " + strconv.Quote(address) + "\n" +
		"http: " + strconv.Quote(monitor) + "\n" +
		"max_payload: 8MB\n" +
		"jetstream { store_dir: " + strconv.Quote(filepath.Join(p.cfg.Data, name)) +
		", max_memory_store: 512MB }\n"
	file := filepath.Join(p.cfg.Data, name+".conf")
	if err := datadir.Replace(file, []byte(config)); err != nil {
		return err
	}
	plan.NATSURL = strings.TrimPrefix(plan.NATSURL+",nats://"+address, ",")
	plan.Infrastructure = append(plan.Infrastructure, Process{
		Service: "nats", Address: address, Admin: monitor,
		Spec: supervise.Spec{
			Name: name, Path: path, Args: []string{"-c", file}, Env: os.Environ(), Log: p.log(name),
			ReadyURL: "http://" + monitor + "/healthz?js-enabled-only=true",
		},
	})
	return nil
}
