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
	data, _ := json.Marshal(value) // every value comes from JSON or from a literal
	return string(data)
}

// claudeAliases are the names that Claude Code resolves itself.
var claudeAliases = regexp.MustCompile(`^(default|best|fable|opus|opusplan|sonnet|haiku)(\[1m])?$`)

func claude(l *launch) {
	l.setDefault("CLAUDE_CODE_DISABLE_NONESSENTIAL_TRAFFIC", "1")
	if l.model != "" {
		l.set("ANTHROPIC_MODEL", l.model)
	}
	// Subagents and background tasks ask for other models, which the owner's server may lack.
	if l.model != "" && slices.ContainsFunc(l.models, model.isCustom) && !claudeAliases.MatchString(l.model) {
		for _, family := range []string{"FABLE", "OPUS", "SONNET", "HAIKU"} {
			l.setDefault("ANTHROPIC_DEFAULT_"+family+"_MODEL", l.model)
		}
	}
	l.files[helper.HomeDir+"/.claude/settings.json"] = encode(object{"permissions": object{
		"defaultMode": "default", "allow": []string{"mcp__" + mcpName},
		"additionalDirectories": []string{l.path(helper.WorkDir)},
	}})
}

func codex(l *launch) {
	// In the other modes, Codex starts a sandbox of its own, which cannot run in a container.
	mode := "agent-full-access"
	if l.asks {
		mode = "read-only"
	}
	l.set("INITIAL_AGENT_MODE", mode)
	if l.model != "" { // unlike the file, the variable takes precedence over the repository's settings
		l.setField("CODEX_CONFIG", "model", l.model)
	}
	config := `project_doc_fallback_filenames = ["CLAUDE.md", "GEMINI.md"]` + "\n"
	if len(l.models) > 0 {
		if !l.allowsProviderTools { // it offers these tools in every request, so the proxy would refuse them all
			config += "web_search = \"disabled\"\nfeatures.image_generation = false\n"
		}
		config += fmt.Sprintf(codexConfig, l.env[openAI.urlVariable], openAI.keyVariable)
	}
	if _, isOwners := l.files[codexFile]; !isOwners || len(l.models) > 0 {
		l.files[codexFile] = config
	}
}

const codexFile = helper.HomeDir + "/.codex/config.toml"

// codexConfig turns off plugins, which Codex would try to download from GitHub in every turn.
const codexConfig = `model_provider = "harness"
features.plugins = false
[model_providers.harness]
name = "OpenAI"
base_url = %q
env_key = %q
`

func gemini(l *launch) {
	l.set("GEMINI_CLI_TRUST_WORKSPACE", "true") // otherwise it silently loads no MCP server
	l.setDefault("GEMINI_CLI_NO_RELAUNCH", "true")
	if l.model != "" {
		l.set("GEMINI_MODEL", l.model)
	}
	auth := "gemini-api-key"
	if l.env[google.keyVariable] == "" {
		auth = "oauth-personal"
	}
	settings := object{
		"security": object{"auth": object{"selectedType": auth}},
		"privacy":  object{"usageStatisticsEnabled": false},
		"tools":    object{"shell": object{"enableInteractiveShell": false}}, // nobody could type in it
		"context": object{
			"fileName":           []string{"GEMINI.md", "AGENTS.md", "CLAUDE.md"},
			"includeDirectories": []string{l.path(helper.WorkDir)}, // for attachments and the outbox
		},
	}
	if l.asks { // it then starts no other server
		settings["mcp"] = object{"allowed": []string{mcpName}}
	}
	l.files[helper.HomeDir+"/.gemini/settings.json"] = encode(settings)
}

func openCode(l *launch) {
	providers := object{}
	chosen, name, isChosen := splitModelName(l.models, l.model)
	for _, m := range l.models {
		id := m.name
		entry := object{"options": object{"baseURL": l.env[m.urlVariable] + m.version, "apiKey": l.env[m.keyVariable]}}
		if l.model != "" && isChosen && m.provider == chosen.provider {
			if m.provider == openAI && m.isCustom() { // every server has Chat Completions, and few have all of Responses
				id = "compatible"
				entry["npm"] = "@ai-sdk/openai-compatible"
			}
			entry["models"] = object{name: object{}}
			l.setField("OPENCODE_CONFIG_CONTENT", "model", id+"/"+name)
			if m.isCustom() { // it writes titles with this one
				l.setField("OPENCODE_CONFIG_CONTENT", "small_model", id+"/"+name)
			}
		}
		providers[id] = entry
	}
	if l.model != "" && !isChosen { // the program has its own login
		l.setField("OPENCODE_CONFIG_CONTENT", "model", l.model)
	}
	l.setDefault("OPENCODE_DISABLE_AUTOUPDATE", "1")
	l.setDefault("OPENCODE_DISABLE_MODELS_FETCH", "1")
	config := object{"provider": providers, "permission": object{"*": "ask", mcpName + "_*": "allow"}}
	if len(providers) > 0 {
		config["disabled_providers"] = []string{"opencode"} // it would prefer its own hosted models to the owner's
	}
	const file = helper.HomeDir + "/.config/opencode/opencode.json"
	l.files[file] = encode(config)
	if l.env["XDG_CONFIG_HOME"] != "" {
		l.set("OPENCODE_CONFIG", l.path(file))
	}
}
