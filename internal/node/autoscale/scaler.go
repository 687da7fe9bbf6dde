package autoscale

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// roundInterval limits the cost of a busy queue. Most decisions also depend on the time.
const roundInterval = time.Second

// Config configures Run. All fields except Pools are required.
type Config struct {
	Pools     []Pool
	ClusterID string
	URL       string // for pools that have none
	Dir       string // for the files of create commands; Run deletes it

	Watch     func() (*fsm.State, <-chan struct{})
	Propose   func(context.Context, []fsm.Command) ([]fsm.Result, error)
	Available func() (map[fsm.NodeID]bool, error) // the nodes that can be given jobs
	NodeURLs  func() []string                     // which a machine tries after its pool's URL
	NewToken  func() (text string, digest []byte)
	Log       *slog.Logger
}

// Run scales the pools until ctx is done, which must happen when leadership is lost. It then kills the running commands.
func Run(ctx context.Context, cfg Config) error {
	if !awaitVersion(ctx, cfg.Watch) {
		return nil
	}
	commands := shell{clusterID: cfg.ClusterID, url: cfg.URL, nodeURLs: cfg.NodeURLs, dir: cfg.Dir, log: cfg.Log}
	commands.removeFiles() // a crash may have left some
	defer commands.removeFiles()
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan result)
	s := newScaler(cfg, newMachineName, func(t task) {
		running.Go(func() {
			output, err := commands.run(ctx, t)
			select {
			case results <- result{t, output, err}:
			case <-ctx.Done():
			}
		})
	})
	return s.loop(ctx, results)
}

// awaitVersion waits until the state can store pools. It returns false if ctx is done first.
func awaitVersion(ctx context.Context, watch func() (*fsm.State, <-chan struct{})) bool {
	required := fsm.MinStateVersion(fsm.Command{SetPools: &fsm.SetPools{}})
	for {
		state, changed := watch()
		if state.Version() >= required {
			return true
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
}

// scaler carries out the decisions of one term. The simulation gives it other functions for names and commands.
type scaler struct {
	Config
	obs     *observations
	newName func(prefix string) string
	launch  func(task) // must not block
}

func newScaler(cfg Config, newName func(prefix string) string, launch func(task)) *scaler {
	return &scaler{Config: cfg, obs: newObservations(cfg.ClusterID, cfg.Pools), newName: newName, launch: launch}
}

func (s *scaler) loop(ctx context.Context, results <-chan result) error {
	tick := time.NewTicker(roundInterval)
	defer tick.Stop()
	for {
		select {
		case r := <-results:
			s.obs.finished(r, time.Now())
		case <-tick.C:
			if !s.hasWork() {
				tick.Stop()
			} else if err := s.step(ctx, time.Now()); err != nil && ctx.Err() == nil {
				return err
			}
		case <-ctx.Done():
			return nil
		}
	}
}

// hasWork reports whether there are pools to manage. If not, that stays so for the term.
func (s *scaler) hasWork() bool {
	state, _ := s.Watch()
	return len(s.Pools) > 0 ||
		slices.ContainsFunc(state.Pools(), func(p *fsm.Pool) bool { return !p.Removed || len(p.Machines) > 0 })
}

// step runs one round. Its error is a failure of the Raft log.
func (s *scaler) step(ctx context.Context, now time.Time) error {
	state, _ := s.Watch()
	available, _ := s.Available() // no node is available until the dispatcher has started
	s.obs.observe(state, available, now)
	p := decide(state, s.obs, now)
	for _, t := range p.tasks {
		s.start(t, now)
	}
	commands, creates := p.commands, make(map[int]task)
	for _, pool := range p.create {
		text, digest := s.NewToken()
		t := task{op: opCreate, pool: pool.Pool, machine: s.newName(pool.prefix), token: text}
		creates[len(commands)] = t
		commands = append(commands, fsm.Command{ChangePool: &fsm.ChangePool{
			Pool: pool.Name, Add: t.machine, Digest: digest, Expires: now.Add(pool.JoinTimeout).UTC(),
		}})
	}
	if len(commands) == 0 {
		return nil
	}
	results, err := s.Propose(ctx, commands)
	if err != nil {
		return fmt.Errorf("change pools: %w", err)
	}
	for _, n := range p.notices {
		s.Log.Log(ctx, n.level, n.message, "machine", n.machine, "reason", n.reason)
	}
	for i, r := range results {
		if t, ok := creates[i]; ok && r.Err == nil {
			s.start(t, now)
		} else if r.Err != nil { // such as for a machine that has just been given a job
			s.Log.Info("a change of a pool was rejected", "error", r.Err)
		}
	}
	return nil
}

func (s *scaler) start(t task, now time.Time) {
	s.obs.started(t, now)
	s.launch(t)
}
