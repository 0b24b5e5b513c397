// Package cli defines the commands and flags of the apiary program. Each group of commands
// can live in its own package; see package command.
package cli

import (
	"context"
	"io"
	"slices"

	"github.com/alecthomas/kong"

	"github.com/apiary-relay/apiary/pkg/platform/boot"
	"github.com/apiary-relay/apiary/pkg/platform/buildinfo"
	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/services/apiary/internal/cli/member"
	"github.com/apiary-relay/apiary/services/apiary/internal/cli/operator"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
	"github.com/apiary-relay/apiary/services/apiary/internal/importer"
	"github.com/apiary-relay/apiary/services/apiary/internal/importer/buzz"
	"github.com/apiary-relay/apiary/services/apiary/internal/serve"
)

// Commands is the kong grammar of the program.
type Commands struct {
	Serve     serveCmd           `cmd:"" group:"Run a relay" help:"Run all services in one process."`
	Client    member.Client      `cmd:"" group:"Work in a community" help:"Read and send messages, and manage channels, members, files and API tokens."`
	Login     member.Login       `cmd:"" group:"Work in a community" help:"Sign in as the person that you are in the web app."`
	Logout    member.Logout      `cmd:"" group:"Work in a community" help:"End the session that login started."`
	SignIn    member.SignIn      `cmd:"" group:"Administer a community" name:"sign-in" help:"Manage a community's company sign-in."`
	MCP       member.MCP         `cmd:"" group:"Work in a community" name:"mcp" help:"Serve workspace tools to a Model Context Protocol (MCP) client on standard input and output."`
	Agent     member.Agent       `cmd:"" group:"Work in a community" help:"Add, run and manage AI agents."`
	Configure member.Settings    `cmd:"" name:"settings" group:"Administer a community" help:"Show or change a community's settings."`
	Audit     member.Audit       `cmd:"" group:"Administer a community" help:"Read, export and verify a community's audit log."`
	Workflow  member.Workflow    `cmd:"" group:"Work in a community" help:"Validate, deploy and operate workflows."`
	Bot       member.Bot         `cmd:"" group:"Work in a community" help:"Manage the community's bots, which post for scripts and Slack's tools."`
	Webhook   member.Webhook     `cmd:"" group:"Work in a community" help:"Manage the URLs at which other systems post to a channel."`
	Group     member.Group       `cmd:"" group:"Administer a community" help:"Manage groups of people, for mentions, channel membership and approvals."`
	Git       member.Git         `cmd:"" group:"Work in a community" help:"Manage hosted Git repositories."`
	Community operator.Community `cmd:"" group:"Operate a relay" help:"Manage communities and their members."`
	Import    struct {
		Events importer.Import `cmd:"" default:"withargs" help:"Load signed events from a JSON Lines file. This is the default."`
		Slack  importer.Slack  `cmd:"" help:"Import a Slack export: channels, DMs, threads, reactions and files."`
		Buzz   buzz.Import     `cmd:"" help:"Copy a community from Buzz's database and bucket. A later run copies the changes."`
	} `cmd:"" group:"Operate a relay" help:"Bring history from another system into a community."`
	Export importer.Export `cmd:"" group:"Operate a relay" help:"Write all of a community's events, including private ones, as JSON Lines."`
	Sync   importer.Sync   `cmd:"" group:"Operate a relay" help:"Copy missing events from or to another relay (NIP-77)."`

	Backup  operator.Backup  `cmd:"" group:"Operate a relay" help:"Write an encrypted snapshot of one or all communities while the relay runs."`
	Restore operator.Restore `cmd:"" group:"Operate a relay" help:"Verify a backup and add its communities to a relay."`
	Journal operator.Journal `cmd:"" group:"Operate a relay" help:"After a recovery of Postgres, list the erasures and revocations that it has lost, and repeat them."`
	Objects operator.Objects `cmd:"" group:"Operate a relay" help:"Find the files and Git packs that are missing from the object store, orphaned in it or waiting for deletion."`
	Reindex operator.Reindex `cmd:"" group:"Operate a relay" help:"Rebuild a community's search index while it stays online."`
	Clock   operator.Clock   `cmd:"" group:"Operate a relay" help:"Manage the time by which old data is deleted."`
	Migrate struct {
		Up      migrateUpCmd      `cmd:"" help:"Apply pending migrations."`
		Status  migrateStatusCmd  `cmd:"" help:"List applied and pending migrations."`
		Roles   migrateRolesCmd   `cmd:"" help:"Print SQL that creates the service roles, for an owner without CREATEROLE or for PgBouncer."`
		Disable migrateDisableCmd `cmd:"" help:"Stop waiting for an optional service that you do not run."`
		Enable  migrateEnableCmd  `cmd:"" help:"Undo disable, before you start the service again."`
	} `cmd:"" group:"Run a relay" help:"Manage the database schema."`
	Auth struct {
		Keygen        authKeygenCmd    `cmd:"" help:"Create missing keys for the services and the operator, and list their public keys."`
		CreateSecrets createSecretsCmd `cmd:"" hidden:"" help:"Create the Helm chart's Secrets, unless they exist."`
	} `cmd:"" group:"Run a relay" help:"Manage the keys that authenticate calls within a cluster."`
	Config struct {
		Print     configPrintCmd     `cmd:"" help:"Print the effective settings as a configuration file."`
		Check     configCheckCmd     `cmd:"" help:"Validate the settings without starting the server."`
		Reference configReferenceCmd `cmd:"" help:"Describe all settings in JSON."`
	} `cmd:"" group:"Run a relay" help:"Inspect the server configuration."`
	Status      operator.Status   `cmd:"" group:"Operate a relay" help:"Show the replicas of each service, their load and the consumer lag."`
	Doctor      operator.Doctor   `cmd:"" group:"Operate a relay" help:"Find configuration and infrastructure problems, and suggest fixes."`
	Bundle      operator.Bundle   `cmd:"" group:"Operate a relay" name:"support-bundle" help:"Collect diagnostics for a bug report, without secrets or messages."`
	Selftest    operator.Selftest `cmd:"" group:"Operate a relay" help:"Exercise every service in a temporary community."`
	Healthcheck healthcheckCmd    `cmd:"" group:"Run a relay" help:"Check whether a running server is ready."`
	Completion  completionCmd     `cmd:"" group:"Other" help:"Print a shell completion script."`
	Complete    completeCmd       `cmd:"" hidden:""`
	Version     versionCmd        `cmd:"" group:"Other" help:"Print the version."`
	VersionFlag versionFlag       `name:"version" help:"Print the version and exit." env:"-"`
	JSON        bool              `name:"json" help:"Print results and errors as JSON." env:"-"`

	in   io.Reader
	args []string
}

// New returns the grammar with its defaults set. args is os.Args, and in is standard input.
func New(args []string, in io.Reader) *Commands {
	c := &Commands{args: args, in: in}
	for _, settings := range []*serve.Config{
		&c.Serve.Settings, &c.Config.Print.Settings, &c.Config.Check.Settings, &c.Config.Reference.Settings,
	} {
		*settings = serve.DefaultConfig()
	}
	return c
}

// Run executes the selected command.
func (c *Commands) Run(ctx context.Context, loaded *config.Loaded, std boot.Streams) error {
	env := command.Env{In: c.in, Out: std.Out, Err: std.Err, JSON: c.JSON, Program: c.args[0], Loaded: loaded}
	// The server logs its warnings, and completion must not write to the user's prompt.
	if selected := loaded.Selected(); selected != &c.Serve && selected != &c.Complete {
		for _, warning := range loaded.Warnings() {
			env.Notef("warning: %s", warning)
		}
	}
	if err := command.Resolve(ctx, env, loaded.Selected()); err != nil {
		return err
	}
	return loaded.Selected().(command.Command).Run(ctx, env)
}

// Report implements boot.Reporter.
func (c *Commands) Report(err error, stderr io.Writer) (exitCode int, printed bool) {
	code := command.CodeOf(err)
	flags := c.args // c.JSON is not set if parsing failed
	if i := slices.Index(flags, "--"); i >= 0 {
		flags = flags[:i]
	}
	if !c.JSON && !slices.Contains(flags, "--json") {
		return int(code), false
	}
	fields := command.Fields{"error": code.String(), "message": err.Error()}
	if relayCode := command.RelayCode(err); relayCode != "" {
		fields["code"] = relayCode
	}
	_ = command.WriteJSON(stderr, fields)
	return int(code), true
}

type versionCmd struct{}

func (*versionCmd) Run(_ context.Context, env command.Env) error { return printVersion(env) }

func printVersion(env command.Env) error {
	info := buildinfo.Read()
	fields := command.Fields{"version": info.Version, "commit": info.Commit, "modified": info.Dirty, "go": info.Go}
	return env.Print(fields, "apiary %s", info)
}

// versionFlag implements --version.
type versionFlag bool

// BeforeReset is a kong hook. It runs before kong rejects the missing command.
func (versionFlag) BeforeReset(program *kong.Kong) error {
	err := printVersion(command.Env{Out: program.Stdout})
	program.Exit(0)
	return err
}
