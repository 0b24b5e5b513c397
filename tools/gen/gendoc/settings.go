package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// components are the services that the chart deploys.
var components = []string{"gateway", "ingest", "fanout", "search", "audit", "workflow", "media"}

// chartManaged lists the settings that the chart derives from other values. Users cannot set them
// under config.
var chartManaged = []string{
	"config", "admin.listen", "drain.delay", "drain.timeout", "gateway.listen", "grpc.listen",
	"ingest.targets", "fanout.targets", "search.targets", "postgres.url", "nats.url", "nats.credentials", "nats.ca",
	"audit.targets", "audit.signing-key", "workflow.targets",
	"media.targets", "data", "media.s3.bucket", "media.s3.endpoint", "media.s3.region",
	"media.s3.access-key", "media.s3.secret-key",
	"gateway.relay-pubkey", "ingest.relay-key", "ingest.escrow-secret", "ingest.presence-replicas",
	"max-limit", "max-content-size", "max-clock-skew", "auth.key", "auth.trusted-keys",
}

// settings is the content of settings.json.
type settings []struct {
	Name     string   `json:"name"`
	Envs     []string `json:"env"`
	Secret   bool     `json:"secret"`
	Programs []string `json:"programs"`
}

// parseSettings fails if a component has no settings.
func parseSettings(text []byte) (settings, error) {
	var s settings
	if err := json.Unmarshal(text, &s); err != nil {
		return nil, fmt.Errorf("parse settings: %w", err)
	}
	for _, component := range components {
		if len(s.of(component)) == 0 {
			return nil, fmt.Errorf("chart component %s has no settings", component)
		}
	}
	return s, nil
}

// of returns the environment variables of a component, by flag name.
func (s settings) of(component string) map[string][]string {
	envs := map[string][]string{}
	for _, setting := range s {
		if slices.Contains(setting.Programs, component) {
			envs[setting.Name] = setting.Envs
		}
	}
	return envs
}

// configurable returns the sorted flag names that are allowed under a component's config.
func (s settings) configurable(component string) []string {
	flags := slices.Sorted(maps.Keys(s.of(component)))
	return slices.DeleteFunc(flags, func(flag string) bool { return slices.Contains(chartManaged, flag) })
}

// common returns the flag names that are configurable in every component.
func (s settings) common() []string {
	return slices.DeleteFunc(s.configurable(components[0]), func(flag string) bool {
		return slices.ContainsFunc(components, func(c string) bool { return s.of(c)[flag] == nil })
	})
}

// variables returns every environment variable that a setting is read from, one per line.
func (s settings) variables() []byte {
	var names []string
	for _, setting := range s {
		for _, name := range setting.Envs {
			names = append(names, name)
			if setting.Secret {
				names = append(names, name+"_FILE")
			}
		}
	}
	slices.Sort(names)
	return []byte(strings.Join(slices.Compact(names), "\n") + "\n")
}
