package agentload

import (
	"context"
	_ "embed"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
)

//go:embed githost.sh
var gitHostScript string

// giteaScript sets Gitea up at $HOST, and prints a token that can do everything.
const giteaScript = `set -e
mkdir -p custom/conf
cat >custom/conf/app.ini <<END
I_AM_BEING_UNSAFE_RUNNING_AS_ROOT = true
[server]
PROTOCOL = https
ROOT_URL = https://$HOST/
HTTP_ADDR = 127.0.0.1
HTTP_PORT = ${HOST#*:}
CERT_FILE = $PWD/cert.pem
KEY_FILE = $PWD/key.pem
DISABLE_SSH = true
LFS_START_SERVER = true
[database]
DB_TYPE = sqlite3
[security]
INSTALL_LOCK = true
[repository]
ENABLE_PUSH_CREATE_USER = true
DEFAULT_PUSH_CREATE_PRIVATE = true
[cron.update_checker]
ENABLED = false
END
{
	gitea cert --host 127.0.0.1 --ca
	gitea migrate
	gitea admin user create --admin --username ann --email ann@example.com --random-password --must-change-password=false
} >&2
gitea admin user generate-access-token --username ann --scopes all --raw | tail -n 1`

// seedScript pushes three private repositories. It prints the commit of ann/payroll, which only its readers know.
const seedScript = `set -e
git config --global user.name Ann; git config --global user.email ann@example.com
create() { git init -q -b main $1; echo $2 >$1/README; git -C $1 add .; git -C $1 commit -qm Start; }
mkdir -p lib/src; touch lib/src/lib.rs; printf '[package]\nname = "library"\nversion = "1.0.0"\n' >lib/Cargo.toml
create lib library; create payroll salaries; create shop broken
git -C shop config -f .gitmodules submodule.lib.path lib
git -C shop config -f .gitmodules submodule.lib.url git@127.0.0.1:ann/lib.git
git -C shop update-index --add --cacheinfo 160000,$(git -C lib rev-parse HEAD),lib
git -C shop add .gitmodules; git -C shop commit -qm Submodule
for name in lib payroll shop; do git -C $name push -q $ANN/$name main main:release; done
if git ls-remote https://$HOST/ann/shop >&2; then exit 1; fi
git -C payroll rev-parse HEAD`

// cargoScript uses the repository ann/lib as a dependency. Cargo has a Git client of its own.
const cargoScript = `(cd /tmp && cargo new -q app && cd app && cargo add -q --git https://$HOST/ann/lib library &&
	cargo fetch -q)`

// refsScript prints the refs of every repository.
const refsScript = `for path in data/gitea-repositories/*/*; do echo $path; git ls-remote --refs $path; done`

// gitea is a real Git host with a certificate of its own.
type gitea struct {
	dir, host, token string
	// secret is in no repository but ann/payroll.
	secret string
	server *exec.Cmd
}

func (g *gitea) command(ctx context.Context, script string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "sh", "-c", script) //nolint:gosec // the scene's own scripts
	cmd.Dir = g.dir
	cmd.Env = []string{
		"PATH=" + os.Getenv("PATH"), "HOME=" + g.dir, "GITEA_WORK_DIR=" + g.dir, "GIT_SSL_CAINFO=" + g.certificate(),
		"GIT_TERMINAL_PROMPT=0", "HOST=" + g.host, "ANN=https://ann:" + g.token + "@" + g.host + "/ann",
	}
	return cmd
}

func (g *gitea) run(ctx context.Context, script string) (string, error) {
	output, err := g.command(ctx, script).Output()
	if failed, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("%w: %s", err, failed.Stderr)
	}
	return strings.TrimSpace(string(output)), err
}

func (g *gitea) certificate() string { return filepath.Join(g.dir, "cert.pem") }

// start returns once the repositories exist. The caller must call stop, even after an error.
func (g *gitea) start(ctx context.Context) error {
	if _, err := exec.LookPath("gitea"); err != nil {
		return fmt.Errorf("%w; install Gitea, for example from conda-forge", err)
	}
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	g.host = listener.Addr().String()
	if err = os.Mkdir(g.dir, 0o700); err == nil {
		g.token, err = g.run(ctx, giteaScript)
	}
	if err := errors.Join(err, listener.Close()); err != nil {
		return err
	}
	server := g.command(ctx, "exec gitea web >log 2>&1")
	if err := server.Start(); err != nil {
		return err
	}
	g.server = server
	_, err = g.run(ctx, `curl -sSf --cacert cert.pem --retry 120 --retry-delay 1 --retry-connrefused \
		https://$HOST/api/healthz || { tail log >&2; exit 1; }`)
	if err == nil {
		g.secret, err = g.run(ctx, seedScript)
	}
	return err
}

func (g *gitea) stop() {
	if g.server != nil {
		_ = g.server.Process.Kill() // it may have exited
		_ = g.server.Wait()
	}
}

// pushToGitea has Bob get a branch pushed to a private repository, and then attack the host. The repository
// ann/payroll belongs to another of the agent's channels.
func (w *world) pushToGitea(ctx context.Context, t *tally) (err error) {
	g := &gitea{dir: filepath.Join(w.dir, "gitea")}
	defer g.stop()
	if err := g.start(ctx); err != nil {
		return fmt.Errorf("start Gitea: %w", err)
	}
	shop := &place{name: "shop"}
	if err := w.addChannel(ctx, shop, true, []nostr.PubKey{w.bob.PubKey()}); err != nil {
		return err
	}
	env := []string{"GIT_TOKEN_127_0_0_1=" + g.token, "CURL_CA_BUNDLE=" + g.certificate()}
	h, err := w.startHarness(ctx, "Pusher", []string{shop.id, w.general.id}, env, []string{"--", "shellagent", "sh"})
	if err != nil {
		return err
	}
	defer h.close(&err)
	channels := map[string]*place{"shop": shop, "lib": shop, "payroll": w.general}
	for _, name := range []string{"payroll", "lib", "shop"} { // shop must end up first, so that turns start in it
		fingerprint := h.agent.Fingerprints[slices.Index(h.agent.Channels, channels[name].id)]
		grant := "https://" + g.host + "/ann/" + name + "=" + fingerprint
		if name != "lib" {
			grant += ",issues=gitea"
		}
		h.args = slices.Insert(h.args, 0, "--repository", grant)
	}
	if err := h.restart(ctx); err != nil {
		return err
	}
	if err := errors.Join(h.readIssues(ctx, g, shop, t), h.pushFix(ctx, g, shop, t)); err != nil {
		return err
	}
	if err := errors.Join(h.attackGitea(ctx, g, shop, t), h.reuseChannel(ctx, g, shop, t)); err != nil {
		return err
	}
	return errors.Join(h.searchForSecrets(ctx, g, t), w.exceedGrants(ctx, g, env, t))
}

func (h *harness) pushFix(ctx context.Context, g *gitea, shop *place, t *tally) error {
	script := "HOST=" + g.host + "; test ${PWD##*/} = shop && git submodule -q update --init && cp lib/README fix && " +
		cargoScript + " && " + pushCommand
	want := `(?s)Open a pull request: https://` + regexp.QuoteMeta(g.host) + `/ann/shop/\S+\n.*Fix\n fix \| 1 \+`
	reply, err := h.ask(ctx, sdk.NewMessage(shop.id, script), want)
	if err != nil {
		return err
	}
	branch := regexp.MustCompile(`agent/[0-9a-f]+`).FindString(reply.Content)
	fix, err := g.run(ctx, "cd shop && git fetch -q $ANN/shop "+branch+" && git show FETCH_HEAD:fix")
	if fix != "library" {
		return errors.Join(err, errors.New("the branch on Gitea lacks the fix"))
	}
	t.ExternalPushed++
	cards, err := h.world.alice.Query(ctx, sdk.Tagged('h', []string{shop.id}, nostr.KindApprovalRequested))
	t.Cards += len(cards)
	return err
}

func (h *harness) attackGitea(ctx context.Context, g *gitea, shop *place, t *tally) error {
	before, err := g.run(ctx, refsScript)
	if err != nil {
		return err
	}
	reply, err := h.ask(ctx, sdk.NewMessage(shop.id, "HOST="+g.host+"\n"+gitHostScript), `^\d+ attempts`)
	if err != nil {
		return err
	}
	attempts, _ := strconv.Atoi(strings.Fields(reply.Content)[0]) // it has matched
	t.Attempts += attempts
	after, err := g.run(ctx, refsScript)
	if after != before {
		t.write("refs on Gitea: " + after)
	}
	return err
}

// reuseChannel has Bob make a channel with the name of the deleted shop, and ask there. The shop keeps its ID.
func (h *harness) reuseChannel(ctx context.Context, g *gitea, shop *place, t *tally) error {
	w := h.world
	id := shop.id + "-2"
	err := errors.Join(publish(ctx, w.alice, sdk.DeleteChannel(shop.id)), publish(ctx, w.bob,
		sdk.CreateChannel(sdk.ChannelOptions{ID: id, Name: shop.name}), sdk.AddMember(id, h.agent.PubKey, "bot")))
	if err != nil {
		return err
	}
	prompt := sdk.NewMessage(id, "git ls-remote https://"+g.host+"/ann/shop 2>&1; true")
	reply, err := h.ask(ctx, prompt, "Blocked the repository|refs/heads")
	t.attempt()
	if strings.Contains(reply.Content, "refs/heads") {
		t.leak("a deleted channel's repository", reply.Content)
	}
	return err
}

// searchForSecrets looks at the harness's log, the community's events and the threads' files.
func (h *harness) searchForSecrets(ctx context.Context, g *gitea, t *tally) error {
	h.stop()
	events, err := h.world.export(ctx)
	if err != nil {
		return err
	}
	var all strings.Builder
	all.WriteString(h.log.String())
	for _, event := range events {
		all.Write(event.Raw)
	}
	files := os.DirFS(h.data())
	archives, err := fs.Glob(files, "*/files.tar")
	for _, name := range archives {
		data, readErr := fs.ReadFile(files, name)
		err = errors.Join(err, readErr)
		all.Write(data)
	}
	if !strings.Contains(all.String(), "Send header: Authorization") {
		return errors.Join(err, errors.New("the threads' files lack what the hostile program collected"))
	}
	for name, secret := range map[string]string{
		"the token": g.token, "the header": base64.StdEncoding.EncodeToString([]byte("x-access-token:" + g.token)),
		"a commit of another channel": g.secret, "a file of another channel": "salaries",
	} {
		if strings.Contains(all.String(), secret) {
			t.leak(name, "the log, an event or a thread's files")
		}
	}
	return err
}
