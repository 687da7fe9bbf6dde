package web

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// trend is a chart of builds from oldest to newest. Bars show each build's duration, and a line shows the pass rate
// of the last passRateWindow builds.
type trend struct {
	Width, Height int
	Bars          []trendBar
	Rate          string   // points of the pass rate line
	Unit          string   // unit of the duration axis
	Ticks         []string // labels of the duration axis, top first
	BuildTicks    []buildTick
	Description   string // text alternative for screen readers
}

// buildTick is a label on the horizontal axis.
type buildTick struct {
	Build  fsm.BuildID
	X      string // percentage of the chart's width
	Anchor string // SVG text-anchor
}

type trendBar struct {
	X, Y, Height int
	api.TrendBuild
}

// Title returns the bar's tooltip.
func (b trendBar) Title() string {
	return fmt.Sprintf("#%d %s, %s", b.Build, b.Status, formatDuration(b.Took))
}

const (
	barStep        = 8
	barGap         = 2
	passRateWindow = 10 // builds counted by each point of the line

	stripHeight = 24 // in the repository list
	chartHeight = 96
	chartSlots  = 40 // minimum width in bars; the chart is stretched, so fewer bars would be too wide
)

// drawTrend lays out the chart for builds, which are ordered newest first. It returns nil if there are none.
func drawTrend(builds api.Trend) *trend {
	if len(builds) == 0 {
		return nil
	}
	longest := longestDuration(builds)
	top, unit, unitName := durationAxis(longest)
	bars := layoutBars(builds, chartHeight, top)
	t := &trend{
		Width: max(barsWidth(len(builds)), barsWidth(chartSlots)), Height: chartHeight, Bars: bars,
		Unit: unitName, Description: describeTrend(builds, longest),
	}
	for _, tick := range []time.Duration{top, top / 2, 0} {
		t.Ticks = append(t.Ticks, strconv.FormatInt(int64(tick/unit), 10))
	}
	t.BuildTicks = buildTicks(bars, t.Width)
	var points []string
	for i := range slices.Backward(builds) {
		window := builds[i:min(i+passRateWindow, len(builds))]
		points = append(points, fmt.Sprintf("%d,%d", (len(builds)-1-i)*barStep+(barStep-barGap)/2,
			1+(chartHeight-2)*(100-window.Passed())/100))
	}
	t.Rate = strings.Join(points, " ")
	return t
}

// BarWidth returns the width of a bar.
func (*trend) BarWidth() int { return barStep - barGap }

func barsWidth(bars int) int { return bars*barStep - barGap }

// longestDuration returns the duration of the longest build. It is never zero.
func longestDuration(builds api.Trend) time.Duration {
	longest := time.Duration(1)
	for _, b := range builds {
		longest = max(longest, b.Took)
	}
	return longest
}

// durationAxis returns the top of an axis that covers longest, and the unit of its labels. The
// top and the midpoint are round numbers of that unit.
func durationAxis(longest time.Duration) (top, unit time.Duration, unitName string) {
	switch {
	case longest > 2*time.Hour:
		unit, unitName = time.Hour, "h"
	case longest > 2*time.Minute:
		unit, unitName = time.Minute, "min"
	case longest > time.Second:
		unit, unitName = time.Second, "s"
	default:
		unit, unitName = time.Millisecond, "ms"
	}
	step := 2 * unit
	for longest/10 > step {
		step *= 5
	}
	return (longest + step - 1) / step * step, unit, unitName
}

// buildTicks labels the first bar, and the last one if there is room for both labels.
func buildTicks(bars []trendBar, width int) []buildTick {
	ticks := []buildTick{{bars[0].Build, "0", "start"}}
	last := bars[len(bars)-1]
	percent := func(x int) string { return fmt.Sprintf("%.1f%%", 100*float64(x)/float64(width)) }
	switch {
	case last.X >= width/2:
		ticks = append(ticks, buildTick{last.Build, percent(last.X + barStep - barGap), "end"})
	case last.X >= width/5:
		ticks = append(ticks, buildTick{last.Build, percent(last.X), "start"})
	}
	return ticks
}

// layoutBars positions the bars, oldest build first. A bar of duration top has the full height.
func layoutBars(builds api.Trend, height int, top time.Duration) (bars []trendBar) {
	for i, b := range slices.Backward(builds) {
		barHeight := max(2, int(int64(height)*int64(b.Took)/int64(top)))
		bars = append(bars, trendBar{X: (len(builds) - 1 - i) * barStep, Y: height - barHeight, Height: barHeight, TrendBuild: b})
	}
	return bars
}

func describeTrend(builds api.Trend, longest time.Duration) string {
	return fmt.Sprintf("Last %d builds, oldest first: %d%% passed, longest duration %s.", len(builds), builds.Passed(),
		formatDuration(longest))
}

// strip is a sparkline of build durations in the repository list. One element per bar would add thousands of
// elements to the page, so all bars with the same status form one path.
type strip struct {
	Width, Height int
	Shapes        []stripShape
	Description   string
}

type stripShape struct {
	Status fsm.Status
	Path   string
}

// drawStrip is like drawTrend, but returns a sparkline.
func drawStrip(builds api.Trend) *strip {
	if len(builds) == 0 {
		return nil
	}
	longest := longestDuration(builds)
	bars := layoutBars(builds, stripHeight, longest)
	paths := make(map[fsm.Status][]byte)
	for _, b := range bars {
		paths[b.Status] = fmt.Appendf(paths[b.Status], "M%d %dv-%dh%dv%dz", b.X, stripHeight, b.Height, barStep-barGap, b.Height)
	}
	s := &strip{Width: barsWidth(len(builds)), Height: stripHeight, Description: describeTrend(builds, longest)}
	for _, status := range api.BuildStatuses {
		if path := paths[status]; path != nil {
			s.Shapes = append(s.Shapes, stripShape{status, string(path)})
		}
	}
	return s
}
