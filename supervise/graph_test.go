package supervise

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/codepr/narwhal/pipeline"
)

// TestGraph runs random jobs, and compares each decision with a model that uses the step's transitive dependencies.
func TestGraph(t *testing.T) {
	conditions := []pipeline.RunOn{pipeline.OnSuccess, pipeline.OnSuccess, pipeline.OnFailure, pipeline.Always}
	for seed := range uint64(2000) {
		r := rand.New(rand.NewPCG(seed, 7))
		steps := make([]Step, 1+r.IntN(12))
		fails := make([]bool, len(steps))
		for i := range steps {
			steps[i].On = conditions[r.IntN(len(conditions))]
			steps[i].AllowFailure = r.IntN(4) == 0
			fails[i] = r.IntN(4) == 0
			if r.IntN(8) == 0 {
				steps[i].Skip = "left out"
			}
			if steps[i].Parallel = r.IntN(2) == 0; steps[i].Parallel {
				for k := range i {
					if r.IntN(3) == 0 {
						steps[i].Needs = append(steps[i].Needs, k)
					}
				}
			}
		}
		deps := transitiveDependencies(steps)
		var running, done []int
		ran := make([]bool, len(steps))
		g := newGraph(steps)
		for {
			start, skip := g.next()
			for _, i := range append(slices.Clone(start), skip...) {
				for _, k := range deps[i] {
					if !slices.Contains(done, k) && !slices.Contains(skip, k) {
						t.Fatalf("seed %d: step %d was scheduled before step %d ended", seed, i, k)
					}
				}
			}
			for _, i := range start {
				ran[i] = true
			}
			running, done = append(running, start...), append(done, skip...)
			if len(running) == 0 {
				break
			}
			k := r.IntN(len(running))
			i := running[k]
			running = slices.Delete(running, k, k+1)
			done = append(done, i)
			g.end(i, fails[i] && !steps[i].AllowFailure)
		}
		if len(done) != len(steps) {
			t.Fatalf("seed %d: %d of %d steps ended", seed, len(done), len(steps))
		}
		for i := range steps {
			failed := slices.ContainsFunc(deps[i], func(k int) bool { return ran[k] && fails[k] && !steps[k].AllowFailure })
			want := steps[i].Skip == "" && map[pipeline.RunOn]bool{pipeline.OnSuccess: !failed, pipeline.OnFailure: failed, pipeline.Always: true}[steps[i].On]
			if ran[i] != want {
				t.Fatalf("seed %d: step %d (%+v) ran: %v, want %v", seed, i, steps[i], ran[i], want)
			}
		}
	}
}

// transitiveDependencies returns the direct and indirect dependencies of each step.
func transitiveDependencies(steps []Step) [][]int {
	deps := make([][]int, len(steps))
	for i, s := range steps {
		direct := s.Needs
		if !s.Parallel {
			direct = nil
			for k := range i {
				direct = append(direct, k)
			}
		}
		for _, k := range direct {
			deps[i] = append(append(deps[i], k), deps[k]...)
		}
	}
	return deps
}

func TestRetryPolicy(t *testing.T) {
	failure := exitResult{status: "failed", cause: "failure", exitCode: 7}
	timeout := exitResult{status: "failed", cause: "timeout"}
	oom := exitResult{status: "failed", cause: "oom", exitCode: 137}
	for i, c := range []struct {
		retry *pipeline.Retry
		end   exitResult
		tries int
		want  bool
	}{
		{nil, failure, 1, false},
		{&pipeline.Retry{Max: 2}, failure, 1, true},
		{&pipeline.Retry{Max: 2}, failure, 2, true},
		{&pipeline.Retry{Max: 2}, failure, 3, false},
		{&pipeline.Retry{Max: 2}, timeout, 1, true},
		{&pipeline.Retry{Max: 2}, oom, 1, true},
		{&pipeline.Retry{Max: 2}, exitResult{status: "errored", cause: "config"}, 1, false},
		{&pipeline.Retry{Max: 2}, exitResult{status: "canceled", cause: "canceled"}, 1, false},
		{&pipeline.Retry{Max: 2}, exitResult{status: "errored"}, 1, false},
		{&pipeline.Retry{Max: 2, When: []pipeline.Class{"timeout"}}, failure, 1, false},
		{&pipeline.Retry{Max: 2, When: []pipeline.Class{"timeout"}}, timeout, 1, true},
		{&pipeline.Retry{Max: 2, When: []pipeline.Class{"always"}}, oom, 1, true},
		{&pipeline.Retry{Max: 2, ExitCodes: []int{7, 8}}, failure, 1, true},
		{&pipeline.Retry{Max: 2, ExitCodes: []int{8}}, failure, 1, false},
		{&pipeline.Retry{Max: 2, ExitCodes: []int{8}}, timeout, 1, true},
	} {
		if got := shouldRetry(c.retry, c.end, c.tries); got != c.want {
			t.Errorf("case %d: shouldRetry = %v", i, got)
		}
	}
	r := &pipeline.Retry{Backoff: 3e9}
	var delays []string
	for _, tries := range []int{1, 2, 3, 100, 100_000} {
		delays = append(delays, retryDelay(r, tries).String())
	}
	if got := fmt.Sprint(delays); got != "[3s 6s 12s 24h0m0s 24h0m0s]" {
		t.Errorf("retry delays = %s", got)
	}
}
