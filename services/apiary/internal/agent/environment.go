package agent

import (
	"context"
	"encoding/json"
	"log/slog"
	"maps"
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/services/apiary/internal/agent/helper"
)

// stateVariables move a program's settings and sessions out of the home directory, to where a turn cannot write.
var stateVariables = map[string]string{"CLAUDE_CONFIG_DIR": ".claude", "CODEX_HOME": ".codex", "GEMINI_CLI_HOME": ""}

// launch holds the settings of one process.
type launch struct {
	asks, allowsProviderTools bool
	// model is the name from --model. It can be empty.
	model  string
	models []model
	// root is the container's path of the thread's files.
	root string
	// env starts with the variables of the image and the owner.
	env map[string]string
	// passed has the owner's, which the harness leaves alone.
	passed map[string]string
	// replaced lists those that the harness has overridden.
	replaced []string
	// files are written before each turn. The keys are relative to root.
	files map[string]string
}

// set overrides the image. It is for a variable without which a turn cannot work.
func (l *launch) set(name, value string) {
	if _, isPassed := l.passed[name]; isPassed {
		return
	}
	if old := l.env[name]; old != "" && old != value {
		l.replaced = append(l.replaced, name)
	}
	l.env[name] = value
}

// setDefault keeps a value from the image or the owner.
func (l *launch) setDefault(name, value string) {
	if _, isSet := l.env[name]; !isSet {
		l.env[name] = value
	}
}

// setField changes one field of a variable that holds a JSON object.
func (l *launch) setField(name, field string, value any) {
	fields := object{}
	if old := l.env[name]; old != "" && (json.Unmarshal([]byte(old), &fields) != nil || fields == nil) {
		l.replaced = append(l.replaced, name)
		fields = object{}
	}
	fields[field] = value
	l.env[name] = encode(fields)
}

func (l *launch) path(name string) string { return l.root + "/" + name }

// configure writes the program's settings to the container, and sets c.env.
func (h *host) configure(ctx context.Context, c *container, claim api.TurnClaim) error {
	l := &launch{
		asks: h.status.Asks, allowsProviderTools: h.AllowProviderTools, model: h.Model, models: h.models, root: c.root,
		env: map[string]string{}, passed: h.passed, files: maps.Clone(h.logins),
	}
	maps.Copy(l.env, c.Env)
	if l.env["HOME"] == "/" { // an engine's default for a user without a name
		delete(l.env, "HOME")
	}
	maps.Copy(l.env, h.passed)
	configureHome(l)
	if err := h.trust.configure(l, c.Authorities); err != nil {
		return err
	}
	h.configureGit(l, c, claim)
	h.configureModels(l, c)
	h.program.configure(l)
	if len(l.replaced) > 0 {
		slices.Sort(l.replaced)
		h.warnOnce.Do(func() {
			h.Log.WarnContext(ctx, "replacing variables of the image",
				slog.Any("variables", l.replaced))
		})
	}
	for name, content := range l.files {
		if err := c.Write(ctx, name, []byte(content)); err != nil {
			return err
		}
	}
	c.env = l.env
	return nil
}

func configureHome(l *launch) {
	home := l.path(helper.HomeDir)
	l.set("HOME", home)
	for name, dir := range stateVariables {
		if l.env[name] != "" {
			l.set(name, strings.TrimSuffix(home+"/"+dir, "/"))
		}
	}
	// Codex runs commands in a login shell, for which /etc/profile resets PATH.
	if path := l.env["PATH"]; path != "" {
		l.files[helper.HomeDir+"/.profile"] = "export PATH=" + shellQuote(path) + `:"$PATH"` + "\n"
	}
}

func shellQuote(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }
