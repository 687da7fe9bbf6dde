package supervise

import "github.com/codepr/narwhal/pipeline"

// graph tracks the dependencies between steps. As steps finish, it decides which steps start and which are skipped.
type graph struct {
	steps  []Step
	states []stepState
}

// stepState is the progress of one step.
type stepState struct {
	started, ended bool
	// failed is set if the step, or a step that it depends on, failed without allow_failure.
	failed bool
}

func newGraph(steps []Step) *graph {
	return &graph{steps: steps, states: make([]stepState, len(steps))}
}

// after marks the first n steps as ended without a failure, and returns g.
func (g *graph) after(n int) *graph {
	for i := range n {
		g.states[i] = stepState{started: true, ended: true}
	}
	return g
}

// next returns the steps whose dependencies have all ended, each step only once. Skipped steps count as ended.
func (g *graph) next() (start, skip []int) {
	for i := range g.steps { // dependencies come first, so one pass is enough
		if g.states[i].started || !g.ready(i) {
			continue
		}
		g.states[i].started = true
		failed := g.dependencyFailed(i)
		if g.steps[i].Skip == "" && shouldRun(g.steps[i].On, failed) {
			start = append(start, i)
			continue
		}
		g.states[i].ended, g.states[i].failed = true, failed
		skip = append(skip, i)
	}
	return start, skip
}

// end records that step i has ended.
func (g *graph) end(i int, failed bool) {
	g.states[i].ended = true
	g.states[i].failed = failed || g.dependencyFailed(i)
}

func shouldRun(on pipeline.RunOn, failed bool) bool {
	switch on {
	case pipeline.Always:
		return true
	case pipeline.Never:
		return false
	case pipeline.OnFailure:
		return failed
	default:
		return !failed
	}
}

func (g *graph) ready(i int) bool {
	return g.allDependencies(i, func(p stepState) bool { return p.ended })
}

func (g *graph) dependencyFailed(i int) bool {
	return !g.allDependencies(i, func(p stepState) bool { return !p.failed })
}

// allDependencies reports whether cond is true for every dependency of step i. For a sequential step it checks the
// preceding step first, because that step is the last to end.
func (g *graph) allDependencies(i int, cond func(stepState) bool) bool {
	if !g.steps[i].Parallel {
		for k := i - 1; k >= 0; k-- {
			if !cond(g.states[k]) {
				return false
			}
		}
		return true
	}
	for _, k := range g.steps[i].Needs {
		if k >= 0 && k < i && !cond(g.states[k]) {
			return false
		}
	}
	return true
}

// awaitedBy returns a function that reports whether step i waits for another step, directly or indirectly.
func awaitedBy(steps []Step, i int) func(k int) bool {
	awaited, allBefore := map[int]bool{i: true}, 0
	for k := i; k >= 0; k-- { // dependencies come first, so one pass is enough
		if awaited[k] && !steps[k].Parallel {
			allBefore = k
			break
		}
		for _, need := range steps[k].Needs {
			awaited[need] = awaited[need] || awaited[k]
		}
	}
	return func(k int) bool { return k < i && (k < allBefore || awaited[k]) }
}
