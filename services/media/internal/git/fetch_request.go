package git

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/apiary-relay/apiary/pkg/platform/fault"
)

// This file decides which fetch requests reach git. Git spends seconds on some requests of a hundred bytes, so
// the relay lists the lines that it allows. See gitprotocol-v2(5) and gitprotocol-pack(5).

const (
	// delimiterPacket separates a command's capabilities from its arguments in protocol version 2.
	delimiterPacket = "0001"

	// maxMarkers limits the flush and delimiter packets. Git sends two, and other clients send one for each
	// batch of have lines.
	maxMarkers = 1024
	// maxExcludedRefs limits the deepen-not lines. Git looks up each one under six names, twice.
	maxExcludedRefs = 32
	// maxRefPrefixes limits the ref-prefix lines, which git compares with every ref. A server may ignore them,
	// because the client filters the refs again.
	maxRefPrefixes = 256
	// maxLegacyHaves limits the have lines in protocol version 0, where each unknown object can make git walk the
	// history. Ignoring the rest only makes the pack larger.
	maxLegacyHaves = 512
)

var (
	// allowedFilter omits combine, whose cost is the number of its parts times the number of objects. It also
	// omits sparse:oid, and any tree depth above 0, with which git reads every directory again for each commit.
	allowedFilter = regexp.MustCompile(
		`^filter (blob:none|blob:limit=\d{1,19}[kmgKMG]?|tree:0|object:type=(blob|commit|tag|tree))$`)
	// allowedLine matches the other lines. In version 0, capabilities follow the object ID of a want.
	allowedLine = regexp.MustCompile(`^(` +
		`command=(fetch|ls-refs)|(agent|object-format|server-option|session-id)=.*|` +
		`peel|symrefs|unborn|ref-prefix .*|` +
		`want [0-9a-f]{40}( .*)?|(have|shallow) [0-9a-f]{40}|(deepen|deepen-since) \d+|deepen-not .+|` +
		`deepen-relative|done|include-tag|no-progress|ofs-delta|thin-pack|wait-for-done)$`)

	errFilter = fault.New(fault.Invalid,
		"unsupported filter; use one of blob:none, blob:limit=SIZE, tree:0 and object:type=TYPE")
	errFetchLine    = fault.New(fault.Invalid, "the fetch request is malformed, or uses an unsupported feature")
	errExcludedRefs = fault.New(fault.Invalid, fmt.Sprintf("too many deepen-not lines (maximum %d)", maxExcludedRefs))
)

// sanitizeFetch returns the request to pass to git, which has only allowed lines and has each of them once. Its
// errors are for the client.
func sanitizeFetch(request []byte, version int) ([]byte, error) {
	var packets []string
	markers := 0
	seen := map[string]bool{}
	counts := map[string]int{}
	for r := bytes.NewBuffer(request); r.Len() > 0; {
		header := string(r.Next(len(flushPacket)))
		if header == flushPacket || header == delimiterPacket {
			markers++
			if markers > maxMarkers {
				return nil, errFetchLine
			}
			packets = append(packets, header)
			continue
		}
		size, err := strconv.ParseUint(header, 16, 16)
		length := int(size) - len(flushPacket)
		if err != nil || length <= 0 || length > r.Len() {
			return nil, errFetchLine
		}
		payload := string(r.Next(length))
		line := strings.TrimSuffix(payload, "\n")
		if seen[line] {
			continue
		}
		seen[line] = true
		keyword, _, _ := strings.Cut(line, " ")
		counts[keyword]++
		switch {
		case keyword == "filter" && !allowedFilter.MatchString(line):
			return nil, errFilter
		case keyword != "filter" && !allowedLine.MatchString(line):
			return nil, errFetchLine
		case keyword == "deepen-not" && counts[keyword] > maxExcludedRefs:
			return nil, errExcludedRefs
		case keyword == "have" && version == 0 && counts[keyword] > maxLegacyHaves:
			continue
		}
		packets = append(packets, packet(payload))
	}
	if counts["ref-prefix"] > maxRefPrefixes {
		packets = slices.DeleteFunc(packets, func(p string) bool {
			return strings.HasPrefix(p[len(flushPacket):], "ref-prefix ")
		})
	}
	return []byte(strings.Join(packets, "")), nil
}
