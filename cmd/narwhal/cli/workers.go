package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
)

func workersCommand() *cobra.Command {
	var r remote
	cmd := &cobra.Command{
		Use:   "workers",
		Short: "List workers and manage their tokens",
		Long: `List the workers with their token, state and resources. CPU and MEMORY show the
amount that jobs have reserved and the worker's capacity.

"narwhal drain" and "narwhal nodes rm" also accept the name of a worker.`,
		Example: `narwhal workers

# Print the names of the workers that are not connected
narwhal workers --template '{{range .}}{{if not .alive}}{{.name}} {{end}}{{end}}'`,
		Args: cobra.NoArgs,
	}
	cmd.AddCommand(workerTokenCommand())
	return r.withJSON(r.command(cmd, func(ctx context.Context, _ []string) error {
		workers, err := r.client.Workers(ctx)
		if err != nil {
			return err
		}
		if len(workers) == 0 && !r.machineReadable() {
			r.infof("the cluster has no workers; to add one, see `narwhal workers token add --help`")
			return nil
		}
		return r.print(workers, func(w io.Writer) { printWorkers(w, workers) })
	}))
}

func printWorkers(w io.Writer, workers []api.Node) {
	terminal.Row(w, "WORKER", "STATE", "TOKEN", "TRUST", "JOBS", "CPU", "MEMORY", "EXECUTOR", "VERSION", "LABELS")
	for _, n := range workers {
		cpu, memory := reservedAndCapacity(n)
		labels := maps.Clone(n.Labels)
		delete(labels, "node") // the worker's name
		terminal.Row(w, n.Name, stateCell(n), cmp.Or(n.Worker.Token, "(revoked)"), trustCell(n.Worker.Trust), n.Jobs,
			cpu, memory, n.Executor, n.Version, labelsCell(labels))
	}
}

// describeWorkers summarizes the workers for `narwhal status` and `narwhal top`.
func describeWorkers(t *api.WorkerTotals) string {
	cpu, memory := reservedAndCapacity(api.Node{Capacity: &t.Capacity, Reserved: &t.Reserved})
	return fmt.Sprintf("%d (%d connected); jobs: %d; reserved: %s CPU, %s", t.Total, t.Connected, t.Jobs, cpu, memory)
}
