package agent

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/apiary-relay/apiary/pkg/api"
)

// This file checks a push to a remote, and reads the host's report. See gitprotocol-pack(5).

const (
	flushPacket   = "0000"
	packSignature = "PACK"
	zeroID        = "0000000000000000000000000000000000000000"
	sideBand      = "side-band-64k"

	// Channels of sideBand.
	bandData    = "\x01"
	bandMessage = "\x02"
	bandError   = "\x03"

	// maxCommandBytes limits what precedes the pack. It has room for the boundary of a shallow clone.
	maxCommandBytes = 256 << 10
	maxReportBytes  = 1 << 20
	// maxPushes limits a turn's pushes, because each can run the team's CI.
	maxPushes = 50
)

var (
	shallowLine = regexp.MustCompile(`^shallow [0-9a-f]{40}$`)
	commandLine = regexp.MustCompile(`^([0-9a-f]{40}) ([0-9a-f]{40}) ([!-~]+)(?:\x00([ -~]*))?$`)

	// errProbe is the empty request with which Git tests its credentials before it sends a large pack.
	errProbe     = errors.New("the request has no command")
	errMalformed = refusal("Blocked a push that is not a plain, unsigned SHA-1 push.")
)

func packet(payload string) string { return fmt.Sprintf("%04x%s", len(payload)+4, payload) }

// readPacket returns the payload of the next pkt-line, which is empty only for a flush packet.
func readPacket(r io.Reader) (string, error) {
	var header [4]byte
	if _, err := io.ReadFull(r, header[:]); err != nil || string(header[:]) == flushPacket {
		return "", err
	}
	size, err := strconv.ParseUint(string(header[:]), 16, 16)
	if err != nil || size <= 4 {
		return "", errMalformed
	}
	payload := make([]byte, size-4)
	_, err = io.ReadFull(r, payload)
	return string(payload), err
}

// update is a request to set one branch.
type update struct {
	commit      string
	hasSideBand bool
	// encoded replaces the request up to the end of the pack's signature.
	encoded string
}

// readUpdate reads a push up to the end of its pack's signature. It accepts only one command, which creates or
// moves branch.
func readUpdate(r io.Reader, branch string) (u update, err error) {
	var encoded strings.Builder
	line, err := readPacket(r)
	if err == nil && line == "" {
		return u, errProbe
	}
	for ; err == nil && shallowLine.MatchString(strings.TrimSuffix(line, "\n")); line, err = readPacket(r) {
		encoded.WriteString(packet(strings.TrimSuffix(line, "\n")))
	}
	command := commandLine.FindStringSubmatch(strings.TrimSuffix(line, "\n"))
	if err != nil || command == nil {
		return u, errMalformed
	}
	ref := "refs/heads/" + branch
	u.commit = command[2]
	next, err := readPacket(r)
	if err != nil {
		return u, errMalformed
	}
	if command[3] != ref || u.commit == zeroID || next != "" {
		return u, refusal(fmt.Sprintf("Blocked a push. This thread can only create or move the branch %s, not %.80s.",
			branch, describeOther(command[3], ref, u.commit)))
	}
	requested := strings.Fields(command[4])
	if slices.Contains(requested, "push-options") {
		return u, refusal("Blocked a push with options.")
	}
	signature := make([]byte, len(packSignature))
	if _, err := io.ReadFull(r, signature); err != nil || string(signature) != packSignature {
		return u, errMalformed
	}
	capabilities := "report-status"
	u.hasSideBand = slices.Contains(requested, sideBand)
	if u.hasSideBand {
		capabilities += " " + sideBand
	}
	encoded.WriteString(packet(command[1] + " " + u.commit + " " + ref + "\x00 " + capabilities))
	u.encoded = encoded.String() + flushPacket + packSignature
	return u, nil
}

// describeOther says what a refused push would have done, given its first command.
func describeOther(ref, allowed, commit string) string {
	switch {
	case ref != allowed:
		return "change " + ref
	case commit == zeroID:
		return "delete it"
	}
	return "change several refs"
}

// readReport reports whether the host has set branch, and returns its messages for the user.
func (u update) readReport(response []byte, branch string) (isAccepted bool, messages string) {
	status := response
	if u.hasSideBand {
		bands := map[string][]byte{}
		for _, payload := range readPackets(response) {
			bands[payload[:1]] = append(bands[payload[:1]], payload[1:]...)
		}
		status = bands[bandData]
		messages = string(bands[bandMessage])
	}
	isOK := func(line string) bool { return strings.TrimSuffix(line, "\n") == "ok refs/heads/"+branch }
	return slices.ContainsFunc(readPackets(status), isOK), messages
}

// readPackets returns the payloads before the first flush packet or fault.
func readPackets(data []byte) (payloads []string) {
	for r := bytes.NewReader(data); ; {
		payload, err := readPacket(r)
		if err != nil || payload == "" {
			return payloads
		}
		payloads = append(payloads, payload)
	}
}

// push sends an update of the thread's branch to target, and records it if the host accepts it.
func (p *proxy) push(w http.ResponseWriter, r *http.Request, target remote) error {
	if len(r.Header.Values("Content-Encoding")) > 0 {
		return errMalformed
	}
	branch := p.host.remoteBranch(p.turn)
	body := http.MaxBytesReader(w, r.Body, p.host.MaxThreadBytes)
	commands := &io.LimitedReader{R: body, N: maxCommandBytes}
	u, err := readUpdate(commands, branch)
	if errors.Is(err, errProbe) {
		w.Header().Set("Content-Type", resultType(receivePack))
		return nil
	}
	if err != nil {
		return err
	}
	if !p.work.countPush() {
		return refusal(fmt.Sprintf("Blocked a push. A turn can push %d times.", maxPushes))
	}
	// The push outlasts a program that hangs up, or it could run the team's CI and leave no trace in the thread.
	ctx, cancel := context.WithCancel(context.WithoutCancel(r.Context()))
	defer cancel()
	defer context.AfterFunc(p.ctx, cancel)() //nolint:contextcheck // the turn outlasts the request
	record := api.RemotePush{Repository: target.url(), Branch: branch, Commit: u.commit}
	if err := p.authorizePush(ctx, record); err != nil {
		return err
	}
	p.host.Log.InfoContext(ctx, "pushing to a Git host", slog.Any("asker", p.turn.Asker),
		slog.String("repository", target.url()), slog.String("branch", branch), slog.String("commit", u.commit))
	request := target.request(ctx, http.MethodPost, receivePack)
	request.Body = io.NopCloser(io.MultiReader(strings.NewReader(u.encoded), body))
	if r.ContentLength > 0 { // not every server accepts a body of unknown length
		request.ContentLength = r.ContentLength - (maxCommandBytes - commands.N) + int64(len(u.encoded))
	}
	response, err := p.sendToRemote(request, target)
	if err != nil {
		p.work.block(target.host + target.path + " did not confirm a push.")
		return err
	}
	defer response.Body.Close()
	report, _ := io.ReadAll(io.LimitReader(response.Body, maxReportBytes)) // Git notices a report that is cut short
	isAccepted, messages := u.readReport(report, branch)
	if !isAccepted {
		p.work.block(target.host + target.path + " did not confirm a push.")
	} else {
		p.work.addChange(change{
			repository: target.host + target.path, branch: branch, commit: u.commit,
			link: target.pullRequestURL(branch, messages),
		})
		p.auditPush(ctx, record)
	}
	w.Header().Set("Content-Type", resultType(receivePack))
	_, _ = w.Write(report) // the program may have hung up
	return nil
}
