package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

func TestSelectTestNodes(t *testing.T) {
	const runs = api.CheckResult("runs")
	for name, test := range map[string]struct {
		change func(*api.Node)
		want   api.CheckResult
	}{
		"idle":               {func(*api.Node) {}, runs},
		"offline":            {func(n *api.Node) { n.Alive = false }, api.CheckFailure},
		"before a restore":   {func(n *api.Node) { n.Alive, n.Addr = false, "" }, api.CheckWarning},
		"witness":            {func(n *api.Node) { n.Executor, n.Used = "", nil }, api.CheckOK},
		"not registered":     {func(n *api.Node) { n.Executor = "" }, api.CheckFailure},
		"plan only":          {func(n *api.Node) { n.PlanOnly = true }, api.CheckOK},
		"drained":            {func(n *api.Node) { n.Drained = true }, api.CheckWarning},
		"full":               {func(n *api.Node) { n.DiskFull = true }, api.CheckFailure},
		"reserved":           {func(n *api.Node) { n.ReservedFor = []string{"acme/**", "**:production"} }, api.CheckWarning},
		"reserved for tests": {func(n *api.Node) { n.ReservedFor = []string{"acme/**", fsm.DoctorRepo} }, runs},
		"same name":          {func(n *api.Node) { n.Name = "other" }, api.CheckWarning},
	} {
		n := api.Node{ID: "1", Name: "n", Addr: "10.0.0.1:9898", Alive: true, Executor: "docker", Used: &api.NodeUsage{}}
		other := n
		other.ID, other.Name = "2", "other"
		test.change(&n)
		got := runs
		if targets, findings := selectTestNodes([]api.Node{n, other}); len(targets) < 2 {
			got = findings[0].Result
		}
		if got != test.want {
			t.Errorf("%s: got %s, want %s", name, got, test.want)
		}
	}
}

func TestTestResult(t *testing.T) {
	passed, queued := api.Job{Status: fsm.Passed}, api.Job{Status: fsm.Queued}
	failed := api.Job{Status: fsm.Failed, Reason: "step cache failed", Attempts: []api.Attempt{{}}}
	retrying := api.Job{Status: fsm.Queued, Attempts: []api.Attempt{{Status: fsm.Errored, Cause: fsm.CauseImagePull}}}
	for name, test := range map[string]struct {
		jobs   []api.Job // the plan job and the node's jobs
		reason fsm.Reason
		want   api.CheckResult
		text   string
	}{
		"passed":        {jobs: []api.Job{passed, passed, passed}, want: api.CheckOK, text: "with a service"},
		"second failed": {jobs: []api.Job{passed, passed, failed}, want: api.CheckFailure, text: "narwhal logs 7.1 7.2"},
		"plan failed":   {jobs: []api.Job{failed}, want: api.CheckFailure, text: "narwhal logs 7.0"},
		"no pipeline":   {jobs: []api.Job{passed}, want: api.CheckFailure, text: "no jobs"},
		"no image":      {jobs: []api.Job{passed, retrying}, want: api.CheckFailure, text: "--image"},
		"running":       {jobs: []api.Job{passed, {Status: fsm.Running}}, want: api.CheckFailure, text: "did not end"},
		"busy": {
			jobs: []api.Job{passed, queued}, reason: fsm.Reason{Node: "1", Code: fsm.ReasonCPU}, want: api.CheckWarning,
		},
		"too small": {
			jobs: []api.Job{passed, queued}, reason: fsm.Reason{Node: "1", Code: fsm.ReasonCPU, Never: true},
			want: api.CheckFailure,
		},
	} {
		n, b := api.Node{ID: "1", Name: "n", Executor: "docker"}, api.Build{ID: 7, Jobs: test.jobs}
		b.Jobs[0].Kind = fsm.KindPlan
		for i := range b.Jobs {
			b.Jobs[i].ID, b.Jobs[i].Name = fsm.JobID{Build: 7, Seq: uint32(i)}, append([]string{"plan"}, testJobNames(n)...)[i]
		}
		f := testResult(&b, n, time.Minute, func(fsm.JobID) []fsm.Reason {
			return []fsm.Reason{{Node: "2", Code: fsm.ReasonLabels, Never: true}, test.reason}
		})
		if f.Result != test.want || !strings.Contains(f.Message+f.Fix, test.text) {
			t.Errorf("%s: got %+v, want %s with %q", name, f, test.want, test.text)
		}
	}
}

// TestTestPipeline uses a node name that YAML and the substitution of variables could misread.
func TestTestPipeline(t *testing.T) {
	text := testPipeline([]api.Node{{ID: "1", Name: `a: "${b}`, Executor: "docker"}, {ID: "2", Name: "1.10", Executor: "process"}},
		"ubuntu", time.Minute)
	file, err := pipeline.Read("narwhal.yml", []byte(text), pipeline.Options{})
	if err != nil || len(file.Warnings) > 0 {
		t.Fatalf("error %v in %+v:\n%s", err, file, text)
	}
	var commits []string
	for range 2 {
		source, err := commitPipeline(t.Context(), t.TempDir(), text)
		if err != nil {
			t.Fatal(err)
		}
		created, _, err := source.Write(t.Context(), nil)
		if err != nil {
			t.Fatal(err)
		}
		commits = append(commits, created.SHA)
	}
	if commits[0] != commits[1] {
		t.Errorf("the same file gave the commits %q", commits)
	}
}
