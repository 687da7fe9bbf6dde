package draft

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/codepr/narwhal/pipeline"
)

// Result is a narwhal.yml and its problems and notes, ordered by position. The conversion is complete if there are
// no problems.
type Result struct {
	Report
	YAML     []byte
	Runnable []string // see Pipeline
}

// Render writes and lints a pipeline. sources are the names of the input files; there must be at least one.
//
// A job or top-level key that lint rejects becomes a comment and a problem. If that does not help, for
// example because there are too many jobs, only the problems are written. Render changes p.
func Render(p *Pipeline, sources []string) (Result, error) {
	r := renderer{p: p, sources: sources, rejected: map[section]bool{}}
	if len(p.Jobs) == 0 && len(p.Problems) == 0 {
		p.Problem(r.start(), "the input has no jobs", "add a job that builds and tests the project")
	}
	const maxRounds = 12 // lint reports 50 errors at a time
	for round := 0; ; round++ {
		data := r.write()
		_, err := pipeline.Read("narwhal.yml", data, pipeline.Options{})
		if err == nil {
			return Result{r.report(), data, p.Runnable}, nil
		}
		var found pipeline.Errors
		if !errors.As(err, &found) {
			return Result{}, err
		}
		if round < maxRounds && r.reject(found) {
			continue
		}
		invalid := Problem{r.start(),
			"the converted pipeline is not valid, so its jobs are left out: " + found[0].Message,
			"split or simplify the input"}
		if len(p.Jobs) == 0 {
			return Result{}, invalid
		}
		*p = Pipeline{Report: Report{Problems: append([]Problem{invalid}, r.report().Problems...)}, Runnable: p.Runnable}
	}
}

// section is a part of the output: a job, or a top-level key.
type section struct {
	job *Job
	key string
}

type renderer struct {
	p        *Pipeline
	sources  []string
	rejected map[section]bool
	lines    []string
	owners   []section // the section of each line
}

func (r *renderer) start() Pos { return Pos{r.sources[0], 1} }

func (r *renderer) add(owner section, lines ...string) {
	r.lines = append(r.lines, lines...)
	r.owners = append(r.owners, slices.Repeat([]section{owner}, len(lines))...)
}

func (r *renderer) write() []byte {
	r.lines, r.owners = nil, nil
	r.add(section{}, "# Converted by narwhal import from "+oneLine(strings.Join(r.sources, ", "))+".")
	r.add(section{}, commented(noteLines(r.p.Notes))...)
	var e encoder
	header := e.header(r.p)
	e.report(&r.p.Report, r.start())
	r.add(section{}, "")
	for _, entry := range header.children {
		owner, lines := section{key: entry.key}, mapOf(entry).lines()
		if r.rejected[owner] {
			lines = commented(lines)
		}
		r.add(owner, lines...)
	}
	if len(header.children) > 0 {
		r.add(section{}, "")
	}
	r.add(section{}, "jobs:")
	if len(r.p.Problems) > 0 {
		r.add(section{}, indent(append(mapOf(e.job(guardJob(r.p.Problems))).lines(), ""))...)
	}
	for _, j := range r.p.Jobs {
		r.add(section{job: j}, indent(append(r.job(j), ""))...)
	}
	return []byte(strings.Join(r.lines, "\n"))
}

func (r *renderer) job(j *Job) []string {
	var e encoder
	converted := e.job(j)
	e.report(&j.Report, j.Pos)
	if len(j.Problems) == 0 && j.Trigger == nil && !slices.ContainsFunc(j.Steps, (*Step).runs) {
		j.Problem(j.Pos, "the job has no steps", "add a command or remove the job")
	}
	lines := commented(noteLines(j.Notes))
	out := *j
	if r.rejected[section{job: j}] || j.Trigger != nil && len(j.Problems) > 0 {
		lines = append(lines, commented(mapOf(converted).lines())...)
		out = Job{Name: j.Name, Clone: Clone{Skip: true}}
	}
	if len(j.Problems) > 0 {
		out.guard(j.Problems)
	}
	if len(r.p.Problems) > 0 {
		out.needGuardJob()
	}
	return append(lines, mapOf(e.job(&out)).lines()...)
}

func (e *encoder) report(to *Report, at Pos) {
	for _, t := range e.unrepresentable {
		to.Problem(at, Quote(t.String())+" cannot be written with narwhal's ${…} syntax",
			"compute the value in a command")
	}
}

// reject turns lint errors into problems. It returns false if it rejected no further section.
func (r *renderer) reject(found pipeline.Errors) bool {
	fresh := map[section]bool{}
	for _, e := range found {
		owner := r.owners[min(max(e.Line, 1), len(r.owners))-1]
		if owner == (section{}) || r.rejected[owner] {
			continue
		}
		fresh[owner] = true
		const fix = "correct the commented lines in the output"
		if owner.job != nil {
			owner.job.Problem(owner.job.Pos, "the converted job is not valid: "+e.Message, fix)
		} else {
			r.p.Problem(r.start(), fmt.Sprintf("the converted %q is not valid: %s", owner.key, e.Message), fix)
		}
	}
	for owner := range fresh {
		r.rejected[owner] = true
	}
	return len(fresh) > 0
}

func (r *renderer) report() Report {
	var all Report
	all.Add(r.p.Report)
	for _, j := range r.p.Jobs {
		all.Add(j.Report)
	}
	compare := func(a, b Pos) int { return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Line, b.Line)) }
	slices.SortStableFunc(all.Problems, func(a, b Problem) int { return compare(a.Pos, b.Pos) })
	slices.SortStableFunc(all.Notes, func(a, b Note) int { return compare(a.Pos, b.Pos) })
	return all
}

// noteLines returns the text of notes, wrapped for use as comments.
func noteLines(notes []Note) []string {
	const width = 110
	var lines []string
	for _, n := range notes {
		line := "Note:"
		for word := range strings.FieldsSeq(oneLine(n.Text)) {
			if len(line)+len(word) > width {
				lines, line = append(lines, line), " "
			}
			line += " " + word
		}
		lines = append(lines, line)
	}
	return lines
}

func commented(lines []string) []string {
	var comments []string
	for _, line := range lines {
		comments = append(comments, strings.TrimRight("# "+line, " "))
	}
	return comments
}
