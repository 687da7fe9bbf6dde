package workflow

import (
	"slices"
	"strings"

	"github.com/codepr/narwhal/pipeline"
)

// maxSuggested limits the names that are searched for a "did you mean" suggestion.
const maxSuggested = 200

// resolveNeeds sets the Needs of each job to exact IDs, and reports unknown jobs and cycles.
func (r *reader) resolveNeeds(jobs []Job) {
	var ids []string
	byID := map[string]*Job{} // in lower case
	for i, job := range jobs {
		ids, byID[strings.ToLower(job.ID)] = append(ids, job.ID), &jobs[i]
	}
	for i := range jobs {
		job := &jobs[i]
		for _, need := range job.source.get("needs").items() {
			switch needed := byID[strings.ToLower(need.text())]; {
			case needed == nil:
				r.unknownNeed(need, ids)
			case !slices.Contains(job.Needs, needed.ID):
				job.Needs = append(job.Needs, needed.ID)
			}
		}
	}
	r.checkCycles(ids, byID)
}

func (r *reader) unknownNeed(need *node, ids []string) {
	if len(r.errs) > maxReported {
		return
	}
	if similar := pipeline.Suggest(need.text(), ids[:min(len(ids), maxSuggested)]); similar != "" {
		r.errorf(need.pos, "needs: unknown job %.60q: did you mean %q?", need.text(), similar)
	} else {
		r.errorf(need.pos, `needs: unknown job %.60q; use a key of "jobs" in this file`, need.text())
	}
}

func (r *reader) checkCycles(ids []string, byID map[string]*Job) {
	var (
		path  []string
		visit func(id string)
	)
	visited := map[string]bool{}
	visit = func(id string) {
		if visited[id] {
			return
		}
		visited[id], path = true, append(path, id)
		job := byID[strings.ToLower(id)]
		for _, need := range job.Needs {
			if start := slices.Index(path, need); start >= 0 && !r.full() {
				r.errorf(job.KeyPos["needs"], "needs: the jobs form a cycle (%.200s → %s); remove one of these needs",
					strings.Join(path[start:], " → "), need)
			}
			visit(need)
		}
		path = path[:len(path)-1]
	}
	for _, id := range ids {
		visit(id)
	}
}
