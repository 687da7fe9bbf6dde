package cli

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
	"github.com/codepr/narwhal/pipeline"
)

func TestShowBuildMarksForks(t *testing.T) {
	for _, fork := range []bool{false, true} {
		var out strings.Builder
		table := terminal.NewTable(terminal.Stream{Writer: &out})
		showBuild(table, api.Build{ID: 4, Fork: fork})
		if err := table.Flush(); err != nil || strings.Contains(out.String(), "fork") != fork {
			t.Errorf("fork = %v: error %v, output:\n%s", fork, err, out.String())
		}
	}
}

// A busy node can take more than a second to read the pipeline file from its mirror.
func TestDeclaredInputsFromBusyNode(t *testing.T) {
	t.Parallel()
	w := apitest.New(t, nil, "a")
	w.Nodes["a"].Inputs, w.Nodes["a"].InputsDelay = []pipeline.Input{{Name: "level"}}, 1100*time.Millisecond
	id := w.Build("unit")
	var declared api.DeclaredInputs
	_, err := runRemote(t, w.Nodes["a"], func(ctx context.Context, r *remote) error {
		b, err := r.client.Build(ctx, id)
		declared = r.declaredInputs(ctx, b)
		return err
	})
	if err != nil || len(declared.Inputs) != 1 {
		t.Errorf("error %v, inputs %+v; want one input", err, declared.Inputs)
	}
}

func TestShowBuildDuringOutage(t *testing.T) {
	job := api.Job{Name: "test", Status: fsm.Queued, Attempts: []api.Attempt{{N: 1, Status: fsm.Failed}}}
	for n := 2; n <= 180; n++ {
		job.Attempts = append(job.Attempts, api.Attempt{
			N: n, Status: fsm.Errored, Cause: fsm.CauseCheckout, Reason: "connection refused", Outage: true,
		})
	}

	var out strings.Builder
	table := terminal.NewTable(terminal.Stream{Writer: &out})
	showBuild(table, api.Build{ID: 4, Jobs: []api.Job{job}})
	if err := table.Flush(); err != nil {
		t.Fatal(err)
	}

	for text, want := range map[string]int{"attempt": 2, "attempts 2-180": 1, "connection refused": 1, "errored": 0} {
		if got := strings.Count(out.String(), text); got != want {
			t.Errorf("%q occurs %d times, want %d:\n%s", text, got, want, out.String())
		}
	}
}
