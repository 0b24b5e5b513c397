// Command audit runs the audit service.
package main

import (
	"github.com/apiary-relay/apiary/pkg/boot"
	"github.com/apiary-relay/apiary/pkg/boot/stub"
	"github.com/apiary-relay/apiary/pkg/lifecycle"
	"github.com/apiary-relay/apiary/services/audit"
)

func main() {
	cfg := audit.DefaultConfig()
	boot.Main("audit", &cfg, func(e *boot.Env) (lifecycle.Service, error) {
		return audit.New(cfg, stub.Deps{RPC: e.RPC(), Checks: e.Health, Draining: e.Health.Draining()})
	})
}
