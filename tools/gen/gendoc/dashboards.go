package main

import (
	"bytes"
	"cmp"
	_ "embed"
	"encoding/json"
	"fmt"
	"strings"

	"go.yaml.in/yaml/v3"
)

//go:embed dashboards.yaml
var dashboardSource []byte

const (
	// gridWidth is the number of columns in a Grafana dashboard.
	gridWidth = 24
	// chartHeight is the height of the tallest panel, in grid units.
	chartHeight = 8
)

var datasource = object{"type": "prometheus", "uid": "${datasource}"}

// panel is an entry in dashboards.yaml. It has one of Expr, Rate, Quantiles and Row.
type panel struct {
	Title, Help string
	Expr        string // PromQL
	Rate        string // name of a counter
	Quantiles   string // name of a histogram
	By          string // labels that name each series, separated by ", "
	Unit        string // Grafana unit ID
	Stat        bool   // show the current value instead of a chart
	Row         bool   // a heading for the following panels
	Empty       string // shown if there is no series, for an Expr that can have none on a healthy relay
}

// dashboards returns the Grafana dashboards by their path in the chart.
func dashboards() (map[string][]byte, error) {
	var sources map[string]struct {
		Title  string
		Panels []panel
	}
	decoder := yaml.NewDecoder(bytes.NewReader(dashboardSource))
	decoder.KnownFields(true)
	if err := decoder.Decode(&sources); err != nil {
		return nil, fmt.Errorf("parse dashboards.yaml: %w", err)
	}
	files := map[string][]byte{}
	for id, source := range sources {
		tags := []string{"apiary"}
		text, err := json.MarshalIndent(object{
			"uid": "apiary-" + id, "title": "Apiary / " + source.Title, "tags": tags, "schemaVersion": 39,
			"time": object{"from": "now-1h", "to": "now"}, "refresh": "30s", "graphTooltip": 1,
			"links": []object{{"type": "dashboards", "tags": tags, "includeVars": true, "keepTime": true}},
			"templating": object{"list": []object{
				{"name": "datasource", "label": "Data source", "type": "datasource", "query": "prometheus"},
				{
					"name": "relay", "label": "Relay", "type": "query", "datasource": datasource, "refresh": 2,
					"query": "label_values(apiary_dependency_up, relay)",
				},
			}},
			"panels": layOut(source.Panels),
		}, "", " ")
		if err != nil {
			return nil, err
		}
		files["monitoring/dashboards/"+id+".json"] = append(text, '\n')
	}
	return files, nil
}

// layOut arranges panels in rows of four values or three charts.
func layOut(panels []panel) (result []object) {
	x := 0
	y := 0
	for i := range panels {
		p := &panels[i]
		if p.Row {
			if x > 0 {
				x = 0
				y += chartHeight
			}
			position := object{"x": 0, "y": y, "w": gridWidth, "h": 1}
			result = append(result, object{"id": i + 1, "type": "row", "title": p.Title, "gridPos": position})
			y++
			continue
		}
		kind := "timeseries"
		width := gridWidth / 3
		height := chartHeight
		options := object{"tooltip": object{"mode": "multi", "sort": "desc"}}
		if p.Stat {
			kind = "stat"
			width = gridWidth / 4
			height = 4
			options = object{"colorMode": "none", "graphMode": "none"}
		}
		targets, unit := p.targets()
		defaults := object{"unit": cmp.Or(p.Unit, unit), "min": 0}
		if p.Expr == "" { // a counter or a histogram has no series until its first event
			defaults["noValue"] = "None so far"
		} else if p.Empty != "" {
			defaults["noValue"] = p.Empty
		}
		result = append(result, object{
			"id": i + 1, "type": kind, "title": p.Title, "description": p.Help, "options": options,
			"datasource": datasource, "targets": targets, "gridPos": object{"x": x, "y": y, "w": width, "h": height},
			"fieldConfig": object{"defaults": defaults},
		})
		x += width
		if x >= gridWidth {
			x = 0
			y += height
		}
	}
	return result
}

// targets returns the panel's queries and their default unit.
func (p *panel) targets() (targets []object, unit string) {
	expand := strings.NewReplacer("{}", `{relay="$relay"}`, "[]", "[$__rate_interval]", " by () ", "")
	add := func(legend, expr string) {
		if p.By != "" {
			legend = "{{" + strings.ReplaceAll(p.By, ", ", "}} {{") + "}}"
		}
		targets = append(targets, object{
			"refId": string(rune('A' + len(targets))), "legendFormat": legend, "expr": expand.Replace(expr),
		})
	}
	const quantile = "histogram_quantile(%g, sum by (%s) (rate(%s_bucket{}[])))"
	switch {
	case p.Expr != "":
		add(p.Title, p.Expr)
		return targets, "short"
	case p.Rate != "":
		add(p.Title, fmt.Sprintf("sum by (%s) (rate(%s{}[]))", p.By, p.Rate))
		return targets, "ops"
	case p.By != "":
		add("", fmt.Sprintf(quantile, 0.99, "le, "+p.By, p.Quantiles))
	default:
		add("p50", fmt.Sprintf(quantile, 0.5, "le", p.Quantiles))
		add("p99", fmt.Sprintf(quantile, 0.99, "le", p.Quantiles))
	}
	return targets, "s"
}
