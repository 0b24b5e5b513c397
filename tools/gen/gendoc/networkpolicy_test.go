package main

import (
	"bytes"
	"errors"
	"io"
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/apiary-relay/apiary/services/apiary"
)

// policy holds the pod selectors of a NetworkPolicy.
type policy struct {
	Kind     string
	Metadata struct {
		Labels map[string]string
	}
	Spec struct {
		Ingress []struct{ From []peer }
		Egress  []struct{ To []peer }
	}
}

type peer struct {
	PodSelector struct {
		MatchLabels map[string]string `yaml:"matchLabels"`
	} `yaml:"podSelector"`
}

const componentLabel = "app.kubernetes.io/component"

// expectedEdges returns the sorted connections that the descriptors of the deployed services
// require.
func expectedEdges() []string {
	var edges []string
	for _, d := range apiary.Services(&apiary.Config{}) {
		if !isComponent(d.Name) {
			continue
		}
		edges = append(edges, d.Name+" -> nats")
		if d.Database.Role != "" {
			edges = append(edges, d.Name+" -> postgres")
		}
		for _, to := range d.Peers {
			if isComponent(to) {
				edges = append(edges, d.Name+" -> "+to)
			}
		}
	}
	// Add the migration job, NATS clustering, operator commands and helm test.
	edges = append(edges, "migrate -> postgres", "nats -> nats", "operator -> ingest", "operator -> search",
		"operator -> media", "operator -> gateway")
	slices.Sort(edges)
	return edges
}

// policyEdges returns the sorted connections that the evaluation render's network policies allow.
func policyEdges(t *testing.T) (egress, ingress []string) {
	t.Helper()
	render, err := os.ReadFile("../../../charts/apiary/testdata/evaluation.golden.yaml")
	require.NoError(t, err)
	name := func(p peer) string {
		if p.PodSelector.MatchLabels["apiary/operator"] == "true" {
			return "operator"
		}
		return p.PodSelector.MatchLabels[componentLabel]
	}
	for documents := yaml.NewDecoder(bytes.NewReader(render)); ; {
		var p policy
		err := documents.Decode(&p)
		if errors.Is(err, io.EOF) {
			break
		}
		require.NoError(t, err)
		if p.Kind != "NetworkPolicy" {
			continue
		}
		own := p.Metadata.Labels[componentLabel]
		for _, rule := range p.Spec.Egress {
			for _, to := range rule.To {
				egress = append(egress, own+" -> "+name(to))
			}
		}
		for _, rule := range p.Spec.Ingress {
			for _, from := range rule.From {
				ingress = append(ingress, name(from)+" -> "+own)
			}
		}
	}
	slices.Sort(egress)
	slices.Sort(ingress)
	return egress, ingress
}

func TestNetworkPolicies_MatchDescriptors(t *testing.T) {
	want := expectedEdges()
	egress, ingress := policyEdges(t)
	require.Equal(t, want, egress, "egress rules")
	// By default, gateways accept connections from any source.
	require.Equal(t, slices.DeleteFunc(want, func(a string) bool { return a == "operator -> gateway" }), ingress,
		"ingress rules")
}
