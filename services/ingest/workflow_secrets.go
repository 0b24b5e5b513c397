package ingest

import (
	"context"
	"slices"
	"strings"
	"uuid"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/automation/workflows"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/escrow"
)

func (s *Service) vault() workflows.Vault { return workflows.Vault{DB: s.store.Pool, Keys: s.keyring} }

func secretOf(workflow string, s *ingestv1.WorkflowSecret) (workflows.Secret, error) {
	key, err := uuid.Parse(workflow)
	if err != nil {
		return workflows.Secret{}, fault.New(fault.Invalid, "workflow must be a UUID")
	}
	return workflows.Secret{Workflow: key, Name: s.GetName(), Origin: s.GetOrigin(), Value: s.GetValue()}, nil
}

// SealWorkflowSecret implements ingestv1.RelayServiceServer.
func (r *relayServer) SealWorkflowSecret(
	_ context.Context, req *ingestv1.SealWorkflowSecretRequest,
) (*ingestv1.SealWorkflowSecretResponse, error) {
	secret, err := secretOf(req.GetWorkflow(), req.GetSecret())
	if err != nil {
		return nil, err
	}
	return &ingestv1.SealWorkflowSecretResponse{Value: secret.Seal(r.service.keyring)}, nil
}

// OpenWorkflowSecrets implements ingestv1.RelayServiceServer.
func (r *relayServer) OpenWorkflowSecrets(
	_ context.Context, req *ingestv1.OpenWorkflowSecretsRequest,
) (*ingestv1.OpenWorkflowSecretsResponse, error) {
	resp := &ingestv1.OpenWorkflowSecretsResponse{}
	for _, stored := range req.GetSecrets() {
		secret, err := secretOf(req.GetWorkflow(), stored)
		if err != nil {
			return nil, err
		}
		if value, err := secret.Open(r.service.keyring); err == nil {
			resp.Secrets = append(resp.Secrets, &ingestv1.WorkflowSecret{Name: secret.Name, Origin: secret.Origin, Value: value})
		}
	}
	return resp, nil
}

// AdoptWorkflowSecrets encrypts the workflows' secrets of a restored community with the escrow secret whose ID is
// current. secrets lists all known escrow secrets, like Config.EscrowSecret. If it lacks the current one, the secrets
// are stored in clear text, for ingest to encrypt, and their number is returned.
func AdoptWorkflowSecrets(
	ctx context.Context, db stmt.DB, community tenant.ID, current, secrets string,
) (inClear int, err error) {
	var own string
	var usable []string
	for secret := range strings.FieldsSeq(strings.ReplaceAll(secrets, ",", " ")) {
		ids, err := EscrowIDs(secret)
		if err != nil { // it is malformed or published, so it has encrypted no workflow's secret
			continue
		}
		usable = append(usable, secret)
		if slices.Index(ids, current) == 0 {
			own = secret
		}
	}
	from, err := escrow.NewKeyring(strings.Join(usable, ","))
	if err != nil {
		return 0, err
	}
	to, err := escrow.NewKeyring(own)
	if err != nil {
		return 0, err
	}
	stored, err := workflows.Vault{DB: db, Keys: to}.Adopt(ctx, community, from)
	if own != "" {
		return 0, err
	}
	return stored, err
}
