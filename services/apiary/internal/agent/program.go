package agent

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// program describes how to start an ACP program.
type program struct {
	name    string
	command []string
	// npm is the package that installs a known program. It is empty for any other command.
	npm       string
	providers []provider
	// configure adds a known program's settings. If the harness asks for approvals, the program must ask before
	// it uses its own tools. It need not ask about the relay's tools, because the relay decides about those.
	configure func(*launch)
}

// launch holds the settings of one process.
type launch struct {
	asks bool
	env  map[string]string
	// files are written before each turn. The keys are relative to the program's home directory.
	files map[string]string
}

var knownPrograms = []program{
	{"claude", []string{"claude-agent-acp"}, "@agentclientprotocol/claude-agent-acp", []provider{anthropic}, claude},
	{"codex", []string{"codex-acp"}, "@agentclientprotocol/codex-acp", []provider{openAI}, codex},
	{"gemini", []string{"gemini", "--acp"}, "@google/gemini-cli", []provider{google}, gemini},
	{"opencode", []string{"opencode", "acp"}, "opencode-ai", allProviders, openCode},
}

// findProgram resolves a known program's name, or any other command line.
func findProgram(command []string) (program, error) {
	p := program{name: filepath.Base(command[0]), command: command, providers: allProviders, configure: func(*launch) {}}
	advice := "name claude, codex, gemini or opencode, or a command that speaks ACP"
	for _, known := range knownPrograms {
		if slices.Equal(command, []string{known.name}) || slices.Equal(command, known.command) {
			p = known
			advice = fmt.Sprintf(`run "npm install -g %s"`, p.npm)
		}
	}
	path, err := exec.LookPath(p.command[0])
	if err != nil {
		return p, fmt.Errorf("%w; %s", err, advice)
	}
	if _, err := exec.LookPath("git"); err != nil && p.isKnown() {
		return p, fmt.Errorf("%w; install Git", err)
	}
	path, err = filepath.Abs(path)
	p.command = append([]string{path}, p.command[1:]...)
	return p, err
}

func (p program) isKnown() bool { return p.npm != "" }

// installation returns what a tool needs to read: its file, or all the npm packages that were installed with it.
func installation(tool string) string {
	path, _ := filepath.EvalSymlinks(tool) // empty if the tool is missing
	if prefix, _, ok := strings.Cut(path, "/node_modules/"); ok {
		return prefix + "/node_modules"
	}
	return path
}

type object = map[string]any

func encode(value object) string {
	data, _ := json.Marshal(value) // only strings and Booleans
	return string(data)
}

func claude(l *launch) {
	l.env["CLAUDE_CODE_DISABLE_NONESSENTIAL_TRAFFIC"] = "1"
	l.env["CLAUDE_CODE_TMPDIR"] = l.env["TMPDIR"]
	l.files[".claude/settings.json"] = encode(object{
		"permissions": object{"defaultMode": "default", "allow": []string{"mcp__" + mcpName}},
	})
}

func codex(l *launch) {
	// In the other modes, Codex starts a sandbox of its own, which cannot run inside this one.
	l.env["INITIAL_AGENT_MODE"] = "agent-full-access"
	if l.asks {
		l.env["INITIAL_AGENT_MODE"] = "read-only"
	}
	if url := l.env[openAI.urlVariable]; url != "" {
		l.files[".codex/config.toml"] = fmt.Sprintf(codexConfig, url, openAI.keyVariable)
	}
}

const codexConfig = `model_provider = "harness"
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
	l.files[".gemini/settings.json"] = encode(object{
		"security": object{"auth": object{"selectedType": auth}},
		"privacy":  object{"usageStatisticsEnabled": false},
		"tools":    object{"shell": object{"enableInteractiveShell": false}}, // it needs a pseudoterminal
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
	l.files[".config/opencode/opencode.json"] = encode(config)
}
