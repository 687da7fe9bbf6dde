package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/internal/lib/display"
)

func statusCommand() *cobra.Command {
	var r remote
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show the health of the cluster",
		Long: `Show the leader, the number of live nodes and voters, how many failures the
cluster tolerates, the build and job counts, and any warnings, such as flags
that differ between nodes or a broker alarm. See also "narwhal doctor".`,
		Example: `narwhal status
narwhal status --addr https://ci.example.com --token-file token`,
		Args: cobra.NoArgs,
	}
	return r.withJSON(r.command(cmd, func(ctx context.Context, _ []string) error {
		s, err := r.client.Status(ctx)
		if err != nil && !s.NoState {
			return err
		}
		printErr := r.print(s, func(w io.Writer) {
			alive := 0
			var unprotected, hanging, full []string
			for _, m := range s.Members {
				if m.Alive {
					alive++
				}
				if m.Alive && m.Hangs {
					hanging = append(hanging, m.Name)
				}
				if m.Alive && m.Full {
					full = append(full, m.Name)
				}
				if m.Alive && m.Open {
					unprotected = append(unprotected, m.Name)
				}
			}
			terminal.Row(w, "cluster", s.ClusterID)
			leader := "none"
			if s.Leader != nil {
				leader = fmt.Sprintf("%s (%s) at %s", s.Leader.Name, s.Leader.ID, s.Leader.APIAddr)
			}
			terminal.Row(w, "leader", leader)
			for line := range strings.Lines(s.Advice) {
				terminal.Row(w, "advice", strings.TrimSpace(line))
			}
			terminal.Row(w, "nodes", fmt.Sprintf("%d (%d alive)", len(s.Members), alive))
			if s.NoState {
				terminal.Row(w, "served by", fmt.Sprintf("%s, narwhal %s", s.Node, s.Version))
				return
			}
			terminal.Row(w, "voters", fmt.Sprintf("%d (%d alive)", s.Voters, s.AliveVoters))
			if s.Workers != nil {
				terminal.Row(w, "workers", describeWorkers(s.Workers))
			}
			terminal.Row(w, "tolerance", s.Tolerance)
			if s.Mixed != "" {
				terminal.Row(w, "versions", s.Mixed)
			}
			if s.Bucket != nil {
				terminal.Row(w, "bucket", bucketLine(s))
			}
			if s.UnconfirmedRestore != "" {
				terminal.Row(w, "WARNING", s.UnconfirmedRestore)
			}
			printBackups(w, s.Backup)
			if len(unprotected) > 0 {
				terminal.Row(w, "no job firewall",
					fmt.Sprintf("on %s: jobs can reach the ports of other nodes", strings.Join(unprotected, ", ")))
			}
			if len(full) > 0 {
				terminal.Row(w, "disk full",
					fmt.Sprintf("on %s: no jobs or copies of files go there; free some space", strings.Join(full, ", ")))
			}
			if len(hanging) > 0 {
				terminal.Row(w, "disk not responding",
					fmt.Sprintf("on %s: no jobs run there until the disk recovers", strings.Join(hanging, ", ")))
			}
			for _, host := range s.Paused {
				terminal.Row(w, "paused", host)
			}
			pools, _ := r.client.Pools(ctx) // an earlier release has none, and not every role may list them
			printPoolErrors(w, pools, s.UnconfirmedRestore)
			printEngineWarnings(w, s.Members)
			printComparison(w, s.Comparison)
			if s.Disagreement != "" {
				terminal.Row(w, "WARNING", s.Disagreement)
			}
			if s.OneCopyLogs != "" {
				terminal.Row(w, "WARNING", s.OneCopyLogs)
			}
			terminal.Row(w, "builds", fmt.Sprintf("%d retained, %d unfinished", s.Builds.Kept, s.Builds.Live))
			terminal.Row(w, "jobs", fmt.Sprintf("%d queued, %d running", s.Jobs.Queued, s.Jobs.Placed))
			terminal.Row(w, "default image", s.Settings.DefaultImage)
			if s.Settings.DefaultCPU != "" {
				terminal.Row(w, "default resources",
					fmt.Sprintf("%s CPU, %s memory", s.Settings.DefaultCPU, s.Settings.DefaultMemory))
				terminal.Row(w, "public read", s.Settings.PublicRead)
			}
			forks := "not built"
			if s.Settings.Forks {
				forks = "built without secrets"
			}
			if s.Settings.ApproveForks {
				forks += ", after approval"
			}
			terminal.Row(w, "pull requests from forks", forks)
			terminal.Row(w, "served by", fmt.Sprintf("%s, narwhal %s, index %d", s.Node, s.Version, s.Index))
		})
		return cmp.Or(err, printErr)
	}))
}

// printPoolErrors prints the errors of pools, except one that is already shown.
func printPoolErrors(w io.Writer, pools []api.Pool, shown string) {
	for _, p := range pools {
		for _, message := range p.Errors {
			if message != shown {
				terminal.Row(w, "WARNING", fmt.Sprintf("pool %s: %s", p.Name, message))
			}
		}
	}
}

// printComparison prints the state of the brokers, and the flags that differ between nodes.
func printComparison(w io.Writer, c api.Comparison) {
	for _, b := range c.Brokers {
		label := "broker"
		if b.State.Failing() {
			label = "WARNING"
		}
		terminal.Row(w, label, b.Message)
	}
	for _, diff := range c.Flags {
		terminal.Row(w, "WARNING", diff.Message+". Fix: "+diff.Fix)
	}
	if c.EvictedArtifacts != "" {
		terminal.Row(w, "WARNING", c.EvictedArtifacts)
	}
	if len(c.Uncompared) > 0 {
		terminal.Row(w, "flags not compared",
			fmt.Sprintf("on %s: an earlier release, or no response", strings.Join(c.Uncompared, ", ")))
	}
}

// printBackups prints the last scheduled backup, and the last error.
func printBackups(w io.Writer, b *api.BackupStatus) {
	if b == nil {
		return
	}
	last := "none yet"
	if !b.SavedAt.IsZero() {
		last = fmt.Sprintf("last verified %s, %s in %s", b.SavedAt.Local().Format(time.RFC3339), display.Bytes(b.Size), b.Location)
	}
	terminal.Row(w, "backups", fmt.Sprintf("every %s; %s", b.Every, last))
	if b.Error != "" {
		terminal.Row(w, "WARNING", fmt.Sprintf("the backup at %s failed %s", b.FailedAt.Local().Format(time.RFC3339), b.Error))
	} else if b.Overdue {
		terminal.Row(w, "WARNING", "no backup has succeeded for two intervals")
	}
}

func printEngineWarnings(w io.Writer, members []api.Member) {
	for _, m := range members {
		if !m.Alive || m.Engine == nil {
			continue
		}
		for _, text := range m.Engine.Warnings {
			terminal.Row(w, "WARNING", fmt.Sprintf("on %s, %s", m.Name, text))
		}
	}
}

// bucketLine formats the bucket's state and the number of uploads that are pending on all nodes.
func bucketLine(s api.Status) string {
	waiting := 0
	for _, m := range s.Members {
		if m.Bucket != nil {
			waiting += m.Bucket.Waiting
		}
	}
	line := fmt.Sprintf("%s (%s)", s.Bucket.URL, s.Bucket.ID)
	if s.Bucket.Error != "" {
		line += fmt.Sprintf(", down since %s: %s", s.Bucket.Since.Format(time.RFC3339), s.Bucket.Error)
	}
	if waiting > 0 {
		line += fmt.Sprintf("; %d uploads pending", waiting)
	}
	return line
}
