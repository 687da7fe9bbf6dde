package cli

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/internal/lib/display"
)

func nodesRemoveCommand() *cobra.Command {
	var r remote
	var yes bool
	cmd := &cobra.Command{
		Use:   "rm NODE",
		Short: "Remove a dead node permanently",
		Long: `Remove a dead node from the cluster permanently. Run the command on any other
node. NODE is a node name or ID; a name selects the dead node of that name.

The node loses its vote, its jobs run again elsewhere unless they deploy, and
its logs and artifacts are replicated again from their other copies. Without
--yes, the command only shows these effects, and lists the files that have no
other copy.

To remove a node that is running, use "narwhal leave" on that node.

NODE can also be a worker, even a connected one. Its host can join again as a
new worker until you revoke its token with "narwhal workers token rm".`,
		Example: `# Show what the removal would do
narwhal nodes rm rack-2

narwhal nodes rm rack-2 --yes`,
		Args: cobra.ExactArgs(1),
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "confirm the removal")
	return r.withJSON(r.command(cmd, func(ctx context.Context, args []string) error {
		call := r.client.PreviewNodeRemoval
		if yes {
			call = r.client.RemoveNode
		}
		removal, err := call(ctx, args[0])
		if p := (*api.Problem)(nil); errors.As(err, &p) && p.Code == api.CodeNoLeader {
			return fmt.Errorf("%w\nremoving a node needs a majority of the voters; "+
				"if they are permanently lost, see `narwhal recover --help`", err)
		}
		if err != nil {
			return err
		}
		if err := r.print(removal, func(w io.Writer) { printRemoval(w, &removal) }); err != nil {
			return err
		}
		if !yes {
			return exit.Misuse("nothing was removed; confirm with `narwhal nodes rm %s --yes`", removal.Node.ID)
		}
		r.infof("removed node %s (%s)", terminal.Plain(removal.Node.Name), removal.Node.ID)
		if w := removal.Node.Worker; w != nil && w.Token != "" && w.Pool == "" {
			r.infof("its token still exists; to revoke it, run `narwhal workers token rm %s`", w.Token)
		}
		return nil
	}))
}

func printRemoval(w io.Writer, r *api.NodeRemoval) {
	terminal.Row(w, "node", fmt.Sprintf("%s (%s)", r.Node.Name, r.Node.ID))
	terminal.Row(w, "role", role(r.Node))
	terminal.Row(w, "jobs", display.Count(len(r.Jobs), "job")+" to run again on other nodes, except deployments")
	if r.Node.Worker != nil { // it has no vote and no files
		return
	}
	remaining := display.Count(r.Remaining, "live node")
	if r.Remaining < 3 {
		remaining += "; it takes three to tolerate the loss of a voter"
	}
	terminal.Row(w, "remaining", remaining)
	terminal.Row(w, "files", display.Count(r.Repaired, "file")+" with another copy")
	terminal.Row(w, "lost", display.Count(r.Lost, "file")+" with no other copy")
	for _, f := range r.LostFiles {
		terminal.Row(w, " ", fmt.Sprintf("%s of %s", f.Kind, f.Owner))
	}
	if more := r.Lost - len(r.LostFiles); more > 0 {
		terminal.Row(w, " ", fmt.Sprintf("and %d more", more))
	}
	if r.Partial {
		terminal.Row(w, "warning", "the counts omit some older builds; see the leader's log")
	}
}
