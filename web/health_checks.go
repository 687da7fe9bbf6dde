package web

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// healthChecksPage is the data for doctor.html.
type healthChecksPage struct {
	api.HealthChecks
	Problems, Passed []findingRow
}

// findingRow is one finding on the page.
type findingRow struct {
	api.Finding
	Label statusLabel
}

var resultLabels = map[api.CheckResult]statusLabel{
	api.CheckOK: {fsm.Passed, "OK"}, api.CheckWarning: {fsm.Errored, "Warning"},
	api.CheckFailure: {fsm.Failed, "Failure"},
}

func (p *Pages) healthChecks(w http.ResponseWriter, r *http.Request) {
	var v healthChecksPage
	if _, err := p.api.Do(r, api.Call{Method: http.MethodGet, Path: prefix + "/doctor"}, &v.HealthChecks); err != nil {
		p.fail(w, r, err)
		return
	}
	for _, f := range v.Findings {
		if row := (findingRow{f, resultLabels[f.Result]}); f.Result == api.CheckOK {
			v.Passed = append(v.Passed, row)
		} else {
			v.Problems = append(v.Problems, row)
		}
	}
	// "failure" sorts before "warning".
	slices.SortStableFunc(v.Problems, func(a, b findingRow) int { return cmp.Compare(a.Result, b.Result) })
	p.page(w, r, "doctor", "Health checks", v)
}

// comparisonSummary describes the brokers, and the flags that differ between nodes.
func comparisonSummary(c api.Comparison) (out []statusLabel) {
	for _, b := range c.Brokers {
		shape := fsm.Passed
		if b.State.Failing() {
			shape = fsm.Errored
		}
		out = append(out, statusLabel{shape, b.Message})
	}
	for _, diff := range c.Flags {
		out = append(out, statusLabel{fsm.Errored, diff.Message + ". Fix: " + diff.Fix + "."})
	}
	if c.EvictedArtifacts != "" {
		out = append(out, statusLabel{fsm.Errored, c.EvictedArtifacts + "."})
	}
	if len(c.Uncompared) > 0 {
		out = append(out, statusLabel{statusEnded, "Flags not compared on " + strings.Join(c.Uncompared, ", ") + "."})
	}
	return out
}
