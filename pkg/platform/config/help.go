package config

import (
	"slices"
	"strings"

	"github.com/alecthomas/kong"
)

const advancedTag = "advanced"

// printHelp omits advanced flags unless --help-all is given. It mentions --help-all only if the
// command has advanced flags.
func printHelp(options kong.HelpOptions, ctx *kong.Context) error {
	if slices.Contains(ctx.Args, "--help-all") {
		return kong.DefaultHelpPrinter(options, ctx)
	}
	hasAdvanced := false
	for _, f := range ctx.Flags() {
		if f.Tag.Has(advancedTag) {
			f.Hidden = true
			hasAdvanced = true
		}
	}
	for _, f := range ctx.Flags() {
		if f.Name == "help-all" {
			f.Hidden = !hasAdvanced
		}
	}
	return kong.DefaultHelpPrinter(options, ctx)
}

type helpAllFlag bool

// BeforeReset is the kong hook that implements --help-all.
func (helpAllFlag) BeforeReset(ctx *kong.Context) error {
	if err := ctx.PrintUsage(false); err != nil {
		return err
	}
	ctx.Exit(0)
	return nil
}

// flagHelp returns the help text of a flag, followed by its environment variables.
func (l *Loaded) flagHelp(v *kong.Value) string {
	if v.Flag == nil || l.resolver == nil || len(l.resolver.envs[v.Flag]) == 0 {
		return v.Help
	}
	return v.Help + " [$" + strings.Join(l.resolver.envs[v.Flag], ", $") + "]"
}
