package github

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/rhysd/actionlint"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
)

// result is the outcome of an evaluation for one combination of the matrix.
type result struct {
	choices
	err error
}

// perRow evaluates something for each combination of the matrix.
func (j *job) perRow(f func(*evaluator) choices) []result {
	rows := j.rows
	if j.groups != nil { // the job will be converted again
		rows = rows[:1]
	}
	var all []result
	for _, row := range rows {
		e := evaluator{job: j, matrix: row}
		all = append(all, result{f(&e), e.err})
	}
	return all
}

// uniform returns the first result. If the results differ, it requests a separate job for each.
func (j *job) uniform(all []result) result {
	if slices.ContainsFunc(all, func(r result) bool { return !reflect.DeepEqual(r, all[0]) }) {
		var keys []string
		for _, r := range all {
			keys = append(keys, fmt.Sprint(r))
		}
		j.splitBy(keys)
	}
	return all[0]
}

// varying is like uniform, but uses a key of the matrix if the results are literal texts that pass accept.
func (j *job) varying(name string, all []result, accept func(string) bool) result {
	var texts []string
	for _, r := range all {
		text, ok := r.literal()
		if !ok || r.err != nil || !accept(text) || !fitsMatrix(text) {
			return j.uniform(all)
		}
		texts = append(texts, text)
	}
	if column, ok := j.column(name, texts); ok {
		return result{choices: only(j.scope, stringOf(column))}
	}
	return j.uniform(all)
}

// expression evaluates the expression of a segment.
func (j *job) expression(s segment, accept func(string) bool) result {
	name, ok := strings.CutPrefix(strings.ToLower(s.source), "matrix.")
	if !ok || draft.Slug(name, "") != name {
		name = "value"
	}
	r := j.varying(name, j.perRow(func(e *evaluator) choices { return e.eval(j.scope, s.expr) }), accept)
	if r.err != nil {
		r.err = fmt.Errorf("cannot convert %s: %w", draft.Quote(s.source), r.err)
	}
	return r
}

// expand evaluates a string. s may be nil.
func (j *job) expand(s *actionlint.String) result {
	segments, err := parseTemplate(stringValue(s))
	e := evaluator{job: j, err: err}
	out := only(j.scope, stringOf(""))
	for _, seg := range segments {
		out = e.concat(out, func(t term) choices { return only(t, stringOf(seg.text)) })
		if seg.expr == nil {
			continue
		}
		r := j.expression(seg, func(text string) bool { return !j.inList || !strings.ContainsAny(text, ", =") })
		if r.err != nil {
			return result{out, r.err}
		}
		if text, ok := r.single(); ok {
			r.choices = only(j.scope, stringOf(text))
		}
		out = e.concat(out, func(t term) choices { return within(t, r.choices) })
	}
	return result{out, e.err}
}

// values evaluates a string, and reports a problem if it cannot.
func (j *job) values(s *actionlint.String) choices { return j.checked(s, j.expand(s)) }

func (j *job) checked(s *actionlint.String, r result) choices {
	if r.err != nil {
		j.problem(s.Pos, r.err.Error(), "convert the expression by hand")
	}
	return r.choices
}

// plannedText returns the text of a result if narwhal can compute it before the job starts.
func (r result) plannedText() (draft.Text, bool) {
	text, ok := r.single()
	return text, ok && r.err == nil && planned(text)
}

// text evaluates a string for a key other than a command.
func (j *job) text(s *actionlint.String) draft.Text {
	r := j.expand(s)
	text, ok := r.single()
	text = j.precompute(text)
	if j.checked(s, r); !ok || r.err != nil || !planned(text) {
		if r.err == nil {
			j.problem(s.Pos, draft.Quote(s.Value)+" depends on the event, a secret or an earlier step, "+
				"which narwhal does not allow for this key", "write the value itself")
		}
		return ""
	}
	return text
}

// precompute moves the references that only a shell can read, but that are the same in all jobs, to an earlier job.
func (j *job) precompute(t draft.Text) draft.Text {
	return t.Map(draft.Lit, func(name string) draft.Text {
		switch expansion, ok := strings.CutPrefix(name, shellPrefix); {
		case j.inImageName && strings.HasPrefix(name, secretPrefix):
			name = strings.TrimPrefix(name, secretPrefix)
			j.note(j.in.Pos, "the name of an image cannot contain a secret; store "+name+" as a variable too, with "+
				`"narwhal config set var.`+name+` VALUE"`)
			return j.flow.computed.Setting(name)
		case ok && strings.HasPrefix(expansion, repoVariable):
			return j.flow.computed.Add("repo", draft.Lit(`printf %s "${`+expansion+`}"`))
		case ok && strings.HasSuffix(expansion, "-") && !strings.HasSuffix(expansion, ":-"):
			return j.flow.computed.Setting(strings.TrimSuffix(expansion, "-"))
		}
		return ref(name)
	})
}

// precomputeTests moves the tests that "when" cannot express to an earlier job, if they are the same in all jobs.
func (j *job) precomputeTests(c condition) (out condition) {
	for _, t := range c {
		t.tests = slices.Clone(t.tests)
		for i, old := range t.tests {
			old.subject, old.operand = j.precompute(old.subject), j.precompute(old.operand)
			subject, shared := j.flow.computed.Word(old.subject)
			operand, known := old.operand.Literal()
			if _, ok := old.globs(); !ok && shared && known {
				matches := shellMatch(subject, old.pattern("*", draft.Lit(draft.ShellQuote(operand))))
				result := j.flow.computed.Add("matches", "if "+matches+"; then echo true; else echo false; fi")
				old = test{subject: result, operand: "true", negated: old.negated}
			}
			t.tests[i] = old
		}
		out = append(out, t)
	}
	return out
}

// rowValues evaluates a string for each combination of the matrix.
func (j *job) rowValues(s *actionlint.String) []result {
	segments, err := parseTemplate(stringValue(s))
	return j.perRow(func(e *evaluator) choices {
		e.err = err
		return e.template(j.scope, segments)
	})
}

// literal evaluates a string whose value the conversion depends on.
func (j *job) literal(s *actionlint.String) string {
	r := j.uniform(j.rowValues(s))
	text, ok := r.literal()
	if j.checked(s, r); !ok {
		j.problem(s.Pos, draft.Quote(s.Value)+" is not known before the build", "write the value itself")
		return ""
	}
	return text
}

func (j *job) boolean(b *actionlint.Bool, fallback bool) bool {
	switch {
	case b == nil:
		return fallback
	case b.Expression != nil:
		return j.literal(b.Expression) == "true"
	}
	return b.Value
}

// condition evaluates the "if" of a job or a step. checksStatus is true if it calls a function such as always().
func (j *job) condition(s *actionlint.String, ofJob bool) (c condition, checksStatus bool) {
	text := strings.TrimSpace(stringValue(s))
	scope := j.scope.after(succeeded)
	switch {
	case text == "":
		return condition{scope}, false
	case !strings.Contains(text, "${{"):
		text = "${{" + text + "}}"
	}
	expr, ok := soleExpression(text)
	if !ok {
		j.problem(s.Pos, "the condition is not one valid expression", "put all of it inside one ${{ }}")
		return condition{scope}, false
	}
	if checksStatus = hasStatusFunction(expr.expr); checksStatus {
		scope = j.scope
	}
	var err error
	fix := `write a "when", or test it in a command`
	if checksStatus && ofJob {
		c, err = j.statusCondition(expr)
		fix = `write "needs" and "when"; to test one job, ` + draft.TestAnOutput
	} else {
		r := j.uniform(j.perRow(func(e *evaluator) choices { return e.matching(scope, expr.expr) }))
		c, err = r.condition(), r.err
	}
	if err != nil {
		j.problem(s.Pos, "cannot convert the condition: "+err.Error(), fix)
		return condition{j.scope.after(succeeded)}, checksStatus
	}
	return c, checksStatus
}

// matching returns the choices for which an expression is true.
func (e *evaluator) matching(t term, n actionlint.ExprNode) choices {
	return slices.DeleteFunc(e.then(e.eval(t, n), truth), func(c choice) bool { return !c.truthy() })
}

// condition returns the builds that match one of the choices.
func (all choices) condition() (c condition) {
	for _, choice := range all {
		c = c.or(choice.term)
	}
	return c
}

func stringValue(s *actionlint.String) string {
	if s == nil {
		return ""
	}
	return s.Value
}
