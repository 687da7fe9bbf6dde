package cli

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/internal/testing/apitest"
	"github.com/codepr/narwhal/pipeline"
)

func TestShowBuildMarksForks(t *testing.T) {
	for _, fork := range []bool{false, true} {
		var out strings.Builder
		table := terminal.NewTable(terminal.Stream{Writer: &out})
		showBuild(table, api.Build{ID: 4, Fork: fork}, nil)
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
