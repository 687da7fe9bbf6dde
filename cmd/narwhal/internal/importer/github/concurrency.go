package github

import (
	"slices"
	"strings"

	"github.com/rhysd/actionlint"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
)

// concurrency converts the groups of the workflow and the job, and max-parallel.
func (j *job) concurrency() {
	var groups []draft.Concurrency
	scope := j.scope
	if c := j.flow.in.Concurrency; c != nil {
		j.scope.events = j.flow.events()
		switch group := j.group(c); {
		case group.Group == "":
		case j.flow.alone:
			j.flow.out.Concurrency = group
		case group.CancelInProgress == "" && (len(j.flow.in.Jobs) > 1 || j.in.Strategy != nil):
			j.problem(c.Pos, "a group for whole builds would also apply to the other workflows",
				"import this workflow alone, into its own file in .narwhal/")
		case group.CancelInProgress == "":
			groups = append(groups, group)
		case j.in.Concurrency == nil && (j.in.Strategy == nil || j.in.Strategy.MaxParallel == nil):
			j.ownGroup, groups = true, append(groups, group)
		default:
			j.note(c.Pos, "the workflow's concurrency is left out, because the job has its own; older builds finish it")
		}
		j.scope = scope
	}
	if c := j.in.Concurrency; c != nil {
		groups = append(groups, j.group(c))
	}
	if s := j.in.Strategy; s != nil && s.MaxParallel != nil {
		name := ref(repoVariable) + "/" + ref("NARWHAL_BUILD") + draft.Lit("/"+j.flow.id()+"/"+j.in.ID.Value)
		groups = append(groups, draft.Concurrency{Group: name, Limit: s.MaxParallel.Value})
		if s.MaxParallel.Expression != nil {
			j.problem(s.MaxParallel.Pos, `"max-parallel" is an expression`, `set the "limit" of "concurrency"`)
		}
	}
	if len(groups) > 1 {
		j.problem(j.in.Pos, "the job needs several concurrency groups, and narwhal allows one",
			`choose one in "concurrency"`)
	}
	if len(groups) > 0 {
		j.out.Concurrency = groups[0]
	}
}

func (j *job) group(c *actionlint.Concurrency) draft.Concurrency {
	var out draft.Concurrency
	cancels := c.CancelInProgress != nil && (c.CancelInProgress.Value || c.CancelInProgress.Expression != nil)
	r := j.expand(c.Group)
	name, ok := r.plannedText()
	if !ok && r.err == nil && !slices.ContainsFunc(r.choices, func(c choice) bool { return !namesRef(c.text) }) {
		name, ok = draft.Text(pieces(name)[0])+ref(refVariable), true
		for _, key := range r.choices[0].text.Refs() {
			if strings.HasPrefix(key, "matrix.") || strings.HasPrefix(key, "inputs.") {
				name += "-" + ref(key)
			}
		}
	}
	switch {
	case !ok && cancels:
		j.note(c.Pos, `"concurrency" is left out: its group depends on the event; older builds are not canceled`)
		return out
	case !ok:
		name = j.text(c.Group)
	}
	out.Group = ref(repoVariable) + "/" + name
	if cancels && c.CancelInProgress.Value {
		out.CancelInProgress = "true"
	} else if cancels {
		j.note(c.Pos, `"cancel-in-progress" is left out, because it is an expression; newer builds wait instead`)
	}
	return out
}

// namesRef reports whether t identifies the branch, tag or pull request of a build.
func namesRef(t draft.Text) bool {
	return planned(t) && slices.ContainsFunc(t.Refs(), func(name string) bool {
		return slices.Contains([]string{refVariable, "NARWHAL_BRANCH", "NARWHAL_SOURCE_BRANCH", "NARWHAL_PULL_REQUEST"},
			name)
	})
}
