package outcomes

// This file compares a new branch with the current deployment of a job that main does not run.

import (
	"maps"
	"slices"
)

// skipDeployed skips such jobs unless own selects them, or a change of main that the deployed commit lacks.
func (m *model) skipDeployed(b *build, jobs []*job, own dirSet, plan func() []*job) {
	byCommit := make(map[*commit][]*job)
	for _, j := range jobs {
		for _, d := range m.services[environment{b.ref.repo, j.def.Environment}] {
			if d.name == j.name && j.lacksRecord && j.kind == runsSteps && len(j.def.Generate) == 0 {
				byCommit[d.commit] = append(byCommit[d.commit], j)
			}
		}
	}

	mergeBase := m.mergeBase(b, b.commit)
	for _, deployed := range slices.SortedFunc(maps.Keys(byCommit), func(a, b *commit) int { return a.id - b.id }) {
		changes := own
		if !deployed.contains(mergeBase) {
			changes |= b.commit.diff(deployed) & mergeBase.diff(m.mergeBase(b, deployed))
		}

		b.branchChanges = &changes
		skipUnselected(jobs, plan(), byCommit[deployed])
	}
}

// skipUnselected makes the candidates among jobs do no more than in selected, unless another deployment needs them.
func skipUnselected(jobs, selected, candidates []*job) {
	var unselected, needed []*job
	for i, j := range jobs {
		switch isCandidate := slices.Contains(candidates, j); {
		case !j.canRun() || !j.exceeds(selected[i]):
		case isCandidate && selected[i].canRun():
			j.works = false
			j.changes, j.stepChanges = selected[i].changes, selected[i].stepChanges
		case isCandidate:
			unselected = append(unselected, j)
		case !selected[i].canRun() && (j.def.Environment != "" || j.def.Trigger):
			needed = append(needed, j.required()...)
		}
	}

	for _, j := range unselected {
		if !slices.Contains(needed, j) {
			j.excluded = true
			j.changes, j.stepChanges = 0, 0
		}
	}
}
