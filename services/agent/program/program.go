// Package program describes the ACP programs that the harness knows, and generates the environment
// variables and files with which a program starts.
//
// Nothing that this package generates contains a credential of the harness. The program receives the
// proxy's address and secret instead. To add a program, see services/docs/extending.md.
package program

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/mod/semver"

	"github.com/apiary-relay/apiary/services/agent/helper"
	"github.com/apiary-relay/apiary/services/agent/internal/modelapi"
)

// MCPName is the name under which a program knows the relay's MCP server.
const MCPName = "apiary"

// Program describes how to start an ACP program.
type Program struct {
	Name    string
	Command []string
	// Package is the npm package of a known program. It is empty for any other command.
	Package string
	// Version must match deploy/agent/package.json. The harness refuses older versions, because they start
	// and then fail in ways that are hard to diagnose.
	Version string
	// Providers lists the model APIs that the program can use.
	Providers []modelapi.Provider

	// BriefFile is a file, relative to Turn.Root, that the program always keeps in the model's context.
	// The harness writes its introduction there.
	BriefFile string
	// ForgetsCanceledPrompt is true if a cancellation can remove the whole prompt, with the results of its tool
	// calls, from the program's session. The harness then interrupts the program by killing it.
	ForgetsCanceledPrompt bool

	// instructionFile is the file from which the program reads a repository's instructions.
	instructionFile string
	// skillDir is the directory from whose subdirectory "skills" the program reads skills.
	skillDir string
	// stateVariable can move the program's settings and sessions away from stateDir, which is relative to
	// the home directory. If the image sets the variable, the harness resets it, because a turn cannot
	// write elsewhere.
	stateVariable, stateDir string
	// configure adds the program's own settings. In asking mode, the program must request permission
	// before it uses its own tools. It need not request permission for the relay's tools, because the
	// relay enforces its own rules.
	configure func(*launch)
}

// Known lists the programs in the agents' image.
var Known = []Program{
	{
		Name: "claude", Command: []string{"claude-agent-acp"},
		Package: "@agentclientprotocol/claude-agent-acp", Version: "0.117.1",
		Providers:       []modelapi.Provider{modelapi.Anthropic},
		instructionFile: "CLAUDE.md", skillDir: ".claude", stateVariable: "CLAUDE_CONFIG_DIR", stateDir: ".claude",
		BriefFile: helper.HomeDir + "/.claude/rules/apiary.md", configure: configureClaude,
	},
	{
		Name: "codex", Command: []string{"codex-acp"},
		Package: "@agentclientprotocol/codex-acp", Version: "2.13.0",
		Providers:       []modelapi.Provider{modelapi.OpenAI},
		instructionFile: "AGENTS.md", skillDir: ".agents", stateVariable: "CODEX_HOME", stateDir: ".codex",
		BriefFile: helper.HomeDir + "/.codex/AGENTS.md", configure: configureCodex,
	},
	{
		Name: "gemini", Command: []string{"gemini", "--acp"},
		Package: "@google/gemini-cli", Version: "0.72.0",
		Providers:       []modelapi.Provider{modelapi.Google},
		instructionFile: "GEMINI.md", skillDir: ".agents", stateVariable: "GEMINI_CLI_HOME",
		BriefFile: helper.HomeDir + "/.gemini/AGENTS.md", configure: configureGemini, ForgetsCanceledPrompt: true,
	},
	{
		Name: "opencode", Command: []string{"opencode", "acp"},
		Package: "opencode-ai", Version: "1.19.5",
		Providers:       modelapi.Providers,
		instructionFile: "AGENTS.md", skillDir: ".agents",
		BriefFile: helper.HomeDir + "/.config/opencode/AGENTS.md", configure: configureOpenCode,
	},
}

// collect returns one field of all known programs, sorted and without duplicates.
func collect(field func(Program) string) (values []string) {
	for _, p := range Known {
		values = append(values, field(p))
	}
	slices.Sort(values)
	return slices.Compact(values)
}

// Names returns the names of the known programs for use in a sentence, as in "a, b or c".
func Names() string {
	names := collect(func(p Program) string { return p.Name })
	last := len(names) - 1
	return strings.Join(names[:last], ", ") + " or " + names[last]
}

// InstructionFiles returns the names of the files from which known programs read instructions.
func InstructionFiles() []string { return collect(func(p Program) string { return p.instructionFile }) }

// SkillDirs returns the directories from whose subdirectory "skills" known programs read skills.
func SkillDirs() []string { return collect(func(p Program) string { return p.skillDir }) }

// Find returns the known program that command names. For any other command, it returns a Program that
// can use every provider.
func Find(command []string) Program {
	for _, known := range Known {
		if slices.Equal(command, []string{known.Name}) || slices.Equal(command, known.Command) {
			return known
		}
	}
	return Program{
		Name: filepath.Base(command[0]), Command: command, Providers: modelapi.Providers, configure: func(*launch) {},
	}
}

// IsKnown reports whether p is an entry of Known.
func (p Program) IsKnown() bool { return p.Package != "" }

// InstallAdvice tells the owner what to do if the program is missing or too old.
func (p Program) InstallAdvice(inContainer bool) string {
	switch {
	case p.IsKnown() && inContainer:
		return `base the image on the one that "make agent-image" builds`
	case p.IsKnown():
		return fmt.Sprintf(`install Node.js 26 and Git, and run "npm install -g %s@%s"`, p.Package, p.Version)
	case inContainer:
		return "name " + Names() + ", or a command in the image that speaks ACP"
	}
	return "name " + Names() + ", or a command that speaks ACP"
}

// CheckVersion returns an error if a known program reports a version older than p.Version.
func (p Program) CheckVersion(version string, inContainer bool) error {
	if p.IsKnown() && semver.Compare("v"+version, "v"+p.Version) < 0 {
		return fmt.Errorf("%s has version %q, and needs %s or later; %s", p.Name, version, p.Version,
			p.InstallAdvice(inContainer))
	}
	return nil
}

// CheckModel returns an error if a known program has neither a server nor its own login, or if the
// harness cannot tell the program to use the named model. model can be empty.
func (p Program) CheckModel(model string, servers []modelapi.Server, hasLogin bool) error {
	switch {
	case len(servers) == 0 && p.IsKnown() && !hasLogin:
		var keys, urls []string
		for _, provider := range p.Providers {
			keys = append(keys, provider.KeyVariable)
			urls = append(urls, provider.URLVariable)
		}
		return fmt.Errorf("%s needs a model key; set %s, or %s for your own server", p.Name,
			strings.Join(keys, " or "), strings.Join(urls, " or "))
	case model == "":
	case !p.IsKnown():
		return fmt.Errorf("--model works only for %s; pass your program's setting with --env", Names())
	case len(servers) > 1:
		if _, _, ok := splitModelName(servers, model); !ok {
			return fmt.Errorf("several providers are set, so --model must name one, as in %s/%s", servers[0].Name, model)
		}
	}
	return nil
}

// splitModelName returns the server that offers a model, and that server's name for the model. On a
// custom server, a name can start with any prefix, as in openai/gpt-oss-20b.
func splitModelName(servers []modelapi.Server, model string) (_ modelapi.Server, name string, ok bool) {
	for _, s := range servers {
		name, hasPrefix := strings.CutPrefix(model, s.Name+"/")
		switch {
		case len(servers) == 1 && s.IsCustom:
			return s, model, true
		case len(servers) == 1 || hasPrefix:
			return s, name, true
		}
	}
	return modelapi.Server{}, model, false
}
