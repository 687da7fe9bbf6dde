//go:build conformance

package workflow

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/pipeline"
)

// parserCase is a file of GitHub's parser tests.
type parserCase struct {
	name, options, workflow string
	called                  map[string]string // by the value of "uses"
	want                    expr.Value
}

var sectionBreak = regexp.MustCompile(`\r?\n---\r?\n`)

func loadCase(t *testing.T, file string) parserCase {
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	parts := sectionBreak.Split(string(data), -1)
	c := parserCase{name: filepath.Base(file), options: parts[0], workflow: parts[1], called: map[string]string{}}
	for pair := range slices.Chunk(parts[2:len(parts)-1], 2) {
		c.called[strings.TrimSpace(pair[0])] = pair[1]
	}
	if c.want, err = expr.ParseJSON([]byte(parts[len(parts)-1])); err != nil {
		t.Fatalf("%s: %v", file, err)
	}
	return c
}

// checkCalls reads and checks the workflows that a workflow of the case calls.
func (c parserCase) checkCalls(w *Workflow, caller *credential.Spec) (errs pipeline.Errors) {
	for i, job := range w.Jobs {
		if job.Uses == "" {
			continue
		}
		called, invalid := Read(job.Uses, []byte(c.called[job.Uses]))
		if invalid != nil {
			return invalid
		}
		allowed := w.Credentials(&w.Jobs[i], caller != nil, caller)
		errs = slices.Concat(errs, CheckCall(w, &w.Jobs[i], called, allowed), c.checkCalls(called, allowed))
	}
	return errs
}

// excuse returns the reason why an invalid case may be accepted, or "".
func (c parserCase) excuse() string {
	switch {
	case strings.Contains(c.options, "max-"):
		return "it sets a lower limit"
	case strings.Contains(c.options, "permissions-policy"):
		return "it sets the token's default permissions"
	case c.name == "errors-anchor-tag.yml":
		return "GitHub now supports anchors"
	}
	return ""
}

// TestConformance reads GitHub's parser cases from the directory that `make conformance` names.
//
// DATA has two copies from actions/languageservices, commit 4043eda: expressions/ of expressions/testdata, and
// workflow-parser/ of workflow-parser/testdata/reader. Package expr gives the expected value or kind of error for all 1,020
// expression cases. All 108 valid workflows are read, and 78 of the 87 invalid ones are rejected; excuse explains the rest.
func TestConformance(t *testing.T) {
	files, err := filepath.Glob(filepath.Join(os.Getenv("WORKFLOW_DATA"), "workflow-parser", "*.yml"))
	if err != nil || len(files) == 0 {
		t.Fatalf("DATA has no workflow-parser/*.yml: %v", err)
	}
	var valid, read, invalid, rejected int
	for _, file := range files {
		c := loadCase(t, file)
		w, errs := Read(c.name, []byte(c.workflow))
		if errs == nil {
			errs = c.checkCalls(w, nil)
		}
		if c.want.Get("errors").IsNull() {
			valid++
			if errs != nil {
				t.Errorf("valid case %s is rejected:\n%v", c.name, errs)
			} else if compareJobs(t, c, w) {
				read++
			}
			continue
		}
		invalid++
		switch {
		case errs != nil:
			rejected++
		case c.excuse() != "":
			t.Logf("invalid case %s is accepted: %s", c.name, c.excuse())
		default:
			t.Errorf("invalid case %s is accepted", c.name)
		}
	}
	t.Logf("%d of %d valid parser cases are read; %d of %d invalid ones are rejected", read, valid, rejected, invalid)
}

// compareJobs compares the IDs, needs, matrices and steps of a workflow with the expected result.
func compareJobs(t *testing.T, c parserCase, w *Workflow) bool {
	ok := true
	same := func(what string, got, token expr.Value) {
		if want, literal := literalOf(token); literal && !expr.HasExpression(got) && format(got) != format(want) {
			t.Errorf("%s: %s is %s, want %s", c.name, what, got.Indented(), want.Indented())
			ok = false
		}
	}
	jobs := c.want.Get("jobs").Items()
	same("the number of jobs", expr.Num(float64(len(w.Jobs))), expr.Num(float64(len(jobs))))
	for i, job := range w.Jobs[:min(len(w.Jobs), len(jobs))] {
		steps := jobs[i].Get("steps").Items()
		same("the job's ID", expr.Str(job.ID), jobs[i].Get("id"))
		same("the number of needs", expr.Num(float64(len(job.Needs))), expr.Num(float64(jobs[i].Get("needs").Len())))
		same("strategy", job.Strategy, jobs[i].Get("strategy"))
		same("env", job.Env, jobs[i].Get("env"))
		same("the number of steps", expr.Num(float64(len(job.Steps))), expr.Num(float64(len(steps))))
		for j, step := range job.Steps[:min(len(job.Steps), len(steps))] {
			same("run", expr.Str(step.Run), steps[j].Get("run"))
			same("with", step.With, steps[j].Get("with"))
			same("env", step.Env, steps[j].Get("env"))
		}
	}
	return ok
}

// format returns a value as the expected JSON has it, in which NaN and Infinity are strings.
func format(v expr.Value) string { return quotedNumber.ReplaceAllString(v.Indented(), "$1") }

var quotedNumber = regexp.MustCompile(`"(NaN|-?Infinity)"`)

// literalOf converts a token of the expected JSON. literal is false if it is absent or has an expression.
func literalOf(token expr.Value) (v expr.Value, literal bool) {
	if token.Kind() != expr.Object {
		return token, !token.IsNull() && !expr.HasExpression(token)
	}
	const stringType, listType, mappingType, numberType, boolType, nullType = 0, 1, 2, 6, 5, 7
	literal = true
	member := func(token expr.Value) expr.Value {
		v, ok := literalOf(token)
		literal = literal && (ok || token.IsNull())
		return v
	}
	switch token.Get("type").Float() {
	case stringType:
		return literalOf(token.Get("lit"))
	case numberType:
		return expr.Num(token.Get("num").Float()), true
	case boolType:
		return token.Get("bool"), true
	case nullType:
		return v, true
	case listType:
		var items []expr.Value
		for _, item := range token.Get("seq").Items() {
			items = append(items, member(item))
		}
		return expr.List(items...), literal
	case mappingType:
		var fields []expr.Field
		for _, pair := range token.Get("map").Items() {
			fields = append(fields, expr.Field{Key: member(pair.Get("Key")).String(), Value: member(pair.Get("Value"))})
		}
		return expr.Map(fields...), literal
	}
	return v, false
}
