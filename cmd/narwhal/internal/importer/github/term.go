package github

import (
	"slices"
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
)

// events is a set of narwhal's events.
type events uint8

const (
	onPush events = 1 << iota
	onTag
	onPullRequest
	onManual
	onSchedule
	anyEvent = onPush | onTag | onPullRequest | onManual | onSchedule
)

func (e events) names() []string {
	return bitNames(uint8(e), "push", "tag", "pull_request", "manual", "schedule")
}

// statuses is a set of results of the earlier steps or jobs.
type statuses uint8

const (
	succeeded statuses = 1 << iota
	failed
	canceled
	anyStatus = succeeded | failed | canceled
)

func bitNames(bits uint8, names ...string) []string {
	var set []string
	for i, name := range names {
		if bits&(1<<i) != 0 {
			set = append(set, name)
		}
	}
	return set
}

// test compares a text that is unknown during the import with an operand.
type test struct {
	subject, operand draft.Text
	anyStart, anyEnd bool // other text may precede or follow the operand
	negated          bool
}

func (t test) not() test {
	t.negated = !t.negated
	return t
}

func (t test) isEquality() bool { return !t.anyStart && !t.anyEnd }

// term describes a set of builds. All its parts must match.
type term struct {
	events   events
	statuses statuses
	tests    []test
}

func (t term) empty() bool { return t.events == 0 || t.statuses == 0 }

func (t term) on(e events) term {
	t.events &= e
	return t
}

func (t term) after(s statuses) term {
	t.statuses &= s
	return t
}

// and returns t with a further test. The result is empty if the tests contradict each other.
func (t term) and(next test) term {
	for _, old := range t.tests {
		_, oldKnown := old.operand.Literal()
		_, nextKnown := next.operand.Literal()
		decided := old.subject == next.subject && old.isEquality() && next.isEquality() && !old.negated &&
			oldKnown && nextKnown
		switch {
		case old == next, decided && next.negated && old.operand != next.operand:
			return t
		case old == next.not(), decided:
			return term{}
		}
	}
	t.tests = append(slices.Clip(t.tests), next)
	return t
}

// condition is a set of builds: those that match any of the terms.
type condition []term

// or adds a term, and merges it with one that differs only in its events or only in its statuses.
func (c condition) or(t term) condition {
	for i, old := range c {
		if slices.Equal(old.tests, t.tests) && (old.events == t.events || old.statuses == t.statuses) {
			merged := term{old.events | t.events, old.statuses | t.statuses, t.tests}
			return slices.Delete(slices.Clone(c), i, i+1).or(merged)
		}
	}
	return append(slices.Clip(c), t)
}

// and returns the builds that match both conditions. It keeps the statuses of c.
func (c condition) and(other condition) (both condition) {
	for _, t := range c {
		for _, o := range other {
			o.statuses = anyStatus
			for _, found := range within(t, choices{{term: o}}) {
				both = both.or(found.term)
			}
		}
	}
	return both
}

// without returns the builds of c that are not in other, or nil if there are none. It keeps the statuses of c.
func (c condition) without(other condition) condition {
	for _, o := range other {
		var rest condition
		keep := func(t term) {
			if !t.empty() {
				rest = append(rest, t)
			}
		}
		for _, t := range c {
			keep(t.on(^o.events))
			t = t.on(o.events)
			for _, test := range o.tests {
				keep(t.and(test.not()))
				t = t.and(test)
			}
		}
		c = rest
	}
	return choose(len(c) == 0, nil, c)
}

// bounds returns the smallest term without tests that contains c.
func (c condition) bounds() term {
	var all term
	for _, t := range c {
		all.events, all.statuses = all.events|t.events, all.statuses|t.statuses
	}
	return all
}

// needsShell reports whether c tests a value that only a running step knows.
func (c condition) needsShell() bool {
	return slices.ContainsFunc(c, func(t term) bool {
		return slices.ContainsFunc(t.tests, func(t test) bool {
			_, ok := t.globs()
			return !ok || !planned(t.subject+t.operand)
		})
	})
}

// globs returns the globs of "when.env" for t. ok is false if the operand has characters that globs cannot match.
func (t test) globs() (globs []draft.Text, ok bool) {
	text, known := t.operand.Literal()
	if known && (strings.ContainsAny(text, "*?[]{}\n") || strings.HasPrefix(text, "!")) {
		return nil, false
	}
	globs, negated := []draft.Text{t.pattern("**", t.operand)}, t.negated
	if t.operand == "" {
		globs, negated = []draft.Text{"?**", "/**"}, !negated // ? does not match a slash
	}
	if negated {
		for i := range globs {
			globs[i] = "!" + globs[i]
		}
	}
	return globs, true
}

func (t test) pattern(wildcard, operand draft.Text) draft.Text {
	if t.anyStart {
		operand = wildcard + operand
	}
	if t.anyEnd {
		operand += wildcard
	}
	return operand
}

// when returns the entry of "when" for a term, added to the filters in base. It omits the events if they include
// those in given.
func (j *job) when(t term, given events, base draft.Condition) draft.Condition {
	if given&^t.events != 0 {
		base.Events = t.events.names()
	}
	if t.statuses != succeeded {
		base.Status = bitNames(uint8(t.statuses), "success", "failure", "canceled")
	}
	for _, test := range t.tests {
		globs, _ := test.globs()
		branch, isBranch := strings.CutPrefix(string(globs[0]), "refs/heads/")
		tag, isTag := strings.CutPrefix(string(globs[0]), "refs/tags/")
		switch isRef := test.subject == ref(refVariable); {
		case isRef && isBranch && base.Branches == nil && t.events&onPullRequest == 0:
			base.Branches = []draft.Text{draft.Text(branch)}
		case isRef && isTag && base.Tags == nil:
			base.Tags = []draft.Text{draft.Text(tag)}
		default:
			base.Env = append(slices.Clip(base.Env),
				draft.Match{Name: j.subjectName(test.subject, base.Env), Globs: globs})
		}
	}
	return base
}

// subjectName returns a variable that has the value of subject, and that is not among the used ones.
func (j *job) subjectName(subject draft.Text, used []draft.Match) string {
	isUsed := func(name string) bool {
		return slices.ContainsFunc(used, func(m draft.Match) bool { return m.Name == name })
	}
	if name, ok := subject.Name(); ok && draft.IsVariableName(name) && !isUsed(name) {
		return name
	}
	name := "IF_" + draft.SecretName(strings.Join(subject.Refs(), "_"))
	for {
		if old, ok := j.out.Env.Get(name); !isUsed(name) && (!ok || old.Value == subject) {
			j.out.Env.Set(name, subject)
			return name
		}
		name += "_"
	}
}

// shellCondition returns a shell command that succeeds if the events and tests of a term of c match.
func (s *step) shellCondition(c condition) draft.Text {
	var alternatives []draft.Text
	for _, t := range c {
		var parts []draft.Text
		if s.scope.events&^t.events != 0 {
			parts = append(parts, shellMatch(`"$NARWHAL_EVENT"`, draft.Text(strings.Join(t.events.names(), "|"))))
		}
		for _, test := range t.tests {
			parts = append(parts, s.shellTest(test))
		}
		switch {
		case len(parts) == 0:
			return "true"
		case len(parts) > 1 && len(c) > 1:
			alternatives = append(alternatives, "{ "+join(parts, " && ")+"; }")
		default:
			alternatives = append(alternatives, join(parts, " && "))
		}
	}
	return join(alternatives, " || ")
}

func (s *step) shellTest(t test) draft.Text {
	subject, operand := s.word(t.subject), s.word(t.operand)
	switch {
	case t.isEquality() && t.negated:
		return "[ " + subject + " != " + operand + " ]"
	case t.isEquality():
		return "[ " + subject + " = " + operand + " ]"
	case t.negated:
		return "! " + shellMatch(subject, t.pattern("*", operand))
	}
	return shellMatch(subject, t.pattern("*", operand))
}

func shellMatch(subject, pattern draft.Text) draft.Text {
	return "case " + subject + " in (" + pattern + ") true ;; *) false ;; esac"
}
