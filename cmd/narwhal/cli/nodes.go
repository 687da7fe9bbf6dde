package cli

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
)

func nodesCommand() *cobra.Command {
	var r remote
	cmd := &cobra.Command{
		Use:   "nodes",
		Short: "List nodes with their state and resources",
		Long: `List the nodes with their state, role and resources. CPU and MEMORY show the
amount that jobs have reserved and the node's capacity. USED is the host's
current usage. RESERVED FOR shows the patterns of --reserve-for, and ALLOWS the
capabilities of --allow. "narwhal workers" lists the workers.`,
		Example: `narwhal nodes

# Print the names of drained nodes
narwhal nodes --template '{{range .}}{{if .drained}}{{.name}} {{end}}{{end}}'`,
		Args: cobra.NoArgs,
	}
	cmd.AddCommand(nodesRemoveCommand())
	return r.withJSON(r.command(cmd, func(ctx context.Context, _ []string) error {
		nodes, err := r.client.Nodes(ctx)
		if err != nil {
			return err
		}
		return r.print(nodes, func(w io.Writer) {
			columns := []any{
				"NODE", "ID", "STATE", "ROLE", "JOBS", "CPU", "MEMORY", "USED", "EXECUTOR", "VERSION", "ADDRESS",
			}
			buckets := slices.ContainsFunc(nodes, func(n api.Node) bool { return n.Bucket != nil })
			if buckets {
				columns = append(columns, "BUCKET")
			}
			reserved := slices.ContainsFunc(nodes, func(n api.Node) bool { return len(n.ReservedFor) > 0 })
			if reserved {
				columns = append(columns, "RESERVED FOR")
			}
			allows := slices.ContainsFunc(nodes, func(n api.Node) bool { return len(n.Allow) > 0 })
			if allows {
				columns = append(columns, "ALLOWS")
			}
			terminal.Row(w, columns...)
			for _, n := range nodes {
				cpu, memory := reservedAndCapacity(n)
				columns = []any{
					n.Name, n.ID, stateCell(n), role(n), n.Jobs, cpu, memory, hostUsage(n.Used), n.Executor, n.Version,
					n.APIAddr,
				}
				if buckets {
					columns = append(columns, bucketState(n.Bucket))
				}
				if reserved {
					columns = append(columns, strings.Join(n.ReservedFor, ","))
				}
				if allows {
					columns = append(columns, strings.Join(n.Allow, ","))
				}
				terminal.Row(w, columns...)
			}
		})
	}))
}

// stateCell returns the node's state as a table cell, highlighted unless the node is healthy.
func stateCell(n api.Node) any {
	if !n.Alive || n.Drained || n.DiskFull || n.Paused != nil {
		return terminal.Warning(nodeState(n))
	}
	return nodeState(n)
}

func nodeState(n api.Node) string {
	switch {
	case !n.Alive && n.Worker != nil:
		return "disconnected"
	case !n.Alive:
		return "unreachable"
	case n.Drained:
		return "drained"
	case n.Paused != nil:
		return "paused"
	case n.DiskFull:
		return "disk full"
	case n.Worker != nil:
		return "connected"
	}
	return "alive"
}

func bucketState(b *api.NodeBucket) string {
	switch {
	case b == nil:
		return "none"
	case b.Down:
		return fmt.Sprintf("%s (down, %d uploads pending)", b.ID, b.Waiting)
	case b.Waiting > 0:
		return fmt.Sprintf("%s (%d uploads pending)", b.ID, b.Waiting)
	}
	return b.ID
}

func role(n api.Node) string {
	switch {
	case n.Leader:
		return "leader"
	case n.Worker != nil:
		return "worker"
	}
	return n.Role
}

// reservedAndCapacity formats a node's CPU and memory as "reserved/capacity".
func reservedAndCapacity(n api.Node) (cpu, memory string) {
	if n.Capacity == nil || n.Reserved == nil {
		return "", ""
	}
	if n.PlanOnly {
		return "plan only", ""
	}
	return fmt.Sprintf("%g/%g", float64(n.Reserved.CPU)/1000, float64(n.Capacity.CPU)/1000),
		fmt.Sprintf("%.1f/%.1fGi", float64(n.Reserved.Memory)/(1<<30), float64(n.Capacity.Memory)/(1<<30))
}

// hostUsage formats the current CPU and memory usage of a node's host.
func hostUsage(u *api.NodeUsage) string {
	if u == nil {
		return ""
	}
	return fmt.Sprintf("%g CPU, %.1fGi", float64(u.CPU)/1000, float64(u.Memory)/(1<<30))
}
