package testcluster

import (
	"context"
	"io"
	"time"

	"github.com/codepr/narwhal/api"
)

// Deprecated: Use [Node.WaitReady].
//
//go:fix inline
func (n *Node) Up(ctx context.Context) error { return n.WaitReady(ctx) }

// Deprecated: Use [Node.WaitExit].
//
//go:fix inline
func (n *Node) Await(ctx context.Context) error { return n.WaitExit(ctx) }

// Deprecated: Use [Node.UnexpectedExits].
//
//go:fix inline
func (n *Node) Ends() []error { return n.UnexpectedExits() }

// Deprecated: Use [Node.ClusterAddr].
//
//go:fix inline
func (n *Node) Cluster() string { return n.ClusterAddr() }

// Deprecated: Use [BuildWithClock].
//
//go:fix inline
func BuildClocked(ctx context.Context, module string, out string) error {
	return BuildWithClock(ctx, module, out)
}

// Deprecated: Use [Cluster].
//
//go:fix inline
type Lab = Cluster

// Deprecated: Use [Cluster.NewNode].
//
//go:fix inline
func (c *Cluster) Spare(args ...string) *Node { return c.NewNode(args...) }

// Deprecated: Use [Cluster.WaitReady].
//
//go:fix inline
func (c *Cluster) Settle(ctx context.Context) error { return c.WaitReady(ctx) }

// Deprecated: Use [Cluster.Supervise].
//
//go:fix inline
func (c *Cluster) Tend(ctx context.Context) error { return c.Supervise(ctx) }

// Deprecated: Use [Cluster.WriteLogs].
//
//go:fix inline
func (c *Cluster) Logs(w io.Writer) { c.WriteLogs(w) }

// Deprecated: Use [Engine.Namespace].
//
//go:fix inline
func (e *Engine) Space() string { return e.Namespace() }

// Deprecated: Use [NumberedLinesScript].
//
//go:fix inline
func Numbers(startFile string, lines int, perSecond int) string {
	return NumberedLinesScript(startFile, lines, perSecond)
}

// Deprecated: Use [UptimeMillis].
//
//go:fix inline
func SinceBoot() float64 { return UptimeMillis() }

// Deprecated: Use [LogFollower].
//
//go:fix inline
type Follower = LogFollower

// Deprecated: Use [FailoverResult].
//
//go:fix inline
type Verdict = FailoverResult

// Deprecated: Use [CheckFailover].
//
//go:fix inline
func Judge(builds []api.Build, killed time.Time) FailoverResult { return CheckFailover(builds, killed) }

// Deprecated: Use [Cluster.DropRandom].
//
//go:fix inline
func (c *Cluster) Lose(ctx context.Context, probability float64) error {
	return c.DropRandom(ctx, probability)
}
