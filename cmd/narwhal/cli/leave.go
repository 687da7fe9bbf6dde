package cli

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/internal/lib/display"
)

const (
	leavePollInterval = 250 * time.Millisecond
	// leaveLineInterval is the time between progress lines within one phase, if the output is not a terminal.
	leaveLineInterval = 10 * time.Second
)

func leaveCommand() *cobra.Command {
	var r remote
	var force bool
	cmd := &cobra.Command{
		Use:   "leave",
		Short: "Remove a running node from the cluster permanently",
		Long: `Remove the node at --addr from the cluster permanently. By default this is the
node on this host. The node waits for its jobs to finish, and copies its logs,
artifacts and other files to the remaining nodes. Other nodes then take over its
roles as voter and leader, and its process exits.

If the files cannot be copied or the command is interrupted, the node remains a
member. To take a node offline temporarily, stop its process instead. To remove
a dead node, use "narwhal nodes rm".`,
		Example: `narwhal leave
narwhal leave --addr http://rack-2:9797`,
		Args: cobra.NoArgs,
	}
	cmd.Flags().BoolVar(&force, "force", false, "copy the files that fit on other nodes, and lose the rest")
	return r.command(cmd, func(ctx context.Context, _ []string) (err error) {
		progressCtx, stopProgress := context.WithCancel(ctx)
		var progress sync.WaitGroup
		progress.Go(func() { r.showLeaveProgress(progressCtx) })
		var left client.Left
		lost := 0
		if force {
			left, lost, err = r.client.ForceLeave(ctx)
		} else {
			left, err = r.client.Leave(ctx)
		}
		stopProgress()
		progress.Wait()
		if err != nil {
			return err
		}
		if lost > 0 {
			r.infof("lost %s with no copy on another node", display.Count(lost, "file"))
		}
		r.infof("node %s has left the cluster", left.Node)
		return nil
	})
}

// showLeaveProgress shows the node's progress until ctx is done.
func (r *remote) showLeaveProgress(ctx context.Context) {
	ticker := time.NewTicker(leavePollInterval)
	defer ticker.Stop()
	var last api.LeaveProgress
	var printedAt time.Time
	for {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
		p, err := r.client.LeaveProgress(ctx)
		switch {
		case err != nil || p.Phase == api.LeaveIdle: // the request to leave reports any real problem
		case r.err.Width > 0:
			r.live.Set("%s", describeLeave(p))
		case p.Phase != last.Phase || p.Store != last.Store || time.Since(printedAt) >= leaveLineInterval:
			r.infof("%s", terminal.Plain(describeLeave(p)))
			last, printedAt = p, time.Now()
		}
	}
}

func describeLeave(p api.LeaveProgress) string {
	switch p.Phase {
	case api.LeaveDraining:
		return "waiting for " + display.Count(p.Jobs, "job") + " to finish"
	case api.LeaveSealing:
		return "storing the logs of finished jobs"
	case api.LeaveCopying:
		return fmt.Sprintf("copying %s: %d of %s, %s of %s",
			p.Store, p.FilesCopied, display.Count(p.Files, "file"), display.Bytes(p.BytesCopied), display.Bytes(p.Bytes))
	}
	return "waiting for other nodes to take over its roles"
}
