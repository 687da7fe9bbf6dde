package outcomes

// This file writes the pipeline files that a scenario describes.

import (
	"fmt"
	"strconv"
	"strings"
)

const invalidFile = "jobs: [invalid]\n"

// pipelineFiles returns a repository's pipeline files by path.
func pipelineFiles(pipelines []pipelineDef, v variant) map[string]string {
	files := make(map[string]string)
	for i := range pipelines {
		p := &pipelines[i]
		path, included := "narwhal.yml", min(p.Included, len(p.Jobs))
		if p.Name != "" {
			path = ".narwhal/" + p.Name + ".yml"
		}
		top := fields{`inputs: {go: {default: "no"}}`, `env: {GO: "${inputs.go}"}`}
		top.add(p.When != nil, "when", whenText(p.When, ""))
		top.add(p.Group != nil, "concurrency", p.Group.text())
		top.add(p.Schedule && !v.unscheduled, "schedule", `[{cron: "@hourly", branch: main, inputs: {go: "yes"}}]`)
		if included > 0 {
			name := "ci/" + p.Name + "jobs.yml"
			files[name] = jobsText(p.Jobs[:included], v)
			top.add(true, "include", "{path: "+name+"}")
		}
		files[path] = strings.Join(top, "\n") + "\n" + jobsText(p.Jobs[included:], v)
		if v.broken {
			files[path] = invalidFile
		}
	}
	return files
}

// fields holds the entries of a YAML map.
type fields []string

func (f *fields) add(present bool, key, value string) {
	if present {
		*f = append(*f, key+": "+value)
	}
}

func (f fields) String() string { return "{" + strings.Join(f, ", ") + "}" }

func list(items []string) string { return "[" + strings.Join(items, ", ") + "]" }

// numbers returns the values of a matrix.
func numbers(n int) (values []string) {
	for i := range n {
		values = append(values, strconv.Itoa(i+1))
	}
	return values
}

func jobsText(jobs []jobDef, v variant) string {
	if len(jobs) == 0 {
		return ""
	}
	text := "jobs:\n"
	for i := range jobs {
		j := &jobs[i]
		if j.Extends {
			text += fmt.Sprintf("  .%s: %s\n  %[1]s: {extends: .%[1]s}\n", j.Name, j.text(v))
		} else {
			text += fmt.Sprintf("  %s: %s\n", j.Name, j.text(v))
		}
	}
	return text
}

// copies returns the value of "parallel", or 0.
func (j *jobDef) copies(v variant) int {
	if j.Parallel > 0 && v.wide {
		return j.Parallel + 1
	}
	return j.Parallel
}

func (j *jobDef) text(v variant) string {
	var f fields
	var needs []string
	for _, n := range j.Needs {
		needs = append(needs, fmt.Sprintf("{job: %q, optional: %t}", n.Job, n.Optional))
	}
	f.add(needs != nil, "needs", list(needs))
	f.add(j.When != nil, "when", whenText(j.When, j.Reads))
	f.add(j.If != nil, "if", j.If.text(j.Reads))
	f.add(j.Reads != "", "env", `{FLAG: "${needs.`+j.Reads+`.outputs.flag}"}`)
	f.add(j.Dynamic || j.Adjusted || j.Matrix > 0, "matrix", j.matrixText())
	f.add(j.Parallel > 0, "parallel", strconv.Itoa(j.copies(v)))
	f.add(j.FailFast, "fail_fast", "true")
	f.add(j.Generate != nil, "generate", "{file: jobs.yml, allow: [concurrency, trigger]}")
	f.add(j.Blocking, "blocking", "true")
	f.add(j.Auxiliary, "auxiliary", "true")
	f.add(j.AllowFailure, "allow_failure", "true")
	f.add(j.Retry == retryAny, "retry", "1")
	f.add(j.Retry == exitTemporary, "retry", "{max: 1, when: [failure], exit_codes: [75]}")
	f.add(j.FailOnLoss, "on_node_loss", "fail")
	f.add(j.RerunOnLoss && !j.FailOnLoss, "on_node_loss", "rerun")
	f.add(j.Reuse != "", "reuse", "{paths: ["+j.Reuse+"]}")
	f.add(j.Environment != "", "environment", "{name: "+j.Environment+"}")
	f.add(j.Group != nil, "concurrency", j.Group.text())
	f.add(j.Trigger, "trigger", fmt.Sprintf(`{repo: %s, ref: main, inputs: {go: "yes"}, wait: %t}`, downstreamRepo, j.Wait))
	step := fields{"command: make"}
	step.add(j.Step != nil, "when", whenText(j.Step, j.Reads))
	step.add(j.StepIf != nil, "if", j.StepIf.text(""))
	f.add(!j.Trigger, "steps", "["+step.String()+"]")
	return f.String()
}

func (j *jobDef) matrixText() string {
	f := fields{"n: " + list(numbers(j.Matrix))}
	if j.Dynamic {
		f = fields{`n: "${needs.` + j.Reads + `.outputs.list}"`}
	}
	f.add(j.Adjusted, "exclude", "[{n: 1}]")
	f.add(j.Adjusted, "include", "[{n: 9}]")
	return f.String()
}

func whenText(conditions []condition, reads string) string {
	var entries []string
	for _, c := range conditions {
		var f, env fields
		f.add(c.Event != "", "event", c.Event)
		c.addTo(&f, c.Event)
		f.add(c.Branch != "", "branch", c.Branch)
		f.add(c.Tag, "tag", `"v*"`)
		f.add(c.Path != "", "path", `"`+c.Path+`/**"`)
		env.add(c.Input, "GO", `"yes"`)
		env.add(c.Flag, "needs."+reads+".outputs.flag", `"true"`)
		f.add(env != nil, "env", env.String())
		f.add(c.Status == onFailure, "status", "failure")
		f.add(c.Status == always, "status", "[success, failure]")
		f.add(c.Manual, "manual", "true")
		if f == nil {
			entries = append(entries, "on_success")
		} else {
			entries = append(entries, f.String())
		}
	}
	return list(entries)
}

func (g *groupDef) limit() int {
	if g.Two {
		return 2
	}
	return 1
}

func (g *groupDef) name() string { return fmt.Sprint("group", g.Name, "-", g.limit()) }

// text returns the value of "concurrency". g may be nil.
func (g *groupDef) text() string {
	if g == nil {
		return ""
	}
	name := g.name()
	if g.PerRef {
		name += "/${NARWHAL_REPO}/${NARWHAL_REF}"
	}
	return fmt.Sprintf("{group: %q, limit: %d, cancel_in_progress: %t}", name, g.limit(), g.Cancel)
}
