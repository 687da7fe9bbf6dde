package outcomes

// This file makes the compromised worker a machine of a pool. After a change of the pool, it must get no new job.

import (
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/worker/tunnel"
	"github.com/codepr/narwhal/pipeline"
)

// The owner's actions on the pool.
const (
	doChangePool    = "change pool"    // moves it to otherRepo
	doResumeMachine = "resume machine" // as `narwhal drain --resume` does
)

const replacedWhileBusy = "a machine that had a job when its pool changed"

// addPool changes the pool early in a scenario, while a build is running. The worker then tries to return as a new one,
// and the owner tries to resume it.
func addPool(g *generator, s *trustScenario) {
	s.Pool = true
	push, run := action{Do: doPush, Name: owner}, action{Do: doRun, Name: owner}
	afterJoin := 1 + slices.IndexFunc(s.Events, func(a action) bool { return a.Do == doJoin })
	s.Events = slices.Insert(s.Events, afterJoin+g.IntN(6),
		run, push, action{Do: doFinish, Name: owner}, action{Do: doChangePool, Name: owner}, run,
		action{Do: doLeave, Name: s.Worker}, action{Do: doJoin, Name: s.Worker}, push, run,
		action{Do: doResumeMachine, Name: owner}, push, run)
}

const poolName = "pool"

func (w *world) setPool(repo string) {
	w.must(fsm.Command{SetPools: &fsm.SetPools{Pools: []fsm.PoolSpec{{
		Name: poolName, Repos: []string{repo}, Trust: []fsm.TrustLevel{fsm.TrustProtected, fsm.TrustRepository, fsm.TrustFork},
		Ephemeral: w.scenario.Ephemeral, Executor: "docker", Size: pipeline.Resources{CPU: 1 << 40, Memory: 1 << 40}, Max: 1,
		Allow: w.scenario.workerAllow(),
	}}}})
}

// createMachine adds a pool for appRepo, and returns the token of its only machine.
func (w *world) createMachine(name string) tunnel.Token {
	text, digest := tunnel.NewToken([]byte("secret"))
	token, err := tunnel.ParseToken(text)
	if err != nil {
		panic(err)
	}
	w.setPool(appRepo)
	w.must(fsm.Command{ChangePool: &fsm.ChangePool{Pool: poolName, Add: name, Digest: digest}})
	return token
}

func (w *world) changePool() {
	if w.worker == nil || !w.scenario.Pool {
		return
	}
	if len(w.workerAttempts()) > 0 {
		w.seen[replacedWhileBusy] = true
	}
	w.setPool(otherRepo)
	w.worker.replaced = true
}

func (w *world) resumeMachine() {
	if w.worker != nil && w.worker.id != "" {
		w.send(owner, "POST", request{path: "/api/v1/nodes/" + string(w.worker.id) + "/resume"})
	}
}
