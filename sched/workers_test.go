package sched

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

var raiseVersion = fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}}

func commaList(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == ',' })
}

func workerToken(name string, levels ...fsm.TrustLevel) *fsm.WorkerToken {
	digest := sha256.Sum256([]byte(name))
	return &fsm.WorkerToken{Name: name, Digest: digest[:], Trust: levels}
}

func addToken(token *fsm.WorkerToken) fsm.Command {
	return fsm.Command{ChangeWorkerToken: &fsm.ChangeWorkerToken{Add: token}}
}

func workerHello(token *fsm.WorkerToken, name string) link.Hello {
	h := hello("worker_"+name, 1)
	h.Node = token.Registration(h.Node)
	return h
}

func (env *scriptEnv) token(name string, opt map[string]string) {
	token := workerToken(name)
	for _, level := range commaList(opt["trust"]) {
		token.Trust = append(token.Trust, fsm.TrustLevel(level))
	}
	token.Repos, token.Labels, token.Allow = commaList(opt["repos"]), labels(opt["labels"]), commaList(opt["allow"])
	token.Ephemeral, token.SingleUse = opt["ephemeral"] != "", opt["single"] != ""
	env.apply(raiseVersion, grantCapabilities("", "docker"), addToken(token))
}

func (env *scriptEnv) machines(pool string, names []string, opt map[string]string) {
	env.apply(fsm.Command{SetPools: &fsm.SetPools{Pools: []fsm.PoolSpec{{
		Name: pool, Trust: []fsm.TrustLevel{fsm.TrustLevel(opt["trust"])}, Executor: "docker", Size: resources(opt),
		Max: len(names),
	}}}})
	for _, name := range names {
		env.apply(fsm.Command{ChangePool: &fsm.ChangePool{Pool: pool, Add: name, Digest: workerToken(name).Digest}})
	}
}

func (env *scriptEnv) workers(tokenName string, names []string, opt map[string]string) {
	token, _ := env.state.WorkerToken(workerToken(tokenName).ID())
	for _, name := range names {
		n := token.Registration(fsm.Node{
			ID: fsm.NodeID("worker_" + name), Incarnation: 1, Capacity: resources(opt), Executor: opt["executor"],
			Allow: commaList(opt["allow"]),
		})
		if token.SingleUse {
			env.apply(fsm.Command{ChangeWorkerToken: &fsm.ChangeWorkerToken{Use: token.ID(), Worker: n.ID}})
		}
		env.apply(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: n}})
		env.leases.Hello(&link.Hello{Node: n}, env.now)
	}
}

// addWorkerToken adds a token for the builds of fixture.push.
func (f *fixture) addWorkerToken() *fsm.WorkerToken {
	token := workerToken("ci", fsm.TrustRepository)
	f.log.mustPropose(f.t, raiseVersion)
	f.log.mustPropose(f.t, addToken(token))
	return token
}

func TestWorkersAreNotGitPeers(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		token := f.addWorkerToken()
		planHello := hello("planner", 1)
		planHello.Node.PlanOnly = true
		planner := f.dial(planHello)
		var workers []*fakeNode
		for _, name := range []string{"a", "b"} {
			h := workerHello(token, name)
			h.Have = []string{"acme/api"}
			workers = append(workers, f.dial(h))
		}
		synctest.Wait()
		f.push("aaaa")
		plan := planner.waitAssignments(1)[0]
		if peers := planner.works[plan.Ref].GitPeers; len(peers) != 0 {
			t.Errorf("the plan job has the peers %v", peers)
		}
		large := pipeline.Resources{CPU: 2000}
		planner.report(finishReport(plan.Ref, fsm.Outcome{Status: fsm.Passed, Plan: &pipeline.Pipeline{
			Jobs: []pipeline.Job{{Name: "one", Resources: large}, {Name: "two", Resources: large}},
		}}))
		for _, w := range workers {
			job := w.waitAssignments(1)[0]
			if peers := w.works[job.Ref].GitPeers; !slices.Equal(peers, []fsm.NodeID{"planner"}) {
				t.Errorf("job %s has the peers %v", job.Ref, peers)
			}
		}
	})
}

func TestOnlyMembersLearnWhoIsSilent(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		token := f.addWorkerToken()
		member, worker := f.dial(hello("n1", 1)), f.dial(workerHello(token, "a"))
		f.dial(workerHello(token, "silent"))
		time.Sleep(4 * time.Second)
		if silent := worker.beat(); len(silent) != 0 {
			t.Errorf("a worker got the list %v", silent)
		}
		if silent := member.beat(); len(silent) != 1 || silent["worker_silent"] != 4*time.Second {
			t.Errorf("a member got the list %v", silent)
		}
	})
}

func TestHeartbeatWakesTheLoopOnlyIfPresenceChanges(t *testing.T) {
	now, h := time.Now(), hello("n1", 1)
	term := newTerm(NewLeases(fsm.New(), link.DefaultSuspect, link.DefaultLost, now), now)
	term.leases.Hello(&h, now)
	for i, c := range []struct {
		after       time.Duration
		full, wakes bool
	}{
		{after: link.DefaultBeat},
		{after: link.DefaultSuspect, wakes: true},
		{after: link.DefaultBeat, full: true, wakes: true},
		{after: link.DefaultBeat, full: true},
		{after: link.DefaultBeat, wakes: true},
	} {
		now = now.Add(c.after)
		before := term.fleetChanged()
		term.beat("n1", &link.Beat{Load: link.Load{DiskFull: c.full}}, now)
		if woke := term.fleetChanged() != before; woke != c.wakes {
			t.Errorf("heartbeat %d: woke = %v, want %v", i, woke, c.wakes)
		}
	}
}

func TestSilentNodeHasNoLoad(t *testing.T) {
	now, h := time.Now(), hello("n1", 1)
	term := newTerm(NewLeases(fsm.New(), link.DefaultSuspect, link.DefaultLost, now), now)
	term.leases.Hello(&h, now)
	term.beat("n1", &link.Beat{}, now)
	if live, silent := term.loads(now), term.loads(now.Add(link.DefaultSuspect)); len(live) != 1 || len(silent) != 0 {
		t.Errorf("got %v, and %v after a silence", live, silent)
	}
}

func TestNewStateWakesOnlyTheNodesWhoseJobsChanged(t *testing.T) {
	env := newScriptEnv(t)
	var placed placedJobs
	for _, c := range []struct{ line, want string }{
		{"node a", "[]"}, {"node b", "[]"}, {"jobs acme/api x,y", "[]"}, {"plan", "[a b]"}, {"push acme/api", "[]"},
		{"start 1.2", "[b]"}, {"finish 1.1", "[a]"},
	} {
		env.line(strings.Fields(c.line))
		if got := fmt.Sprint(slices.Compact(placed.update(env.state))); got != c.want {
			t.Errorf("after %q: %s changed, want %s", c.line, got, c.want)
		}
	}
}

func TestLeaseOfARemovedNodeIsDeleted(t *testing.T) {
	env := newScriptEnv(t)
	term := newTerm(env.leases, env.now)
	for _, c := range []struct {
		line   string
		leases int
	}{
		{"node a", 1}, {"node b", 2}, {"gone a", 2}, {"gone b", 2}, {"remove a", 2}, {"pass 14s", 2}, {"pass 1s", 1},
	} {
		env.line(strings.Fields(c.line))
		term.decide(env.state, nil, env.now)
		if len(env.leases.nodes) != c.leases {
			t.Errorf("after %q: %d leases, want %d", c.line, len(env.leases.nodes), c.leases)
		}
	}
}

// If a leader fails while the workers are still reconnecting to it, its report lists most of them as silent.
func TestManySilentWorkersGetMoreTimeToReconnect(t *testing.T) {
	for silent, want := range map[int]time.Duration{1: link.DefaultLost / 4, 500: 10 * time.Second, 2000: link.DefaultLost} {
		env := newScriptEnv(t)
		for _, line := range []string{"node n0", "jobs acme/api a", "plan"} {
			env.line(strings.Fields(line))
		}
		report := SilenceReport{At: env.now, Silent: make(map[fsm.NodeID]time.Duration)}
		for i := range silent {
			report.Silent[fsm.NodeID(fmt.Sprint("n", i))] = 14 * time.Second
		}
		leases := NewLeases(env.state, link.DefaultSuspect, link.DefaultLost, env.now)
		leases.Inherit(report, env.now)
		deadline := env.now.Add(want)
		if len(leases.Lost(env.state, deadline.Add(-1))) != 0 || len(leases.Lost(env.state, deadline)) != 1 {
			t.Errorf("with %d silent nodes, the job is not lost after exactly %s", silent, want)
		}
	}
}
