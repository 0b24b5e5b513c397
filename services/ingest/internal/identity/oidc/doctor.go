package oidc

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/clusterstatus"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/account"
)

// maxRenewalDelay is how long renewals may fail before "apiary doctor" reports it.
const maxRenewalDelay = 30 * time.Minute

// discoveryTimeout is how long "apiary doctor" waits for the declared providers.
const discoveryTimeout = 3 * time.Second

// Probe reports problems with the escrow secret, providers that do not renew leases, declared owners who are
// locked out, and declared providers that do not answer.
func (s *Server) Probe(ctx context.Context) (found []*clusterstatus.Finding, err error) {
	previous, unknown, err := s.People.SecretsInUse(ctx)
	if err != nil {
		return nil, err
	}
	if unknown {
		found = append(found, clusterstatus.Error("some escrowed keys or tokens cannot be decrypted",
			"Add the secret that they were stored under to --ingest.escrow-secret, after the current one."))
	}
	if previous {
		found = append(found, clusterstatus.Warning("the rotation of the escrow secret has not finished",
			"Keep the previous secret in --ingest.escrow-secret until this warning is gone."))
	}
	hosts, err := s.People.Unrenewed(ctx, maxRenewalDelay)
	for _, host := range hosts {
		found = append(found, clusterstatus.Error(
			fmt.Sprintf("the sign-in provider of %s has not renewed some leases for %.0f minutes",
				host, maxRenewalDelay.Minutes()),
			fmt.Sprintf("Check the provider, the client secret and ingest's log. People lose access after %.0f hours.",
				account.MinLease.Hours())))
	}
	if err != nil {
		return found, err
	}
	if hosts, err = s.People.LockedOut(ctx); err != nil {
		return found, err
	}
	for _, host := range hosts {
		found = append(found, clusterstatus.Warning(
			fmt.Sprintf("no owner of %s has access, and some accounts cannot sign in", host),
			fmt.Sprintf(`If a declared owner is refused, run "apiary community reinstate %s PERSON" `+
				"with their email address or public key.", host)))
	}
	unusable, err := s.probeDeclared(ctx)
	return append(found, unusable...), err
}

func (s *Server) probeDeclared(ctx context.Context) ([]*clusterstatus.Finding, error) {
	issuers, err := s.People.DeclaredIssuers(ctx)
	ctx, cancel := context.WithTimeout(ctx, discoveryTimeout)
	defer cancel()
	found := make([]*clusterstatus.Finding, len(issuers))
	var requests sync.WaitGroup
	for i, declared := range issuers {
		requests.Go(func() {
			if _, err := s.providers.discover(ctx, declared.Issuer); err != nil {
				found[i] = clusterstatus.Error(
					fmt.Sprintf("cannot use the declared sign-in provider of %s: %s", declared.Host, describe(err)),
					"Check the issuer, and that ingest may reach it. With the chart, see networkPolicy.signInEgress.")
			}
		})
	}
	requests.Wait()
	return slices.DeleteFunc(found, func(f *clusterstatus.Finding) bool { return f == nil }), err
}
