package web_test

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

var suggestedValue = regexp.MustCompile(`class="note suggestion">.*?<code>resources: \{(.*?)\}</code>`)

func TestBuildPageSuggestsResources(t *testing.T) {
	const minute = time.Minute
	for name, c := range map[string]struct {
		cpu, gibibytes  int64
		burst, failed   bool
		workflow        *jobspec.Spec
		used, throttled time.Duration // in a step that takes a minute
		want            string
	}{
		"defaults":             {cpu: 1000, gibibytes: 1, burst: true, used: time.Second},
		"one busy thread":      {cpu: 1000, gibibytes: 1, used: minute, throttled: time.Second},
		"throttled":            {cpu: 1000, gibibytes: 1, used: minute, throttled: 3 * minute, want: "cpu: 4"},
		"throttled, failed":    {cpu: 500, gibibytes: 1, failed: true, used: minute / 2, throttled: minute / 2, want: "cpu: 1"},
		"background processes": {cpu: 1000, gibibytes: 1, used: time.Second, throttled: minute, want: "cpu: 2"},
		"throttled by a node":  {cpu: 1000, gibibytes: 1, burst: true, used: minute, throttled: minute},
		"more than a node has": {cpu: 4000, gibibytes: 1, used: 4 * minute, throttled: 12 * minute, want: "cpu: 8"},
		"a whole node":         {cpu: 8000, gibibytes: 1, used: 8 * minute, throttled: 8 * minute},
		"oversized":            {cpu: 8000, gibibytes: 8, used: minute, want: "cpu: 2, memory: 640Mi"},
		"a workflow's job":     {cpu: 8000, gibibytes: 8, workflow: &jobspec.Spec{RunsIf: jobspec.Succeeded}, used: minute},
		"oversized, failed":    {cpu: 8000, gibibytes: 8, failed: true, used: minute},
	} {
		w := newWorld(t, nil, "a")
		w.Must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
		id := w.Build()
		w.Assign(job(id, 0), "a")
		w.Finish(job(id, 0), fsm.Outcome{Status: fsm.Passed, Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{{
			Name: "test", CPUBurst: c.burst, Resources: pipeline.Resources{CPU: c.cpu, Memory: c.gibibytes << 30},
			Steps: []pipeline.Step{{Name: "step"}}, Workflow: c.workflow,
		}}}})
		w.Assign(job(id, 1), "a")
		start := time.Unix(1e9, 0)
		o := fsm.Outcome{Status: fsm.Passed, CPUTime: c.used, Throttled: c.throttled, PeakMemory: 100 << 20,
			Steps: []fsm.StepResult{{Name: "step", Status: fsm.Passed, StartedAt: start, EndedAt: start.Add(minute)}}}
		if c.failed {
			o.Status, o.Cause = fsm.Failed, fsm.CauseFailure
		}
		w.Finish(job(id, 1), o)
		var got []string
		for _, m := range suggestedValue.FindAllStringSubmatch(w.Nodes["a"].Call("GET", "/builds/1", "").Want(200).Body, -1) {
			got = append(got, m[1])
		}
		if strings.Join(got, ", ") != c.want {
			t.Errorf("%s: suggested %q, want %q", name, got, c.want)
		}
	}
}
