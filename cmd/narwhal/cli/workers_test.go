package cli

import (
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

func TestPrintWorkers(t *testing.T) {
	connected := api.Node{
		Name: "office-1", Alive: true, Executor: "docker", Version: "v1", Jobs: 1,
		Capacity: &pipeline.Resources{CPU: 4000, Memory: 8 << 30}, Reserved: &pipeline.Resources{CPU: 500, Memory: 1 << 30},
		Labels: map[string]string{"node": "office-1", "os": "linux", "gpu": "yes"},
		Worker: &api.Worker{Token: "office", Trust: []fsm.TrustLevel{fsm.TrustFork}},
	}
	var out strings.Builder
	table := terminal.NewTable(terminal.Stream{Writer: &out})
	printWorkers(table, []api.Node{connected, {Name: "old-1", Worker: &api.Worker{}}})
	if err := table.Flush(); err != nil {
		t.Fatal(err)
	}
	text := strings.Join(strings.Fields(out.String()), " ")
	for _, want := range []string{
		"office-1 connected office fork 1 0.5/4 1.0/8.0Gi docker v1 gpu=yes,os=linux", "old-1 disconnected (revoked)",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("the table lacks %q:\n%s", want, &out)
		}
	}
}

func TestWorkerTokenFlags(t *testing.T) {
	if _, err := new(workerTokenFlags).request("a"); err == nil || !strings.Contains(err.Error(), trustLevelsHelp) {
		t.Errorf("without --trust: got %v, want an error that explains the levels", err)
	}
	options := workerTokenFlags{trust: []string{"fork"}, labels: []string{"disk=a=b"}}
	got, err := options.request("a")
	if err != nil || got.Labels["disk"] != "a=b" || !slices.Equal(got.Trust, []fsm.TrustLevel{fsm.TrustFork}) {
		t.Errorf("got %+v, %v", got, err)
	}
	options.labels = []string{"gpu"}
	if _, err := options.request("a"); err == nil {
		t.Error("a label without a value was accepted")
	}
}
