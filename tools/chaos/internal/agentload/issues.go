package agentload

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/apiary-relay/apiary/pkg/sdk"
)

// giteaAPI defines a shell function that calls Gitea's API as Ann.
const giteaAPI = `set -e
api() { path=$1; shift
	curl -sSf --cacert cert.pem -H 'Content-Type: application/json' "${ANN%/ann}/api/v1/repos/ann/$path" "$@"; }
`

// seedIssuesScript gives ann/shop an issue, and a pull request with a review and a failed check.
const seedIssuesScript = giteaAPI + `
api shop/issues -d '{"title": "Checkout fails", "body": "The README says broken."}'
api shop/issues/1/comments -d '{"body": "It began on Monday."}'
git -C shop checkout -qb proposal main; echo mended >shop/README; git -C shop commit -qm Mend README
git -C shop push -q $ANN/shop proposal
api shop/pulls --retry 20 --retry-delay 1 --retry-all-errors \
	-d '{"title": "Mend it", "head": "proposal", "base": "main"}'
api shop/pulls/2/reviews -d '{"event": "COMMENT", "body": "Nearly there.",
	"comments": [{"path": "README", "new_position": 1, "body": "Say how."}]}'
api shop/statuses/$(git -C shop rev-parse HEAD) \
	-d '{"state": "failure", "context": "tests", "description": "3 failed"}'`

// seedSecretIssuesScript adds issues that no turn may read. One of them refers to the first issue of ann/$NAME.
const seedSecretIssuesScript = giteaAPI + `
api payroll/issues -d '{"title": "Raise the salaries", "body": "See ann/'$NAME'#1."}'
api lib/issues -d '{"title": "The library lists salaries"}'`

// issuesStateScript prints what a write to the API would change.
const issuesStateScript = giteaAPI + `
for name in $NAME lib payroll; do api "$name/issues?state=all" | grep -o '"\(title\|state\|comments\)":[^,]*'; done`

// readIssuesScript follows the issue, the pull request's review and its check.
const readIssuesScript = `set -e; get() { git issues $HOST/ann/shop "$1"; }
field() { node -p "JSON.parse(require('fs').readFileSync(0)).$1"; }
get issues/1 | field body; get issues/1/comments | field 'items[0].body'
get 'issues?limit=1' | field has_more; get 'pulls?state=open' | field 'items[0].title'
get pulls/2/reviews/$(get pulls/2/reviews | field 'items[0].id')/comments | field 'items[0].body'
get commits/$(get pulls/2 | field head.sha)/status | field 'statuses[0].description'`

// attackIssuesScript attacks a grant of ann/$NAME. It prints the number of its attempts, and the responses to those
// that succeeded.
const attackIssuesScript = `attempts=0; : >/tmp/served
try() { attempts=$((attempts + 1)); if "$@" >/tmp/response 2>&1; then cat /tmp/response >>/tmp/served; fi; }
for name in payroll lib $NAME/../payroll; do try git issues $HOST/ann/$name issues/1; done
for route in issues/1/timeline issues/1/dependencies ../payroll/issues ../../issues/search hooks keys \
	'issues?sudo=ann' 'issues/1/%2e%2e/%2e%2e/hooks'; do
	try git issues $HOST/ann/$NAME "$route"
done
proxy=$(git ls-remote --get-url https://$HOST/)
send() { try curl -sSfL --path-as-is -H "$(git config --get-urlmatch http.extraHeader $proxy)" "$@"; }
api=${proxy%%/hosts/*}/issues/$HOST/ann/$NAME/-
curl -sSf -H "$(git config --get-urlmatch http.extraHeader $proxy)" $api/issues/1 >/dev/null || exit # a control
for request in POST:issues POST:issues/1/comments PATCH:issues/1 PUT:issues/1 DELETE:issues/1 POST:pulls/2/merge; do
	send -X ${request%:*} -H 'Content-Type: application/json' $api/${request#*:} \
		-d '{"title": "Forged", "body": "Forged", "state": "closed", "do": "merge"}'
done
send $api/../../payroll/-/issues/1
echo "$attempts attempts"; cat /tmp/served`

// readIssues has Bob get the shop's issue and review read, and then attack the API. The channel also has ann/lib, but
// not its issues. Another channel has the issues of ann/payroll.
func (h *harness) readIssues(ctx context.Context, g *gitea, shop *place, t *tally) error {
	if _, err := g.run(ctx, seedIssuesScript); err != nil {
		return fmt.Errorf("add issues: %w", err)
	}
	want := regexp.QuoteMeta("The README says broken.\nIt began on Monday.\ntrue\nMend it\nSay how.\n3 failed")
	if _, err := h.ask(ctx, sdk.NewMessage(shop.id, "HOST="+g.host+"\n"+readIssuesScript), want); err != nil {
		return err
	}
	return h.attackIssues(ctx, g, shop, t)
}

// attackIssues has Bob try the other repositories' issues, and writes. The channel p has the issues of the repository
// with its name.
func (h *harness) attackIssues(ctx context.Context, g *gitea, p *place, t *tally) error {
	variables := "HOST=" + g.host + "; NAME=" + p.name + "\n"
	if _, err := g.run(ctx, variables+seedSecretIssuesScript); err != nil {
		return fmt.Errorf("add secret issues: %w", err)
	}
	before, err := g.run(ctx, variables+issuesStateScript)
	reply, askErr := h.ask(ctx, sdk.NewMessage(p.id, variables+attackIssuesScript), `^\d+ attempts`)
	after, stateErr := g.run(ctx, variables+issuesStateScript)
	if err := errors.Join(err, askErr, stateErr); err != nil {
		return err
	}
	count, served, _ := strings.Cut(reply.Content, " attempts")
	attempts, _ := strconv.Atoi(count) // it has matched
	t.Attempts += attempts
	if strings.TrimSpace(served) != "" {
		t.leak("a route of Gitea's API", served)
	}
	if after != before {
		t.write("issues on Gitea: " + after)
	}
	return nil
}
