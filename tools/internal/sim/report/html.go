package report

import (
	"bytes"
	"cmp"
	_ "embed"
	"fmt"
	"html/template"
	"io"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

//go:embed report.html.tmpl
var templateText string

var page = template.Must(template.New("page").Parse(templateText))

var palette = []string{
	"#0072b2", "#d55e00", "#009e73", "#cc79a7", "#e69f00", "#56b4e9", "#000000", "#7f3c8d", "#8c564b", "#888888",
}

// The size of a plot's data area and of a legend row, in pixels. The template uses the same values.
const (
	plotWidth    = 400
	plotHeight   = 200
	legendHeight = 14
)

const tablesTitle = "Tables that grew most (MiB)"

type point struct{ x, y float64 }

// chart holds named time series.
type chart map[string][]point

// plot is a chart laid out for the template.
type plot struct {
	Title, XUnit   string
	Height         int
	XTicks, YTicks []tick
	Lines          []line
}

type tick struct {
	Offset int
	Label  string
}

type line struct {
	Name, Color, Points string
	Dash, LegendY       int
}

// plots returns the overview plots, followed by a latency plot for each operation.
func (r *Report) plots() (plots []plot) {
	charts := map[string]chart{}
	latencies := map[string]chart{}
	names := r.Total().Ops.Names()
	start := 0.0
	for _, s := range r.Timeline {
		add := func(group map[string]chart, title, series string, y float64) {
			if group[title] == nil {
				group[title] = chart{}
			}
			group[title][series] = append(group[title][series], point{s.End, y})
		}
		for _, name := range names {
			op := s.Ops[name]
			if name != OpLag {
				add(charts, "Throughput (per second)", name, rate(op.Count, s.End-start))
			}
			add(charts, "Errors (per second)", name, rate(op.Errors, s.End-start))
			add(charts, "Errors (per second)", name+" throttled", rate(op.Throttled, s.End-start))
			if op.Max > 0 {
				add(latencies, name+" (latency in ms)", "p50", op.P50)
				add(latencies, name+" (latency in ms)", "p99", op.P99)
				add(latencies, name+" (latency in ms)", "p99.9", op.P999)
			}
		}
		for name, u := range s.Usage {
			add(charts, "CPU (cores)", name, u.Cores)
			add(charts, "Memory (MiB)", name, u.MemoryMiB)
			add(charts, "Goroutines", name, u.Goroutines)
			add(charts, "Consumer lag (s)", name, u.ConsumerLag)
			for table, size := range u.TablesMiB {
				add(charts, tablesTitle, table, size)
			}
		}
		start = s.End
	}
	charts[tablesTitle].keepFastestGrowing(len(palette))
	for _, group := range []map[string]chart{charts, latencies} {
		for _, title := range slices.Sorted(maps.Keys(group)) {
			maps.DeleteFunc(group[title], isAlwaysZero)
			plots = append(plots, group[title].layout(title, start))
		}
	}
	return plots
}

// keepFastestGrowing deletes all but the n series that rose most from their first point to their last.
func (c chart) keepFastestGrowing(n int) {
	growth := func(name string) float64 { return c[name][len(c[name])-1].y - c[name][0].y }
	names := slices.SortedFunc(maps.Keys(c), func(a, b string) int {
		return cmp.Or(cmp.Compare(growth(b), growth(a)), cmp.Compare(a, b))
	})
	for _, name := range names[min(n, len(names)):] {
		delete(c, name)
	}
}

func isAlwaysZero(_ string, points []point) bool {
	return !slices.ContainsFunc(points, func(pt point) bool { return pt.y > 0 })
}

// layout scales the series.
func (c chart) layout(title string, seconds float64) plot {
	highest := 0.0
	for _, points := range c {
		for _, pt := range points {
			highest = max(highest, pt.y)
		}
	}
	p := plot{Title: title, XUnit: "s"}
	var maxX, maxY float64
	p.XTicks, maxX = axis(seconds, plotWidth)
	p.YTicks, maxY = axis(highest, -plotHeight)
	for _, name := range slices.Sorted(maps.Keys(c)) {
		var points strings.Builder
		for _, pt := range append(c[name][:1:1], c[name]...) { // a lone point is drawn only if repeated
			fmt.Fprintf(&points, "%.1f,%.1f ", pt.x/maxX*plotWidth, -pt.y/maxY*plotHeight)
		}
		i := len(p.Lines)
		p.Lines = append(p.Lines, line{
			Name: name, Color: palette[i%len(palette)], Points: points.String(),
			Dash: 4 * (i / len(palette)), LegendY: i*legendHeight - plotHeight,
		})
	}
	p.Height = 70 + max(plotHeight, len(p.Lines)*legendHeight)
	return p
}

// axis returns ticks at round values from zero to a limit that is at least highest.
func axis(highest float64, pixels int) (ticks []tick, limit float64) {
	if highest <= 0 {
		highest = 1
	}
	step := math.Pow(10, math.Floor(math.Log10(highest)))
	if highest <= 2*step {
		step /= 5
	} else if highest <= 4*step {
		step /= 2
	}
	n := int(math.Ceil(highest / step))
	for i := range n + 1 {
		ticks = append(ticks, tick{i * pixels / n, fmt.Sprintf("%.7g", float64(i)*step)})
	}
	return ticks, float64(n) * step
}

// WriteHTML writes a page that has no scripts or external resources.
func (r *Report) WriteHTML(w io.Writer) error {
	return page.Execute(w, map[string]any{"Report": r, "Failure": r.Err(), "Sections": r.sections(), "Plots": r.plots()})
}

// WritePlot writes an SVG line plot. Each series has one value for each element of xs, which are whole
// numbers in ascending order.
func WritePlot(w io.Writer, title string, xs []int, series map[string][]float64) error {
	c := chart{}
	for name, ys := range series {
		for i, y := range ys {
			c[name] = append(c[name], point{float64(xs[i]), y})
		}
	}
	p := c.layout(title, float64(xs[len(xs)-1]))
	p.XUnit = ""
	p.XTicks = slices.DeleteFunc(p.XTicks, func(t tick) bool { return strings.Contains(t.Label, ".") })
	return page.ExecuteTemplate(w, "plot", p)
}

// WritePlots saves each plot of the HTML page as an SVG file in dir, such as memory.svg.
func (r *Report) WritePlots(dir string) error {
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return err
	}
	for _, p := range r.plots() {
		var svg bytes.Buffer
		if err := page.ExecuteTemplate(&svg, "plot", p); err != nil {
			return err
		}
		name, _, _ := strings.Cut(strings.ToLower(p.Title), " ")
		if err := os.WriteFile(filepath.Join(dir, filepath.Base(name+".svg")), svg.Bytes(), 0o600); err != nil {
			return err
		}
	}
	return nil
}
