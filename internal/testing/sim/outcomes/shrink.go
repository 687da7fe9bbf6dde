package outcomes

import (
	"context"
	"reflect"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/runner"
)

// shrink returns a scenario that still has a difference, and from which no event, job or setting can be removed.
func shrink(ctx context.Context, s *scenario) *scenario {
	for progress := true; progress; {
		progress = false
		keep := func(candidate *scenario) bool {
			if valid(ctx, candidate) != nil || check(ctx, candidate) == nil {
				return false
			}
			s, progress = candidate, true
			return true
		}
		for i := len(s.Events) - 1; i >= 0; i = min(i, len(s.Events)) - 1 {
			keep(withoutEvent(ctx, s, i))
		}
		trySimplifications(s, keep)
	}
	return s
}

// shrinkTrust is like shrink, for the trust model. The result breaks the rule with the same mark.
func shrinkTrust(ctx context.Context, node *apiNode, s *trustScenario) *trustScenario {
	original, _ := checkTrust(ctx, node, s)
	for progress := true; progress; {
		progress = false
		keep := func(candidate *trustScenario) bool {
			w, err := checkTrust(ctx, node, candidate)
			if err == nil || w.violation.mark != original.violation.mark {
				return false
			}
			s, progress = candidate, true
			return true
		}
		for i := len(s.Events) - 1; i >= 0; i-- {
			candidate := *s
			candidate.Events = slices.Delete(slices.Clone(s.Events), i, i+1)
			keep(&candidate)
		}
		trySimplifications(s, keep)
	}
	return s
}

// shrinkWorkflows is like shrink, for the workflow model.
func shrinkWorkflows(ctx context.Context, s *workflowScenario) *workflowScenario {
	for progress := true; progress; {
		progress = false
		trySimplifications(s, func(candidate *workflowScenario) bool {
			if checkWorkflows(ctx, candidate, nil) == nil {
				return false
			}
			s, progress = candidate, true
			return true
		})
	}
	return s
}

type anyScenario interface {
	scenario | trustScenario | workflowScenario | propertyScenario
}

// trySimplifications offers each simplification of s to keep. It continues from those for which keep returns true.
func trySimplifications[S anyScenario](s *S, keep func(*S) bool) {
	for n := 0; ; n++ {
		candidate, remaining := cloneScenario(s), n
		if !simplify(reflect.ValueOf(candidate).Elem(), &remaining) {
			return
		}
		if keep(candidate) {
			s = candidate
			n--
		}
	}
}

// withoutEvent removes an event and the builds that it has created, and renumbers the later builds.
func withoutEvent(ctx context.Context, s *scenario, i int) *scenario {
	c, before := newComparison(ctx, s), 0
	for _, e := range s.Events[:i+1] {
		before = len(c.model.builds)
		_ = c.step(e) // only the number of builds matters
	}
	after, next := len(c.model.builds), s.clone()
	next.Events = slices.DeleteFunc(slices.Delete(next.Events, i, i+1), func(e event) bool { return e.Build > before && e.Build <= after })
	for k := range next.Events {
		if next.Events[k].Build > after {
			next.Events[k].Build -= after - before
		}
	}
	return next
}

// simplify makes the nth of the possible simplifications of v: it removes an element or clears a field. It reports
// whether there are that many.
func simplify(v reflect.Value, n *int) bool {
	due := func() bool { *n--; return *n < 0 }
	switch v.Kind() {
	case reflect.Struct:
		for field, value := range v.Fields() {
			if (field.IsExported() || field.Anonymous) && field.Name != "Name" && field.Name != "Do" && simplify(value, n) {
				return true
			}
		}
		return false
	case reflect.Slice:
		for i := range v.Len() {
			if due() {
				if v.Set(reflect.AppendSlice(v.Slice(0, i), v.Slice(i+1, v.Len()))); v.Len() == 0 {
					v.SetZero()
				}
				return true
			}
			if simplify(v.Index(i), n) {
				return true
			}
		}
		return false
	}
	if !v.IsZero() && due() {
		v.SetZero()
		return true
	}
	return v.Kind() == reflect.Pointer && !v.IsNil() && simplify(v.Elem(), n)
}

// valid returns an error if a scenario has a pipeline that the parser rejects.
func valid(ctx context.Context, s *scenario) error {
	co := &checkout{git: newRemote(), files: cachedFiles(s)}
	for r, head := range co.git.heads {
		source, err := pipeline.Find(runner.CommitTree(ctx, co, fsm.Commit{Repo: r.repo, SHA: head.sha}), "")
		if err == nil {
			_, err = source.Read(pipeline.Options{}, nil)
		}
		if err != nil {
			return err
		}
	}
	for _, p := range slices.Concat(s.Pipelines, s.Downstream) {
		for _, j := range p.Jobs {
			if err := validGenerator(&j); err != nil {
				return err
			}
		}
	}
	return nil
}

func validGenerator(j *jobDef) error {
	if j.Generate == nil {
		return nil
	}
	if slices.ContainsFunc(j.Generate, func(g jobDef) bool { return g.Environment != "" && g.Environment != j.Environment }) {
		return pipeline.RepoError("a generated job has another environment than its generator")
	}
	source := pipeline.Source{Files: []pipeline.Document{{Path: "jobs.yml", Data: []byte(jobsText(j.Generate, variant{}))}}}
	_, err := source.Read(pipeline.Options{}, nil)
	return err
}

// encode returns the file of a scenario, with one line for each job and event.
func (s *scenario) encode() []byte { return encodeScenario(s) }

func encodeScenario(s any) []byte {
	var root yaml.Node
	if err := root.Encode(s); err != nil {
		panic(err)
	}
	useFlowStyle(&root)
	data, err := yaml.Marshal(&root)
	if err != nil {
		panic(err)
	}
	return data
}

func useFlowStyle(n *yaml.Node) {
	for i, child := range n.Content {
		if n.Kind == yaml.MappingNode && i%2 == 0 && slices.Contains([]string{"jobs", "events", "then"}, child.Value) {
			for _, item := range n.Content[i+1].Content {
				item.Style = yaml.FlowStyle
			}
		}
		useFlowStyle(child)
	}
}

func (s *scenario) clone() *scenario { return cloneScenario(s) }

func cloneScenario[S anyScenario](s *S) *S {
	next := new(S)
	if err := yaml.Unmarshal(encodeScenario(s), next); err != nil {
		panic(err)
	}
	return next
}
