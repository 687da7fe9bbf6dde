package pipeline

import (
	"slices"
	"strings"
)

// checkNeeds checks that every "needs" entry names another job or is optional, and that there are no duplicates or
// cycles.
func (r *reader) checkNeeds(jobs []*jobDecl) {
	index := make(map[string]int, len(jobs))
	names := make([]string, len(jobs))
	for i, job := range jobs {
		index[job.name] = i
		names[i] = job.name
	}
	graph := make([][]edge, len(jobs))
	for i, job := range jobs {
		seen := map[string]bool{}
		for _, need := range job.needs {
			to, known := index[need.text]
			switch {
			case seen[need.text]:
				r.errorf(need.at, "needs: duplicate entry %s", quote(need.text))
			case need.text == job.name:
				r.errorf(need.at, "needs: job %s cannot depend on itself", quote(need.text))
			case !known && slices.Contains(job.optionalNeeds, need.text):
				if s := suggest(need.text, names); s != "" && s != job.name {
					r.warnf(need.at, "needs: the optional job %s is not in the file: did you mean %q?", quote(need.text), s)
				}
			case !known:
				r.unknownNeed(need, names)
			default:
				graph[i] = append(graph[i], edge{to, need})
			}
			seen[need.text] = true
		}
	}
	f := cycleFinder{r: r, names: names, graph: graph, state: make([]visit, len(jobs)), reported: make([]bool, len(jobs))}
	for i := range jobs {
		f.visit(i)
	}
}

func (r *reader) unknownNeed(need posString, names []string) {
	if s := suggest(need.text, names); s != "" {
		r.errorf(need.at, "needs: unknown job %s: did you mean %q?", quote(need.text), s)
		return
	}
	r.errorf(need.at, "needs: unknown job %s", quote(need.text))
}

type edge struct {
	to   int
	need posString
}

type visit int

const (
	unvisited visit = iota
	onPath
	finished
)

// cycleFinder finds dependency cycles by depth-first search. It reports at most one cycle per job, because a dense
// graph has too many cycles to list.
type cycleFinder struct {
	r        *reader
	names    []string
	graph    [][]edge
	state    []visit
	path     []int
	reported []bool
}

func (f *cycleFinder) visit(i int) {
	if f.state[i] != unvisited {
		return
	}
	f.state[i] = onPath
	f.path = append(f.path, i)
	for _, e := range f.graph[i] {
		if f.state[e.to] == onPath {
			f.report(e)
			continue
		}
		f.visit(e.to)
	}
	f.path = f.path[:len(f.path)-1]
	f.state[i] = finished
}

// report reports the cycle that e closes, starting at the job that e points to.
func (f *cycleFinder) report(e edge) {
	start := len(f.path) - 1
	for f.path[start] != e.to {
		start--
	}
	cycle := f.path[start:]
	for _, i := range cycle {
		if f.reported[i] {
			return
		}
	}
	var names []string
	for _, i := range cycle {
		f.reported[i] = true
		names = append(names, f.names[i])
	}
	const limit = 10
	if len(names) > limit {
		names = append(names[:limit-1], "…", names[len(names)-1])
	}
	f.r.errorf(e.need.at, "needs: dependency cycle: %s → %s", strings.Join(names, " → "), names[0])
}
