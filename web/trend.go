package web

import (
	"fmt"
	"slices"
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
	Rate          string // points of the pass rate line
	Top           string
	Description   string // text alternative for screen readers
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
	bars, longest := layoutBars(builds, chartHeight)
	t := &trend{
		Width: max(barsWidth(len(builds)), barsWidth(chartSlots)), Height: chartHeight, Bars: bars,
		Top: formatDuration(longest), Description: describeTrend(builds, longest),
	}
	var points []string
	for i := range slices.Backward(builds) {
		window := builds[i:min(i+passRateWindow, len(builds))]
		points = append(points, fmt.Sprintf("%d,%d", (len(builds)-1-i)*barStep+(barStep-barGap)/2, 1+(chartHeight-2)*(100-window.Passed())/100))
	}
	t.Rate = strings.Join(points, " ")
	return t
}

// BarWidth returns the width of a bar.
func (*trend) BarWidth() int { return barStep - barGap }

func barsWidth(bars int) int { return bars*barStep - barGap }

// layoutBars positions the bars, oldest build first.
func layoutBars(builds api.Trend, height int) (bars []trendBar, longest time.Duration) {
	longest = 1
	for _, b := range builds {
		longest = max(longest, b.Took)
	}
	for i, b := range slices.Backward(builds) {
		barHeight := max(2, int(int64(height)*int64(b.Took)/int64(longest)))
		bars = append(bars, trendBar{X: (len(builds) - 1 - i) * barStep, Y: height - barHeight, Height: barHeight, TrendBuild: b})
	}
	return bars, longest
}

func describeTrend(builds api.Trend, longest time.Duration) string {
	return fmt.Sprintf("Last %d builds, oldest first: %d %% passed, longest duration %s.", len(builds), builds.Passed(), formatDuration(longest))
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
	bars, longest := layoutBars(builds, stripHeight)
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
