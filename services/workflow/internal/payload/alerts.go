package payload

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// maxListedAlerts is the number of a group's alerts that a message describes.
const maxListedAlerts = 20

// parseAlerts converts a notification from Alertmanager's webhook receiver (version 4). Grafana's
// webhook contact point sends a superset.
//
// The result omits externalURL, which differs among the peers of an Alertmanager cluster. Their
// notifications are therefore recognized as retries of each other.
func parseAlerts(root value) (Message, error) {
	alerts := root.list("alerts")
	status := root.text("status")
	switch {
	case len(alerts) == 0:
		return Message{}, errors.New(`"alerts" must be a list with at least one alert`)
	case status != "firing" && status != "resolved":
		return Message{}, errors.New(`"status" must be "firing" or "resolved"`)
	}
	m := Message{Format: Alertmanager, Resolved: status == "resolved"}
	if root.has("orgId") {
		m.Format = Grafana
	}
	group := cmp.Or(root.text("groupKey"), labelList(root.fields("groupLabels")))
	m.Thread = fmt.Sprintf("alerts:%q%q%q", root.text("orgId"), root.text("receiver"), group)
	slices.SortStableFunc(alerts, func(a, b value) int {
		return cmp.Or(cmp.Compare(a.text("status"), b.text("status")),
			cmp.Compare(a.text("fingerprint"), b.text("fingerprint")))
	})
	occurrences := each(alerts, func(a value) string { return a.text("fingerprint") + a.text("startsAt") })
	m.Occurrence = strings.Join(occurrences, " ")
	if m.Resolved {
		m.Occurrence += alerts[0].text("endsAt")
	}
	m.Text = describeGroup(root, alerts)
	return m, nil
}

// describeGroup states once what the alerts have in common, and then lists their differences.
func describeGroup(root value, alerts []value) string {
	labels := shared(alerts, "labels")
	annotations := shared(alerts, "annotations")
	omitted, _ := strconv.Atoi(root.text("truncatedAlerts"))
	total := len(alerts) + max(omitted, 0)
	title := bold(join(": ", strings.ToUpper(root.text("status")), escape(oneLine(labels["alertname"]))))
	if total > 1 {
		title += fmt.Sprintf(" (%d alerts)", total)
	}
	named := maps.Clone(labels)
	delete(named, "alertname")
	lines := []string{join(" ", title, labelList(named)), describeAnnotations(annotations, "\n")}
	if total == 1 {
		return join("\n", append(lines, describeSource(alerts[0]))...)
	}
	listed := alerts[:min(len(alerts), maxListedAlerts)]
	for _, alert := range listed {
		state := ""
		if alert.text("status") != root.text("status") {
			state = bold(escape(oneLine(alert.text("status"))))
		}
		lines = append(lines, "- "+join(" ", state, labelList(without(alert.fields("labels"), labels)),
			oneLine(describeAnnotations(without(alert.fields("annotations"), annotations), " · ")), describeSource(alert)))
	}
	if total > len(listed) {
		lines = append(lines, fmt.Sprintf("- and %d more", total-len(listed)))
	}
	return join("\n", lines...)
}

// shared returns the labels or annotations that all alerts have with the same value.
func shared(alerts []value, path string) map[string]string {
	common := alerts[0].fields(path)
	for _, alert := range alerts[1:] {
		// Filtering common instead would scan the first alert's map, which never shrinks, for each alert.
		own := alert.fields(path)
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
			parts = append(parts, code(name+"="+labels[name]))
		}
	}
	return join(" ", parts...)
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
		case linkTarget.MatchString(text):
			parts = append(parts, link(strings.TrimSuffix(name, "_url"), text))
		default:
			parts = append(parts, escape(name)+": "+text)
		}
	}
	return join(separator, parts...)
}

// describeSource returns an alert's measured values and its links.
func describeSource(alert value) string {
	return join(" · ",
		labelList(alert.fields("values")),
		optionalLink("source", alert.text("generatorURL")),
		optionalLink("dashboard", alert.text("dashboardURL")),
		optionalLink("panel", alert.text("panelURL")),
		optionalLink("silence", alert.text("silenceURL")),
	)
}
