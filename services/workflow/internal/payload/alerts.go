package payload

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/apiary-relay/apiary/pkg/text/jsonvalue"
	"github.com/apiary-relay/apiary/pkg/text/markdown"
)

// maxListedAlerts is the number of a group's alerts that a message describes.
const maxListedAlerts = 20

// parseAlerts converts a notification from Alertmanager's webhook receiver (version 4). Grafana's
// webhook contact point sends a superset.
//
// The result omits externalURL, which differs among the peers of an Alertmanager cluster. Their
// notifications are therefore recognized as retries of each other.
func parseAlerts(root jsonvalue.Value) (Message, error) {
	alerts := root.List("alerts")
	status := root.Text("status")
	switch {
	case len(alerts) == 0:
		return Message{}, errors.New(`"alerts" must be a list with at least one alert`)
	case status != "firing" && status != "resolved":
		return Message{}, errors.New(`"status" must be "firing" or "resolved"`)
	}
	m := Message{Format: Alertmanager, Resolved: status == "resolved"}
	if root.Has("orgId") {
		m.Format = Grafana
	}
	group := cmp.Or(root.Text("groupKey"), labelList(root.Fields("groupLabels")))
	m.Thread = fmt.Sprintf("alerts:%q%q%q", root.Text("orgId"), root.Text("receiver"), group)
	slices.SortStableFunc(alerts, func(a, b jsonvalue.Value) int {
		return cmp.Or(cmp.Compare(a.Text("status"), b.Text("status")),
			cmp.Compare(a.Text("fingerprint"), b.Text("fingerprint")))
	})
	m.Occurrence = occurrence(alerts)
	m.Text = describeGroup(root, alerts)
	return m, nil
}

// occurrence returns Message.Occurrence. It covers every alert, although the text lists only some.
func occurrence(alerts []jsonvalue.Value) string {
	var id strings.Builder
	for _, a := range alerts {
		if a.Text("startsAt") == "" {
			return ""
		}
		fmt.Fprintf(&id, "%q%q%q%q", a.Text("fingerprint"), a.Fields("labels"), a.Text("status"), a.Text("startsAt"))
		if a.Text("status") == "resolved" {
			fmt.Fprintf(&id, "%q", a.Text("endsAt"))
		}
	}
	return id.String()
}

// describeGroup states once what the alerts have in common, and then lists their differences.
func describeGroup(root jsonvalue.Value, alerts []jsonvalue.Value) string {
	labels := shared(alerts, "labels")
	annotations := shared(alerts, "annotations")
	omitted, _ := strconv.Atoi(root.Text("truncatedAlerts"))
	total := len(alerts) + max(omitted, 0)
	title := markdown.Bold(markdown.Join(": ", strings.ToUpper(root.Text("status")), labels["alertname"]))
	if total > 1 {
		title += fmt.Sprintf(" (%d alerts)", total)
	}
	named := maps.Clone(labels)
	delete(named, "alertname")
	lines := []string{markdown.Join(" ", title, labelList(named)), describeAnnotations(annotations, "\n")}
	if total == 1 {
		return markdown.Join("\n", append(lines, describeSource(alerts[0]))...)
	}
	listed := alerts[:min(len(alerts), maxListedAlerts)]
	for _, alert := range listed {
		state := ""
		if alert.Text("status") != root.Text("status") {
			state = markdown.Bold(alert.Text("status"))
		}
		lines = append(lines, "- "+markdown.Join(" ", state, labelList(without(alert.Fields("labels"), labels)),
			markdown.OneLine(describeAnnotations(without(alert.Fields("annotations"), annotations), " · ")),
			describeSource(alert)))
	}
	if total > len(listed) {
		lines = append(lines, fmt.Sprintf("- and %d more", total-len(listed)))
	}
	return markdown.Join("\n", lines...)
}

// shared returns the labels or annotations that all alerts have with the same value.
func shared(alerts []jsonvalue.Value, path string) map[string]string {
	common := alerts[0].Fields(path)
	for _, alert := range alerts[1:] {
		// Filtering common instead would scan the first alert's map, which never shrinks, for each alert.
		own := alert.Fields(path)
		maps.DeleteFunc(own, func(name, text string) bool { return common[name] != text })
		common = own
	}
	return common
}

func without(fields, common map[string]string) map[string]string {
	maps.DeleteFunc(fields, func(name, _ string) bool { return common[name] != "" })
	return fields
}

// isInternal reports whether a label or annotation is Grafana's own, such as __alert_rule_uid__.
func isInternal(name string) bool { return strings.HasPrefix(name, "__") }

func labelList(labels map[string]string) string {
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(labels)) {
		if !isInternal(name) {
			parts = append(parts, markdown.Code(name+"="+labels[name]))
		}
	}
	return markdown.Join(" ", parts...)
}

// describeAnnotations keeps the conventional prose annotations as written, because rule authors use
// Markdown in them.
func describeAnnotations(annotations map[string]string, separator string) string {
	prose := []string{"summary", "description", "message"}
	var parts []string
	for _, name := range prose {
		parts = append(parts, strings.TrimSpace(annotations[name]))
	}
	for _, name := range slices.Sorted(maps.Keys(annotations)) {
		text := annotations[name]
		switch {
		case slices.Contains(prose, name), isInternal(name):
		case markdown.IsLinkTarget(text):
			parts = append(parts, markdown.Link(strings.TrimSuffix(name, "_url"), text))
		default:
			parts = append(parts, markdown.Plain(name)+": "+text)
		}
	}
	return markdown.Join(separator, parts...)
}

// describeSource returns an alert's measured values and its links.
func describeSource(alert jsonvalue.Value) string {
	return markdown.Join(" · ",
		labelList(alert.Fields("values")),
		markdown.OptionalLink("source", alert.Text("generatorURL")),
		markdown.OptionalLink("dashboard", alert.Text("dashboardURL")),
		markdown.OptionalLink("panel", alert.Text("panelURL")),
		markdown.OptionalLink("silence", alert.Text("silenceURL")),
	)
}
