package local

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/sdk/auditlog"
	"github.com/apiary-relay/apiary/tools/internal/sim"
)

// Auditor reads and verifies the audit log of the localhost community.
type Auditor struct {
	auditlog.Client
	seen auditlog.VerifyOptions
}

// AddAdmin adds an admin to the localhost community.
func (c *Cluster) AddAdmin(ctx context.Context, key nostr.PubKey) error {
	return run(c.Community(ctx, "member-add", "localhost", key.String(), "--role", "admin"))
}

// NewAuditor adds an admin to the localhost community. The caller must close the Auditor's HTTP
// client.
func (c *Cluster) NewAuditor(ctx context.Context) (*Auditor, error) {
	key := sim.NewKey()
	if err := c.AddAdmin(ctx, key.PubKey()); err != nil {
		return nil, err
	}
	http := client.NewHTTP(client.Config{URL: "http://localhost", Addr: c.Plan.Backends[0], Key: key})
	return &Auditor{Client: auditlog.Client{HTTP: http}}, nil
}

// ReadNew exports the entries appended since the previous call, verifies that they extend the
// previous export, and passes each to visit.
func (a *Auditor) ReadNew(ctx context.Context, visit func(*auditlog.Entry)) error {
	var export bytes.Buffer
	if _, err := a.Export(ctx, &export, a.seen.From); err != nil {
		return err
	}
	summary, err := auditlog.Verify(bytes.NewReader(export.Bytes()), a.seen)
	if err != nil {
		return fmt.Errorf("verify audit log: %w", err)
	}
	a.seen.From = summary.Size
	lines := json.NewDecoder(&export)
	if err := lines.Decode(&a.seen.Trusted); err != nil {
		return err
	}
	for lines.More() {
		var e auditlog.Entry
		if err := lines.Decode(&e); err != nil {
			return err
		}
		visit(&e)
	}
	return nil
}
