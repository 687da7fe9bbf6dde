package woodpecker

// This file orders the steps of a workflow.

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/condition"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
)

// orderSteps converts depends_on and group. narwhal requires a step to come after those that it needs.
func (w *workflow) orderSteps() {
	if !slices.ContainsFunc(w.steps, func(s *step) bool { return s.inGraph }) {
		w.groupSteps()
		return
	}
	var ordered []*step
	visited := map[*step]bool{}
	var visit func(s *step)
	visit = func(s *step) {
		visited[s], s.Needs = true, []string{}
		for _, d := range s.dependsOn {
			other := w.stepNamed(d.name)
			if other != nil && !visited[other] {
				visit(other)
			}
			switch {
			case other == nil && (d.optional || d.name == "clone" || slices.Contains(w.services, d.name)):
			case !slices.Contains(ordered, other):
				w.Problem(d.at, "the dependency "+draft.Quote(d.name)+" does not exist or forms a cycle",
					"correct depends_on")
			case !slices.Contains(s.Needs, other.Name):
				s.Needs, s.level = append(s.Needs, other.Name), max(s.level, other.level+1)
			}
		}
		ordered = append(ordered, s)
	}
	for _, s := range w.steps {
		if !visited[s] {
			visit(s)
		}
	}
	w.steps = ordered
	if !w.modernDrone {
		w.orderByLevel()
	}
}

func (w *workflow) stepNamed(name string) *step {
	if i := slices.IndexFunc(w.steps, func(s *step) bool { return s.name == name }); i >= 0 {
		return w.steps[i]
	}
	return nil
}

// orderByLevel makes each step need all steps of the previous level. Woodpecker runs one level after the other, so a
// failure also stops the later steps that do not depend on it.
func (w *workflow) orderByLevel() {
	slices.SortStableFunc(w.steps, func(a, b *step) int { return cmp.Compare(a.level, b.level) })
	for _, s := range w.steps {
		s.Needs = []string{}
		for _, other := range w.steps {
			if other.level == s.level-1 {
				s.Needs = append(s.Needs, other.Name)
			}
		}
	}
}

// checkStepDependencies reports the steps of Woodpecker that depend on a step which some of their builds lack.
func (w *workflow) checkStepDependencies() {
	for _, s := range w.steps {
		builds := w.graph.Builds().And(s.outcomes.builds())
		moved := builds // the builds in which the step is on an earlier level
		lowest := 0     // its level in those builds
		for _, d := range s.dependsOn {
			other := w.stepNamed(d.name)
			if other == nil {
				continue
			}
			if builds.Within(other.outcomes.builds()) {
				lowest = max(lowest, other.level+1)
			}
			if other.level == s.level-1 {
				moved = moved.And(other.outcomes.builds().Not())
			}
			if !d.optional && !builds.Within(other.outcomes.builds()) {
				w.Problem(d.at, "Woodpecker rejects a build that has this step but not "+draft.Quote(d.name)+
					", and the conditions of the two steps allow that",
					`give this step the conditions of that step too, or add "optional: true", and import again`)
				moved = condition.Set{}
			}
		}
		for _, other := range w.steps {
			listed := slices.ContainsFunc(s.dependsOn, func(d dependency) bool { return d.name == other.name })
			overtaken := lowest <= other.level && other.level < s.level
			if overtaken && !listed && !moved.And(other.outcomes.builds()).IsEmpty() {
				w.Problem(s.at, "without its optional dependencies, the step may not wait for "+
					draft.Quote(other.name)+" in Woodpecker", "add that step to depends_on, and import again")
			}
		}
	}
}

// groupSteps lets consecutive steps of the same group run in parallel.
func (w *workflow) groupSteps() {
	previous, current := []string{}, []string{}
	for i, s := range w.steps {
		if i > 0 && s.group != "" && s.group == w.steps[i-1].group {
			s.Needs = previous
		} else {
			previous, current = current, []string{}
		}
		current = append(current, s.Name)
	}
}

// separateSteps writes the steps in their order. Parallel steps that would share a container run one after the other.
func (w *workflow) separateSteps() {
	var all []*draft.Step
	waits := map[string]map[string]bool{} // the direct and indirect dependencies, by the name of the step
	for i, s := range w.steps {
		own, after := slices.Clone(s.Needs), map[string]bool{}
		waitFor := func(name string) {
			after[name] = true
			for indirect := range waits[name] {
				after[indirect] = true
			}
		}
		for _, other := range w.steps[:i] {
			if s.Needs == nil || slices.Contains(own, other.Name) {
				waitFor(other.Name)
			}
		}
		for _, other := range slices.Backward(w.steps[:i]) {
			if !after[other.Name] && s.sharesContainer(other) {
				s.Needs = append(slices.Clip(s.Needs), other.Name)
				waitFor(other.Name)
			}
		}
		waits[s.Name] = after
		if len(s.Needs) > len(own) {
			all = append(all, w.keepCondition(s, own)...)
		}
		all = append(all, s.Step)
	}
	w.job.Steps = all
}

// sharesContainer reports whether two steps may run in the same container of a build.
func (s *step) sharesContainer(other *step) bool {
	repository, _ := draft.SplitImage(s.Image)
	otherRepository, _ := draft.SplitImage(other.Image)
	sameImage := s.Image == other.Image || repository == otherRepository && (s.Image+other.Image).Refs() != nil
	return len(s.Commands) > 0 && len(other.Commands) > 0 && sameImage &&
		!s.outcomes.builds().And(other.outcomes.builds()).IsEmpty()
}

// keepCondition makes a step ignore the results of the parallel steps that it now waits for. own are its original
// needs. If their result matters, it returns a further step that passes this result on in a variable.
func (w *workflow) keepCondition(s *step, own []string) []*draft.Step {
	w.Note(s.at, "parallel steps with the same image run one after the other, because they share a container; "+
		"if one must run during another, make it a service")
	o, test := s.outcomes, draft.Text("=")
	builds := o.builds()
	switch {
	case len(own) == 0: // nothing can have failed before it
		s.When, s.If = w.conditions(s.at, outcomes{o.success, o.success})
		return nil
	case builds.Within(o.success) && builds.Within(o.failure):
		return nil
	case o.success.IsEmpty():
		test = "!="
	case !o.failure.IsEmpty():
		w.Problem(s.at, "the step shares a container with a parallel step, and its status depends on the build",
			"add the other step to depends_on, and import again")
	}
	variable := draft.Lit("PASSED_BEFORE_STEP_" + strconv.Itoa(slices.Index(w.steps, s)+1))
	marker := w.job.AddStep("before " + s.Name)
	marker.Image, marker.Needs = s.Image, own
	marker.When, marker.If = w.conditions(s.at, outcomes{success: builds})
	marker.Commands = []draft.Text{"echo " + variable + `=true >>"$NARWHAL_ENV"`}
	s.Needs = append(s.Needs, marker.Name)
	s.When, s.If = w.conditions(s.at, outcomes{builds, builds})
	s.Commands = slices.Insert(s.Commands, 0,
		`[ "$`+variable+`" `+test+` true ] || { echo "skipped because of the result of earlier steps"; exit 0; }`)
	return []*draft.Step{marker}
}
