package backup

import (
	"cmp"
	"context"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/platform/keystate"
	"github.com/apiary-relay/apiary/services/ingest"
)

// adoptWorkflowSecrets encrypts the secrets of a restored community's workflows with this relay's escrow secret. They
// then work without the archive's, which can be another installation's or a retired one.
func (s *restore) adoptWorkflowSecrets(ctx context.Context, c Community) error {
	states, err := keystate.Escrow.Read(ctx, s.tx)
	if err != nil {
		return err
	}
	current := cmp.Or(states.Current(), s.archive.EscrowSecrets.Current()) // see adoptKeys
	known := s.archive.Keys[EscrowKey]
	if states.Current() != "" {
		known += "," + s.archive.OwnEscrowSecret
	}
	inClear, err := ingest.AdoptWorkflowSecrets(ctx, s.tx, c.ID, current, known)
	if err != nil {
		return fmt.Errorf("encrypt workflows' secrets: %w", err)
	}
	if inClear > 0 && states.Current() != "" {
		s.Warnf("this command lacks the relay's --ingest.escrow-secret, so %d secrets of workflows in %s are "+
			"unencrypted until ingest encrypts them, within a minute of running", inClear, c.Hosts[0])
	}
	return nil
}
