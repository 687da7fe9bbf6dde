package stage

import (
	"bytes"
	"cmp"
	"fmt"
	"path"
	"runtime/pprof"
	"slices"
	"strings"

	"github.com/google/pprof/profile"
)

// The pprof labels of a loop's goroutines.
const (
	stageLabel = "stage"
	loopLabel  = "loop"
)

// modulePrefix is the prefix of the names of narwhal's own functions.
const modulePrefix = "github.com/codepr/narwhal/"

// LoopStatus describes what the goroutines of one loop are doing.
type LoopStatus struct {
	Stage string         `json:"stage"`
	Loop  string         `json:"loop"`
	At    []StackSummary `json:"at"`
}

// StackSummary describes a group of goroutines that are at the same place.
type StackSummary struct {
	Goroutines int64  `json:"goroutines"`
	In         string `json:"in"`              // the innermost narwhal function, with its file and line
	Waits      string `json:"waits,omitempty"` // the library or runtime function that it has called
}

// Status returns the status of all loops in the process. It reads the runtime's goroutine profile, so loops need no
// bookkeeping and a hung loop is reported too.
func Status() ([]LoopStatus, error) {
	var buf bytes.Buffer
	if err := pprof.Lookup("goroutine").WriteTo(&buf, 0); err != nil {
		return nil, fmt.Errorf("read goroutines: %w", err)
	}
	p, err := profile.Parse(&buf)
	if err != nil {
		return nil, fmt.Errorf("read goroutines: %w", err)
	}
	counts := make(map[[2]string]map[StackSummary]int64)
	for _, s := range p.Sample {
		stage, loop := strings.Join(s.Label[stageLabel], ""), strings.Join(s.Label[loopLabel], "")
		if loop == "" {
			continue // not started by a stage
		}
		key := [2]string{stage, loop}
		if counts[key] == nil {
			counts[key] = make(map[StackSummary]int64)
		}
		counts[key][summarize(s)] += s.Value[0]
	}
	loops := []LoopStatus{}
	for key, stacks := range counts {
		l := LoopStatus{Stage: key[0], Loop: key[1]}
		for summary, n := range stacks {
			summary.Goroutines = n
			l.At = append(l.At, summary)
		}
		slices.SortFunc(l.At, func(a, b StackSummary) int {
			return cmp.Or(cmp.Compare(b.Goroutines, a.Goroutines), cmp.Compare(a.In, b.In))
		})
		loops = append(loops, l)
	}
	slices.SortFunc(loops, func(a, b LoopStatus) int {
		return cmp.Or(cmp.Compare(a.Stage, b.Stage), cmp.Compare(a.Loop, b.Loop))
	})
	return loops, nil
}

// summarize finds the innermost narwhal frame of a stack. A sample lists the innermost frame first.
func summarize(s *profile.Sample) (summary StackSummary) {
	for _, location := range s.Location {
		for _, line := range location.Line {
			name := line.Function.Name
			if own, ok := strings.CutPrefix(name, modulePrefix); ok {
				summary.In = fmt.Sprintf("%s (%s:%d)", own, path.Base(line.Function.Filename), line.Line)
				return summary
			}
			if !strings.HasPrefix(name, "runtime.") || name == "runtime.selectgo" || name == "runtime.chanrecv1" {
				summary.Waits = name
			}
		}
	}
	return summary
}
