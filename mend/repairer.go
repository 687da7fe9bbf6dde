package mend

import (
	"cmp"
	"context"
	"iter"
	"log/slog"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/storage/replication"
)

// ErrNotHeld is returned by Config.Ask when the source node has evicted the blob.
var ErrNotHeld = replication.ErrNotHeld

// Config configures a Repairer.
type Config struct {
	State   func() *fsm.State
	Members Members
	// Ask tells the node t.From to copy a blob to t.To.
	Ask func(ctx context.Context, t Task) error
	// Bucket returns the bucket's holder ID and the nodes that can currently upload to it. It is nil if there is no
	// bucket.
	Bucket func() (bucket fsm.NodeID, uploaders []fsm.NodeID)
	// Propose records the new holders in the replicated state.
	Propose func(ctx context.Context, commands []fsm.Command) error
	// Patience is how long a holder may be down before its blobs are re-replicated. Default: 10 min.
	Patience time.Duration
	// Every is the interval between checks of the state. A membership change also triggers a check. Default: 1 min.
	Every time.Duration
	Log   *slog.Logger
}

// Members reports the cluster's membership.
type Members interface {
	// Watch returns the live nodes, the nodes that have left permanently, and a channel that is closed on the next
	// change.
	Watch() (alive, left []fsm.NodeID, changed <-chan struct{})
	// Full returns the nodes whose disks are full.
	Full() []fsm.NodeID
}

// Repairer runs on the leader and re-replicates blobs that have too few holders.
type Repairer struct{ cfg Config }

// New returns a Repairer. It inherits no observations from earlier leaders.
func New(cfg Config) *Repairer { return &Repairer{cfg} }

// Run repairs blobs until ctx is done. ctx must end when leadership is lost.
func (r *Repairer) Run(ctx context.Context) error {
	cfg := r.cfg
	loop := replication.Repairer{
		Members: r.members, Propose: cfg.Propose, Log: cfg.Log,
		Patience: cmp.Or(cfg.Patience, 10*time.Minute), Every: cmp.Or(cfg.Every, time.Minute),
		Files: func(context.Context, *replication.Planner, bool) iter.Seq[replication.File] {
			return replication.StateFiles(cfg.State())
		},
		Copy: func(ctx context.Context, t replication.Task) error { return cfg.Ask(ctx, newTask(t)) },
	}
	return loop.Run(ctx)
}

func (r *Repairer) members() (m replication.Members) {
	m.Alive, m.Left, m.Changed = r.cfg.Members.Watch()
	m.Full = r.cfg.Members.Full()
	if r.cfg.Bucket != nil {
		m.Bucket, m.Uploaders = r.cfg.Bucket()
	}
	return m
}
