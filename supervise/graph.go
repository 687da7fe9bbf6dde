package supervise

import "github.com/codepr/narwhal/pipeline"

// graph says which steps may run, and which are left out, as others end.
type graph struct {
	steps  []Step
	states []stepState
}

// place is where a step is on its way.
type stepState struct {
	started, ended bool
	// broken says that it has failed, and may not, or something that it waited for.
	failed bool
}

func newGraph(steps []Step) *graph {
	return &graph{steps: steps, states: make([]stepState, len(steps))}
}

// next gives the steps that wait for nothing any more: each one once. Those that
// are left out count as ended.
func (g *graph) next() (start, skip []int) {
	for i := range g.steps { // needs are above, so what is left out frees only what comes later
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

// end notes that a step has ended.
func (g *graph) end(i int, failed bool) {
	g.states[i].ended = true
	g.states[i].failed = failed || g.dependencyFailed(i)
}

func shouldRun(on pipeline.RunOn, failed bool) bool {
	switch on {
	case pipeline.Always:
		return true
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

// before reports whether something holds for all that the step waits for. It
// looks at the nearest first, which is the last to end.
func (g *graph) allDependencies(i int, holds func(stepState) bool) bool {
	if !g.steps[i].Parallel {
		for k := i - 1; k >= 0; k-- {
			if !holds(g.states[k]) {
				return false
			}
		}
		return true
	}
	for _, k := range g.steps[i].Needs {
		if k >= 0 && k < i && !holds(g.states[k]) {
			return false
		}
	}
	return true
}
