package agent

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"

	"golang.org/x/mod/semver"

	"github.com/apiary-relay/apiary/services/apiary/internal/agent/helper"
)

// program describes how to start an ACP program.
type program struct {
	name    string
	command []string
	// npm is the package that installs a known program. It is empty for any other command.
	npm string
	// version is the one in deploy/agent/package.json. Older ones start, and then fail in ways that are hard to see.
	version   string
	providers []provider
	// configure adds a known program's settings. If the harness asks for approvals, the program must ask before
	// it uses its own tools. It need not ask about the relay's tools, because the relay decides about those.
	configure func(*launch)
}

// launch holds the settings of one process.
type launch struct {
	asks, allowsProviderTools bool
	env                       map[string]string
	// files are written before each turn. The keys are relative to the container's root directory.
	files map[string]string
}

var knownPrograms = []program{
	{
		"claude",
		[]string{"claude-agent-acp"},
		"@agentclientprotocol/claude-agent-acp", "0.117.1",
		[]provider{anthropic},
		claude,
	},
	{"codex", []string{"codex-acp"}, "@agentclientprotocol/codex-acp", "2.13.0", []provider{openAI}, codex},
	{"gemini", []string{"gemini", "--acp"}, "@google/gemini-cli", "0.72.0", []provider{google}, gemini},
	{"opencode", []string{"opencode", "acp"}, "opencode-ai", "1.19.5", allProviders, openCode},
}

// versionText matches what is kept of the version that a program reports.
var versionText = regexp.MustCompile(`\d[\w.+-]{0,31}`)

// findProgram resolves a known program's name, or any other command line.
func findProgram(command []string) program {
	for _, known := range knownPrograms {
		if slices.Equal(command, []string{known.name}) || slices.Equal(command, known.command) {
			return known
		}
	}
	return program{name: filepath.Base(command[0]), command: command, providers: allProviders, configure: func(*launch) {}}
}

func (p program) isKnown() bool { return p.npm != "" }

func (p program) installAdvice(inContainer bool) string {
	switch {
	case p.isKnown() && inContainer:
		return `base the image on the one that "make agent-image" builds`
	case p.isKnown():
		return fmt.Sprintf(`install Node.js 22 and Git, and run "npm install -g %s@%s"`, p.npm, p.version)
	case inContainer:
		return "name claude, codex, gemini or opencode, or a command in the image that speaks ACP"
	}
	return "name claude, codex, gemini or opencode, or a command that speaks ACP"
}

func (p program) checkVersion(version string, inContainer bool) error {
	if p.isKnown() && semver.Compare("v"+version, "v"+p.version) < 0 {
		return fmt.Errorf("%s has version %q, and needs %s or later; %s", p.name, version, p.version,
			p.installAdvice(inContainer))
	}
	return nil
}

type object = map[string]any

func encode(value object) string {
	data, _ := json.Marshal(value) // only strings and Booleans
	return string(data)
}

func claude(l *launch) {
	l.env["CLAUDE_CODE_DISABLE_NONESSENTIAL_TRAFFIC"] = "1"
	l.files[helper.HomeDir+"/.claude/settings.json"] = encode(object{
		"permissions": object{"defaultMode": "default", "allow": []string{"mcp__" + mcpName}},
	})
}

func codex(l *launch) {
	// In the other modes, Codex starts a sandbox of its own, which cannot run in a container.
	l.env["INITIAL_AGENT_MODE"] = "agent-full-access"
	if l.asks {
		l.env["INITIAL_AGENT_MODE"] = "read-only"
	}
	if url := l.env[openAI.urlVariable]; url != "" {
		config := fmt.Sprintf(codexConfig, url, openAI.keyVariable)
		if !l.allowsProviderTools { // it offers these tools in every request, so the proxy would refuse them all
			config = "web_search = \"disabled\"\nfeatures.image_generation = false\n" + config
		}
		l.files[helper.HomeDir+"/.codex/config.toml"] = config
	}
}

// codexConfig turns off plugins, which Codex would try to download from GitHub in every turn.
const codexConfig = `model_provider = "harness"
features.plugins = false
[model_providers.harness]
name = "OpenAI"
base_url = %q
env_key = %q
`

func gemini(l *launch) {
	l.env["GEMINI_CLI_TRUST_WORKSPACE"] = "true" // otherwise it silently loads no MCP server
	l.env["GEMINI_CLI_NO_RELAUNCH"] = "true"
	auth := "gemini-api-key"
	if l.env[google.keyVariable] == "" {
		auth = "oauth-personal"
	}
	l.files[helper.HomeDir+"/.gemini/settings.json"] = encode(object{
		"security": object{"auth": object{"selectedType": auth}},
		"privacy":  object{"usageStatisticsEnabled": false},
		"tools":    object{"shell": object{"enableInteractiveShell": false}}, // nobody could type in it
		"mcp":      object{"allowed": []string{mcpName}},
	})
}

func openCode(l *launch) {
	providers := object{}
	for _, p := range allProviders {
		if url := l.env[p.urlVariable]; url != "" {
			providers[p.name] = object{"options": object{"baseURL": url + p.version, "apiKey": l.env[p.keyVariable]}}
		}
	}
	l.env["OPENCODE_DISABLE_AUTOUPDATE"] = "1"
	l.env["OPENCODE_DISABLE_MODELS_FETCH"] = "1"
	config := object{"provider": providers, "permission": object{"*": "ask", mcpName + "_*": "allow"}}
	if len(providers) > 0 {
		config["disabled_providers"] = []string{"opencode"} // it would prefer its own hosted models to the owner's
	}
	l.files[helper.HomeDir+"/.config/opencode/opencode.json"] = encode(config)
}
