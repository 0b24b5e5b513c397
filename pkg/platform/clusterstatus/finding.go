package clusterstatus

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	statusv1 "github.com/apiary-relay/apiary/proto/gen/apiary/status/v1"
)

const (
	// warnSkew is far above the error of a clock that runs NTP.
	warnSkew = 2 * time.Second
	// errorSkew is half the lifetime of a NIP-98 token.
	errorSkew = 30 * time.Second
)

const restartRemedy = "Look for the cause in the log of apiary serve, and restart it."

// Finding is a problem and its remedy.
type Finding = statusv1.Finding

// Error returns a finding for a problem that fails requests or can lose acknowledged data. problem
// is worded like an error message, and remedy consists of sentences.
func Error(problem, remedy string) *Finding {
	return &Finding{Severity: statusv1.Severity_SEVERITY_ERROR, Problem: valid(problem), Remedy: remedy}
}

// Warning is like Error, for a risk or a temporary condition.
func Warning(problem, remedy string) *Finding {
	return &Finding{Severity: statusv1.Severity_SEVERITY_WARNING, Problem: valid(problem), Remedy: remedy}
}

// valid makes text from another system safe for a protobuf string.
func valid(text string) string { return strings.ToValidUTF8(text, "?") }

// label sets the check name of findings and returns them.
func label(check string, findings ...*Finding) []*Finding {
	for _, f := range findings {
		f.Check = check
	}
	return findings
}

// Skew returns the minimum amount by which a remote clock is ahead, given a reading that it took
// between two local times. Network delay can hide skew but never appears as skew.
func Skew(before, remote, after time.Time) time.Duration {
	return max(remote.Sub(after), 0) + min(remote.Sub(before), 0)
}

// CheckSkew returns a finding if the remote and local clocks differ too much.
func CheckSkew(remote, local string, skew time.Duration) []*Finding {
	if skew.Abs() < warnSkew {
		return nil
	}
	finding := Warning
	direction := "ahead of"
	if skew.Abs() >= errorSkew {
		finding = Error
	}
	if skew < 0 {
		direction = "behind"
	}
	return label("clock", finding(
		fmt.Sprintf("the clock of %s is %s %s %s", remote, skew.Abs().Round(time.Second), direction, local),
		"Synchronize both hosts with NTP."))
}

// dependencyRemedy returns the advice for a failed check. The all-in-one has no peers or NATS
// servers to check, and usually runs its own Postgres.
func dependencyRemedy(name string, allInOne bool) string {
	switch name {
	case "postgres":
		if allInOne {
			return "Free disk space in the data directory. If --postgres.url is set, check that server instead."
		}
		return "Check --postgres.url, and that the primary is running with free disk space and a connected standby."
	case "nats":
		if allInOne {
			return restartRemedy
		}
		return "Check that a majority of the NATS servers are running, and accept this service."
	case "relay-key":
		return "Set --gateway.relay-pubkey to the public key of --ingest.relay-key, and restart the gateways."
	case "object-store":
		return "Check the --media.s3.* settings and that the bucket exists, or that the data directory is readable."
	}
	if allInOne {
		return restartRemedy
	}
	return fmt.Sprintf("Check that %s is running at --%[1]s.targets and lists the caller in --auth.trusted-keys.", name)
}

// merge combines equal findings of different replicas, and adds those that result from comparing
// replicas. collector names the replica whose clock is the reference.
func merge(replies []reply, collector string) []*Finding {
	var findings []*Finding
	versions := usage{}
	settings := map[string]usage{}
	for _, r := range replies {
		name := Name(r.GetReplica())
		found := r.GetFindings()
		if r.GetReplica().GetState() == unresponsive {
			found = label("replicas", Error("the replica did not finish its report", "Check its CPU usage and its log."))
		}
		for _, f := range found {
			i := slices.IndexFunc(findings, func(g *Finding) bool { return compare(f, g) == 0 })
			if i < 0 {
				i = len(findings)
				findings = append(findings, f)
			}
			findings[i].Replicas = slices.Compact(append(findings[i].Replicas, name))
		}
		findings = append(findings, CheckSkew(name, collector, r.skew)...)
		versions.add(r.GetReplica().GetVersion(), name)
		for setting, value := range r.GetSettings() {
			if settings[setting] == nil {
				settings[setting] = usage{}
			}
			settings[setting].add(value, name)
		}
	}
	if len(versions) > 1 {
		findings = append(findings, label("versions", Warning("replicas run different versions: "+versions.String(),
			"Finish or roll back the upgrade."))...)
	}
	for setting, values := range settings {
		if len(values) > 1 {
			findings = append(findings, label("settings", Error(setting+" differs: "+values.String(),
				"Use the same value on all replicas, and restart those that you change."))...)
		}
	}
	slices.SortFunc(findings, compare)
	return findings
}

func compare(a, b *Finding) int {
	return cmp.Or(cmp.Compare(b.GetSeverity(), a.GetSeverity()), cmp.Compare(a.GetCheck(), b.GetCheck()),
		cmp.Compare(a.GetProblem(), b.GetProblem()))
}

// usage maps each value of a setting to the replicas that have it.
type usage map[string][]string

func (u usage) add(value, replica string) { u[value] = append(u[value], replica) }

func (u usage) String() string {
	var parts []string
	for _, value := range slices.Sorted(maps.Keys(u)) {
		parts = append(parts, fmt.Sprintf("%q on %s", value, Summarize(u[value])))
	}
	return strings.Join(parts, "; ")
}

// Summarize lists the first three names and counts the others.
func Summarize(names []string) string {
	const shown = 3
	if len(names) > shown {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
	}
	return strings.Join(names, ", ")
}
