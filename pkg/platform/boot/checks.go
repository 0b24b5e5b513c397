package boot

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/apiary-relay/apiary/pkg/platform/admin"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
)

// addChecks registers the dependency checks, and passes their result to the callers and the other replicas.
func (i *Instance) addChecks(d Descriptor, h Host) {
	if i.env.DB != nil {
		i.env.Checks["postgres"] = i.env.DB.Ping
	}
	i.env.Checks["nats"] = i.env.Bus.Check
	maps.Copy(i.env.Status.Checks, i.env.Checks)
	if h.Health == nil {
		return
	}
	if h.MemoryName != "" { // the all-in-one has no other replica, and starts its dependencies itself
		for name, check := range i.env.Checks {
			h.Health.AddCheck(name, check)
		}
		return
	}
	for _, name := range slices.Sorted(maps.Keys(i.env.Status.Checks)) {
		i.addCheck(d, h.Health, name)
	}
	i.env.Replicas.Condition = h.Health.Condition
	if d.Public {
		h.Health.Withdraws = i.env.Replicas.Yields
	} else {
		h.Health.ReportTo(i.server.SetCondition)
	}
}

func (i *Instance) addCheck(d Descriptor, health *admin.Health, name string) {
	check := i.env.Status.Checks[name]
	if name == d.RetiredKeysFrom {
		check = i.afterKeyCheck(check)
	}
	costly := name != "nats" && i.env.Peers[name] == nil // an object store charges for each request
	switch {
	case name == "postgres":
		health.Require(name, admin.Requirement{Check: i.env.DB.Reach, Without: lifecycle.Broken})
		health.AddCheck(name, check)
	case slices.Contains(d.Requires, name):
		health.Require(name, admin.Requirement{Check: check, Without: lifecycle.Broken, Costly: costly})
	case slices.Contains(d.Prefers, name):
		health.Require(name, admin.Requirement{Check: check, Without: lifecycle.Degraded, Costly: costly})
	case d.Public:
		health.AddCheck(name, check)
	default:
		// Callers ignore the readiness of an internal service, so waiting only stops a rollout with wrong settings.
		health.Require(name, admin.Requirement{Check: check, Without: lifecycle.Healthy, Costly: true})
	}
}

// afterKeyCheck keeps a replica that is about to exit for a retired key from becoming ready first.
func (i *Instance) afterKeyCheck(check admin.Check) admin.Check {
	return func(ctx context.Context) error {
		if err := check(ctx); err != nil || i.keysChecked.Load() {
			return err
		}
		return errors.New("the service keys have not been checked yet")
	}
}
