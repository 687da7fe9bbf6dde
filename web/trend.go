package web

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// trend draws builds from the oldest to the newest: a bar each, as high as it took long,
// and a line of how many of the ten up to it have passed.
type trend struct {
	Width, Height int
	Bars          []trendBar
	Rate          string // the line's points
	Top           string // what the highest bar stands for
	Description   string // the same, for who does not see it
}

type trendBar struct {
	X, Y, Height int
	api.TrendBuild
}

// Title is what the bar says when it is pointed at.
func (b trendBar) Title() string {
	return fmt.Sprintf("#%d %s, %s", b.Build, b.Status, formatDuration(b.Took))
}

const (
	barStep        = 8
	barGap         = 2
	passRateWindow = 10 // builds that a point of the line counts

	stripHeight = 24 // in the list of repositories
	chartHeight = 96
	chartSlots  = 40 // for which a chart has room at least: it is as wide as its page, and three builds are no walls
)

// drawTrend draws builds that come from the newest on; nil where there are none.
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

// BarWidth is that of each bar.
func (*trend) BarWidth() int { return barStep - barGap }

func barsWidth(bars int) int { return bars*barStep - barGap }

// barsOf places the bars, the oldest build's first.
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
	return fmt.Sprintf("The newest %d builds, the oldest first: %d %% passed, the longest took %s.", len(builds), builds.Passed(), formatDuration(longest))
}

// strip is a trend in a row of a list. A list has thousands of bars, and as elements of
// their own they would be most of its page: here those of a status are one shape.
type strip struct {
	Width, Height int
	Shapes        []stripShape
	Description   string
}

type stripShape struct {
	Status fsm.Status
	Path   string
}

// drawStrip is drawTrend for a list.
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
