package overload

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/internal/local"
	"github.com/apiary-relay/apiary/tools/internal/sim/scenario"
)

// haproxyConfig takes the addresses of the balancer and of two gateways. While both gateways are up, a
// client's address or cookie selects one, so that the suite knows who must not notice the failure.
const haproxyConfig = `
global
    nbthread 1

defaults
    mode http
    option forwardfor
    option redispatch 1
    timeout connect 5s
    timeout client 2m
    timeout server 2m
    timeout http-keep-alive 1m

listen apiary
    bind %s
    use-server doomed if !{ src 127.0.0.0/10 } || { req.cook(gateway) doomed }
    use-server survivor if TRUE
    server doomed %s check inter 1s observe layer4 error-limit 1 on-error mark-down
    server survivor %s check inter 1s
`

// usesDoomedGateway mirrors the address rule of haproxyConfig, which selects three quarters of the users.
func usesDoomedGateway(user nostr.PubKey) bool { return scenario.SourceAddress(user).To4()[1] >= 64 }

// startHAProxy starts a load balancer for two gateways. The suite later kills the first gateway.
func startHAProxy(ctx context.Context, cluster *local.Cluster) (*local.Process, error) {
	program, err := exec.LookPath("haproxy")
	if err != nil {
		return nil, fmt.Errorf("%w; install HAProxy", err)
	}
	return local.StartProcess(ctx, local.AnyCPU, program, func(addr, dir string) ([]string, error) {
		path := filepath.Join(dir, "haproxy.cfg")
		config := fmt.Appendf(nil, haproxyConfig, addr, cluster.Plan.Backends[0], cluster.Plan.Backends[1])
		return []string{"-db", "-f", path}, os.WriteFile(path, config, 0o600)
	})
}
