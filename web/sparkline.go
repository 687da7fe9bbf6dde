package web

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/api"
)

// The size of a sparkline's view box.
const (
	sparkWidth  = 100
	sparkHeight = 24
)

// sparkline is a small chart of one figure of a job over time. Its axis starts at zero.
type sparkline struct {
	Class       string
	Path        string
	Description string // text alternative and tooltip
}

// durationLine draws one duration of each period as a line. It leaves out the periods in which that is zero, because the
// job did not run or pass. The axis ends at the largest value, but not below floor, so that noise stays flat.
func durationLine(periods []api.JobStatistics, value func(api.JobStatistics) time.Duration, floor time.Duration) *sparkline {
	var values []time.Duration
	var xs []int
	for i, p := range periods {
		if v := value(p); v > 0 {
			values, xs = append(values, v), append(xs, (2*i+1)*sparkWidth/(2*len(periods)))
		}
	}
	if len(values) < 2 {
		return nil
	}
	highest := slices.Max(values)
	points := make([]string, len(values))
	for i, v := range values {
		height := (sparkHeight - 3) * float64(v) / float64(max(highest, floor))
		points[i] = fmt.Sprintf("%d %.1f", xs[i], sparkHeight-1.5-height)
	}
	return &sparkline{"line", "M" + strings.Join(points, " "), fmt.Sprintf("From %s to %s; highest %s",
		formatDuration(values[0]), formatDuration(values[len(values)-1]), formatDuration(highest))}
}

// failureBars draws the failure rate of each period as a bar, on an axis that ends at 100 %.
func failureBars(periods []api.JobStatistics) *sparkline {
	if len(periods) < 2 {
		return nil
	}
	var path []byte
	failed, step := 0, float64(sparkWidth)/float64(len(periods))
	for i, p := range periods {
		if p.Failures > 0 {
			failed++
			height := max(3, sparkHeight*p.FailurePercent()/100)
			path = fmt.Appendf(path, "M%.1f %dv-%dh4v%[3]dz", (float64(i)+0.5)*step-2, sparkHeight, height)
		}
	}
	return &sparkline{"failures", string(path), fmt.Sprintf("Failures in %d of %d periods", failed, len(periods))}
}
