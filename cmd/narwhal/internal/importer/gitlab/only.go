package gitlab

import (
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/condition"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/source"
)

// policy returns the builds that each key of "only" or "except" matches.
func (s *scope) policy(n *source.Node, selects bool) []condition.Set {
	anyOf := func(list *source.Node, match func(*source.Node, bool) condition.Set) (all condition.Set) {
		for _, item := range list.Flat() {
			all = all.Or(match(item, selects))
		}
		return all
	}
	if n.IsNull() {
		return nil
	}
	if !n.Is(source.Map) {
		return []condition.Set{anyOf(n, s.ref)}
	}
	var all []condition.Set
	for _, entry := range n.Items {
		switch entry.Key {
		case "refs":
			all = append(all, anyOf(entry, s.ref))
		case "variables":
			all = append(all, anyOf(entry, s.expression))
		case "changes":
			all = append(all, s.changes(entry))
		default:
			s.Unknown(entry)
		}
	}
	return all
}

// ref returns the builds that an entry of only:refs matches.
func (s *scope) ref(n *source.Node, selects bool) condition.Set {
	name, project, _ := strings.Cut(s.String(n), "@")
	builds := condition.All()
	if project != "" {
		builds = s.matching(n, draft.Ref("NARWHAL_REPO"), project)
	}
	events, isKeyword := map[string][]condition.Event{
		"branches": {condition.Push, condition.Manual, condition.Schedule}, "tags": {condition.Tag},
		"merge_requests": {condition.PullRequest}, "external_pull_requests": {condition.PullRequest},
		"pushes": {condition.Push, condition.Tag}, "schedules": {condition.Schedule}, "web": {condition.Manual},
		"api": nil, "triggers": nil, "pipelines": nil, "external": nil, "chat": nil,
	}[name]
	switch {
	case !isKeyword:
		return builds.And(s.matching(n, draft.Ref("NARWHAL_BRANCH")+draft.Ref("NARWHAL_TAG"), name)).
			And(condition.On(condition.PullRequest).Not())
	case events == nil && selects:
		s.Problem(n.Pos, "narwhal has no event "+draft.Quote(name),
			useInputs)
	}
	return builds.And(condition.On(events...))
}

// matching returns the builds in which a value equals pattern, or matches it if it is a /regular expression/.
func (s *scope) matching(n *source.Node, value draft.Text, pattern string) condition.Set {
	return condition.Where(func(e condition.Event) (f condition.Formula) {
		var err error
		if expression, ok := condition.Unslash(pattern); ok {
			f, err = s.comparer().Search(e.Resolve(value), expression)
		} else {
			f, err = s.comparer().Equal(e.Resolve(value), draft.Lit(pattern))
		}
		if err != nil {
			s.Problem(n.Pos, err.Error(), rewriteCondition)
		}
		return f
	})
}
