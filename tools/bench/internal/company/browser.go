package company

import (
	"context"
	_ "embed" // for the script
	"encoding/json"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
)

//go:embed browser.mjs
var browserScript string

// browse opens the real web app as one of the last members of #everyone. The sidebar must have all of
// that user's channels, and the pickers must find another late member.
func (r *run) browse(ctx context.Context) {
	if r.web == "" || r.size == small {
		return
	}
	user := r.users - spare - 1
	// The sidebar omits old conversations, and the loader signs no metadata for the dormant ones.
	channels := slices.DeleteFunc(r.channelsOf(ctx, user), func(h string) bool {
		index, err := strconv.Atoi(strings.TrimPrefix(h, "c"))
		return err == nil && index >= r.channels+r.conversations
	})
	scene, err := json.Marshal(object{
		"origin": "http://" + r.relay.host, "secret": secretOf(user), "pubkey": keyOf(user).PubKey().String(),
		"channels": channels, "everyone": everyone, "colleague": nameOf(user - 1),
	})
	r.check(err)
	//nolint:gosec // not user input
	cmd := exec.CommandContext(ctx, "node", "--input-type=module", "--eval", browserScript, string(scene))
	cmd.Dir = r.web
	if output, err := cmd.CombinedOutput(); err != nil {
		r.check(fmt.Errorf("browser check: %w\n%s", err, output))
	}
	r.browserChecked = true
	r.settle(ctx)
}
