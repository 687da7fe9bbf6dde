package drill

import (
	"encoding/json"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
)

// Round holds the measurements for one fault.
type Round struct {
	Kind string    // leader, runner or partition
	Node string    // the node that was killed or partitioned
	At   time.Time // on the drill's clock

	// Detected is the time until a new leader was elected or, in a runner round, until the node was declared lost.
	Detected time.Duration
	// Dispatch is the time until the new leader assigned a job. It is 0 in a runner round.
	Dispatch time.Duration
	// Reruns holds, for each job of a killed runner, the time until it started on another node.
	Reruns []time.Duration

	Builds    int
	Lost      int // builds that did not pass
	Doubled   int // extra passed attempts of a job
	Disturbed int // attempts that should have survived the fault but did not pass
}

// String returns a one-line summary of the round.
func (r Round) String() string {
	var parts []string
	switch r.Kind {
	case "runner":
		parts = append(parts, fmt.Sprintf("%s killed, declared lost after %s", r.Node, seconds(r.Detected)))
		if len(r.Reruns) > 0 {
			parts = append(parts, fmt.Sprintf("its %d jobs restarted after %s", len(r.Reruns), seconds(slices.Max(r.Reruns))))
		}
	case "partition":
		parts = append(parts, fmt.Sprintf("%s partitioned, new leader after %s, scheduling resumed after %s",
			r.Node, seconds(r.Detected), seconds(r.Dispatch)))
	default:
		parts = append(parts, fmt.Sprintf("%s killed, new leader after %s, scheduling resumed after %s",
			r.Node, seconds(r.Detected), seconds(r.Dispatch)))
	}
	return strings.Join(append(parts, fmt.Sprintf("builds %d, lost %d, duplicated %d, interrupted %d",
		r.Builds, r.Lost, r.Doubled, r.Disturbed)), "; ")
}

func seconds(d time.Duration) string { return fmt.Sprintf("%.2fs", d.Seconds()) }

// Report is the result of a drill.
type Report struct {
	Nodes     int
	Voters    int
	Executors []string
	Rounds    []Round

	Doubled  int // builds that were not requested
	Diverged int // voters whose state differs from the leader's
}

func (r *Report) add(round Round) { r.Rounds = append(r.Rounds, round) }

// Totals holds the counts of a whole drill. All but Builds must be 0. The table labels Doubled as
// "duplicated" and Disturbed as "interrupted".
type Totals struct {
	Builds    int `json:"builds"`
	Lost      int `json:"lost"`
	Doubled   int `json:"doubled"`
	Disturbed int `json:"disturbed"`
	Diverged  int `json:"diverged"`
}

// Totals sums the counts of all rounds.
func (r *Report) Totals() Totals {
	totals := Totals{Doubled: r.Doubled, Diverged: r.Diverged}
	for _, round := range r.Rounds {
		totals.Builds += round.Builds
		totals.Lost += round.Lost
		totals.Doubled += round.Doubled
		totals.Disturbed += round.Disturbed
	}
	return totals
}

// Passed reports whether all checks passed.
func (r *Report) Passed() bool {
	totals := r.Totals()
	return totals.Lost == 0 && totals.Doubled == 0 && totals.Disturbed == 0 && totals.Diverged == 0
}

// percentiles summarizes a set of durations, in seconds.
type percentiles struct {
	N   int     `json:"n"`
	P50 float64 `json:"p50_s"`
	P95 float64 `json:"p95_s"`
	Max float64 `json:"max_s"`
}

// newPercentiles computes nearest-rank percentiles. It returns nil if values is empty.
func newPercentiles(values []time.Duration) *percentiles {
	if len(values) == 0 {
		return nil
	}
	sorted := slices.Sorted(slices.Values(values))
	at := func(p float64) float64 {
		return math.Round(sorted[int(math.Ceil(p*float64(len(sorted))))-1].Seconds()*1000) / 1000
	}
	return &percentiles{N: len(sorted), P50: at(0.5), P95: at(0.95), Max: at(1)}
}

// summary holds the timings of all rounds of one kind.
type summary struct {
	Detected *percentiles `json:"detected,omitempty"`
	Dispatch *percentiles `json:"dispatch,omitempty"`
	Rerun    *percentiles `json:"rerun,omitempty"`
}

func (r *Report) summarize(kind string) *summary {
	var detected, dispatch, rerun []time.Duration
	for _, round := range r.Rounds {
		if round.Kind != kind {
			continue
		}
		detected = append(detected, round.Detected)
		if kind != "runner" {
			dispatch = append(dispatch, round.Dispatch)
		}
		rerun = append(rerun, round.Reruns...)
	}
	if detected == nil {
		return nil
	}
	return &summary{newPercentiles(detected), newPercentiles(dispatch), newPercentiles(rerun)}
}

// MarshalJSON implements json.Marshaler. Times are in seconds.
func (r *Report) MarshalJSON() ([]byte, error) {
	return json.Marshal(struct {
		Nodes     int      `json:"nodes"`
		Voters    int      `json:"voters"`
		Executors []string `json:"executors"`
		Leader    *summary `json:"leader,omitempty"`
		Runner    *summary `json:"runner,omitempty"`
		Partition *summary `json:"partition,omitempty"`
		Totals
	}{r.Nodes, r.Voters, r.Executors, r.summarize("leader"), r.summarize("runner"), r.summarize("partition"), r.Totals()})
}

// Write writes the report as a table.
func (r *Report) Write(w io.Writer) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "EVENT\tCOUNT\tP50\tP95\tMAX")
	for _, kind := range []struct{ name, detected string }{
		{"leader", "leader killed: new leader elected"},
		{"runner", "runner killed: declared lost"},
		{"partition", "leader partitioned: new leader elected"},
	} {
		s := r.summarize(kind.name)
		if s == nil {
			continue
		}
		writeRow(t, kind.detected, s.Detected)
		writeRow(t, "  scheduling resumed", s.Dispatch)
		writeRow(t, "  jobs restarted on other nodes", s.Rerun)
	}
	if err := t.Flush(); err != nil {
		return err
	}
	totals := r.Totals()
	_, err := fmt.Fprintf(w, "builds %d, lost %d, duplicated %d, interrupted %d, diverged voters %d\n",
		totals.Builds, totals.Lost, totals.Doubled, totals.Disturbed, totals.Diverged)
	return err
}

func writeRow(w io.Writer, label string, p *percentiles) {
	if p != nil {
		fmt.Fprintf(w, "%s\t%d\t%.2fs\t%.2fs\t%.2fs\n", label, p.N, p.P50, p.P95, p.Max)
	}
}
