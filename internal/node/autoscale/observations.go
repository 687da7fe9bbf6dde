package autoscale

import (
	"maps"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// operation is one of the commands of a pool.
type operation string

const (
	opCreate  operation = "create"
	opList    operation = "list"
	opDestroy operation = "destroy"
)

// task is one run of a command.
type task struct {
	op      operation
	pool    *Pool
	machine string // empty for opList
	token   string // the text of the machine's token, for opCreate
}

// result is the outcome of a task.
type result struct {
	task
	output string
	err    error
}

// run describes the latest run of a command. It is zero if the command has not run in this term.
type run struct {
	started, ended time.Time
	err            string
	count          int // of all runs
}

func (r run) running() bool { return r.count > 0 && r.ended.IsZero() }

// observations holds what the leader has learned in its term outside the replicated state.
type observations struct {
	pools       []*observedPool
	unavailable map[fsm.NodeID]time.Time // since when a node cannot be given jobs
	starting    map[string]bool          // by machine; true until its worker has had a job or been available
}

// observedPool is a configured pool with the results of its commands.
type observedPool struct {
	*Pool
	prefix string // see machinePrefix

	list              run
	creates, destroys map[string]run // by machine

	listed   map[string]bool // the pool's machines in the output of the last successful list command
	listedAt time.Time       // the start of that command; zero if there is none
}

func newObservations(clusterID string, pools []Pool) *observations {
	o := &observations{}
	for i := range pools {
		o.pools = append(o.pools, &observedPool{
			Pool: &pools[i], prefix: machinePrefix(clusterID, pools[i].Name),
			creates: make(map[string]run), destroys: make(map[string]run),
		})
	}
	return o
}

// pool returns nil if no pool of that name is configured.
func (o *observations) pool(name string) *observedPool {
	for _, p := range o.pools {
		if p.Name == name {
			return p
		}
	}
	return nil
}

// observe records which nodes are available, and deletes the runs for machines that have left the state.
func (o *observations) observe(s *fsm.State, available map[fsm.NodeID]bool, now time.Time) {
	earlier := o.unavailable
	o.unavailable = make(map[fsm.NodeID]time.Time)
	for n := range s.Nodes() {
		if since, known := earlier[n.ID]; known && !available[n.ID] {
			o.unavailable[n.ID] = since
		} else if !available[n.ID] {
			o.unavailable[n.ID] = now
		}
	}
	starting := make(map[string]bool)
	for _, p := range s.Pools() {
		for _, m := range p.Machines {
			token, ok := s.WorkerToken(m.Token)
			wasStarting, known := o.starting[m.Name]
			starting[m.Name] = (wasStarting || !known) && ok && !token.HadJob && !available[token.UsedBy]
		}
	}
	o.starting = starting
	obsolete := func(machine string, r run) bool {
		_, recorded := starting[machine]
		return !recorded && !r.running()
	}
	for _, p := range o.pools {
		maps.DeleteFunc(p.creates, obsolete)
		maps.DeleteFunc(p.destroys, obsolete)
	}
}

// unavailableFor returns 0 for a node that is available.
func (o *observations) unavailableFor(id fsm.NodeID, now time.Time) time.Duration {
	if since, ok := o.unavailable[id]; ok {
		return now.Sub(since)
	}
	return 0
}

func (o *observations) started(t task, now time.Time) {
	o.update(t, func(r run) run { return run{started: now, err: r.err, count: r.count + 1} })
}

func (o *observations) finished(res result, now time.Time) {
	o.update(res.task, func(r run) run {
		r.ended, r.err = now, ""
		if res.err != nil {
			r.err = res.err.Error()
		}
		return r
	})
	if p := o.pool(res.pool.Name); res.op == opList && res.err == nil {
		p.listed, p.listedAt = make(map[string]bool), p.list.started
		for name := range strings.FieldsSeq(res.output) {
			if isMachineName(p.prefix, name) {
				p.listed[name] = true
			}
		}
	}
}

func (o *observations) update(t task, change func(run) run) {
	switch p := o.pool(t.pool.Name); t.op {
	case opList:
		p.list = change(p.list)
	case opCreate:
		p.creates[t.machine] = change(p.creates[t.machine])
	case opDestroy:
		p.destroys[t.machine] = change(p.destroys[t.machine])
	}
}

func countRunning(runs map[string]run) (n int) {
	for _, r := range runs {
		if r.running() {
			n++
		}
	}
	return n
}
