package cli

import (
	"context"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/admin"
	"github.com/apiary-relay/apiary/pkg/boot"
	"github.com/apiary-relay/apiary/services/apiary/internal/serve"
)

type serveCmd struct {
	Settings serve.Config `embed:""`
}

func (c *serveCmd) run(ctx context.Context, env env) error {
	return serve.Run(ctx, c.Settings, env.loaded, env.program, env.Out, env.Err)
}

type configPrintCmd struct {
	Settings serve.Config `embed:""`
	Diff     bool         `help:"Print only the settings that differ from their defaults." env:"-"`
}

// Unchecked lets the command print an invalid configuration, which helps to debug it.
func (*configPrintCmd) Unchecked() {}

func (c *configPrintCmd) run(_ context.Context, env env) error {
	if err := env.loaded.Print(env.Out, c.Diff); err != nil {
		return err
	}
	if err := env.loaded.Check(); err != nil {
		return usageError{"invalid configuration: " + err.Error()}
	}
	return nil
}

type configCheckCmd struct {
	Settings serve.Config `embed:""`
}

// run only prints warnings, because parsing has already validated the settings.
func (c *configCheckCmd) run(_ context.Context, env env) error {
	for _, warning := range env.loaded.Warnings() {
		fmt.Fprintf(env.Err, "warning: %s\n", warning)
	}
	_, err := fmt.Fprintln(env.Out, "configuration is valid")
	return err
}

type configReferenceCmd struct {
	Settings serve.Config `embed:""`
}

func (c *configReferenceCmd) run(_ context.Context, env env) error {
	return env.loaded.Reference(env.Out)
}

type healthcheckCmd struct {
	boot.DataConfig `embed:""`
	Address         string `help:"Address of the admin server. By default it is read from the data directory." env:"-" placeholder:"HOST:PORT" hostport:"empty"`
	Live            bool   `help:"Check liveness instead of readiness." env:"-"`
}

func (c *healthcheckCmd) run(ctx context.Context, _ env) error {
	address := c.Address
	if address == "" {
		data, err := c.Dir()
		if err != nil {
			return err
		}
		if address, err = serve.AdminAddress(data); err != nil {
			return err
		}
	}
	path := "/readyz"
	if c.Live {
		path = "/healthz"
	}
	return admin.Probe(ctx, address, path)
}
