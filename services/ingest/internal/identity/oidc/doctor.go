package oidc

import (
	"context"
	"fmt"
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/clusterstatus"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/account"
)

// maxRenewalDelay is how long renewals may fail before "apiary doctor" reports it.
const maxRenewalDelay = 30 * time.Minute

// Probe reports problems with the escrow secret, and providers that do not renew leases.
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
	return found, err
}
