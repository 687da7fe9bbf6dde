package pipeline

import (
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

// withContexts returns onMain with the contexts of a planner. The secret DEPLOY exists only in the environment production.
func withContexts() Facts {
	facts := onMain
	facts.Expressions = &jobspec.Facts{
		Contexts: expr.Map().With("github", expr.Strings(map[string]string{"ref": facts.Ref, "sha": facts.Commit})).
			With("vars", expr.Strings(map[string]string{"REGION": "eu"})),
		IsSet: func(environment, name string) bool {
			return name == "TOKEN" || name == "DEPLOY" && environment == "production"
		},
	}
	return facts
}

func planWith(t *testing.T, text string, facts Facts) Pipeline {
	t.Helper()
	f, err := Read("", []byte(text), Options{})
	if err != nil {
		t.Fatal(err)
	}
	p, err := f.Plan(facts)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestPlannerDecidesConditions(t *testing.T) {
	for condition, runs := range map[string]bool{
		"github.ref == 'refs/heads/main'":    true,
		"startsWith(gitea.ref, 'refs/tags')": false,
		"github.job == 'test'":               true,
		"vars.REGION == 'us'":                false,
		"secrets.TOKEN != ''":                true,
		"secrets.token":                      true,
		"'' == secrets.TOKEN":                false,
		"!secrets.MISSING":                   true,
		"secrets.IN_VAULT":                   true,
		"secrets.DEPLOY":                     true,
	} {
		job := planWith(t, `jobs: {test: {environment: production, vault: {secrets: {IN_VAULT: "kv/data/a#b"}}, if: "`+condition+`", steps: [{command: a}]}}`, withContexts()).Jobs[0]
		if runs != (job.Skip == "") || job.Runtime != nil || job.Deferred != nil {
			t.Errorf("job with %s: %+v", condition, job)
		}
		job = planWith(t, `jobs: {test: {environment: production, vault: {secrets: {IN_VAULT: "kv/data/a#b"}}, steps: [{if: "`+condition+`", command: a}]}}`, withContexts()).Jobs[0]
		if runs != (job.Steps[0].Skip == "") || job.Runtime != nil {
			t.Errorf("step with %s: %+v", condition, job)
		}
	}
}

func TestStepWithFalseConditionNeedsNoSecret(t *testing.T) {
	job := planWith(t, `
steps:
  - {if: "secrets.DEPLOY != '' && env.A", secrets: [DEPLOY], env: {B: {from_secret: B}, C: "${{ secrets.C }}"}, command: a}
  - {if: "github.sha != '' && secrets.TOKEN", command: a}`, withContexts()).Jobs[0]
	if got := job.SecretNames(); job.Steps[0].Skip == "" || !slices.Equal(got, []string{"TOKEN"}) {
		t.Errorf("secrets = %q, steps = %+v", got, job.Steps)
	}
	if job.Steps[1].Runtime == nil || job.Steps[1].Runtime.If == "" {
		t.Error("the planner has decided github.sha, which a merge changes")
	}
}

func TestFollowUpDecidesJobCondition(t *testing.T) {
	failed := []jobspec.Result{{Key: "a", Result: "success"}, {Key: "a", Result: "failure"}, {Key: "ab", Result: "cancelled"}}
	passed := []jobspec.Result{{Key: "a", Result: "success", Outputs: map[string]string{"x": "1", "y": "2"}}}
	generated := append([]jobspec.Result{{Key: "a/child", Result: "failure"}}, passed...)
	const skipped RunOn = "skipped"
	for _, c := range []struct {
		condition string
		state     jobspec.States
		needs     []jobspec.Result
		want      RunOn
	}{
		{"success() || failure()", jobspec.Succeeded, passed, OnSuccess},
		{"success() || failure()", jobspec.Failed, failed, OnFailure},
		{"success() || failure()", jobspec.Skipped, nil, skipped},
		{"!failure()", jobspec.Skipped, nil, Always},
		{"!failure()", jobspec.Failed, failed, skipped},
		{"always() && needs.a.result == 'failure'", jobspec.Failed, failed, Always},
		{"always() && contains(needs.*.result, 'failure')", jobspec.Failed, generated, Always},
		{"always() && needs.ab.result == 'success'", jobspec.Failed, failed, skipped},
		{"needs.a.outputs.x == 1", jobspec.Succeeded, passed, OnSuccess},
		{"needs.a.outputs.y == 1", jobspec.Succeeded, passed, skipped},
		{"env.X == 1", jobspec.Succeeded, passed, OnSuccess},
		{"env.X == 2", jobspec.Succeeded, passed, skipped},
	} {
		text := `
jobs:
  a: {steps: [{command: a}]}
  ab: {steps: [{command: a}]}
  b: {needs: [a, ab], if: "` + c.condition + `", steps: [{command: a}]` + "}"
		if strings.HasPrefix(c.condition, "env") {
			text = strings.Replace(text, "ab], ", `ab], env: {X: "${needs.a.outputs.x}"}, `, 1)
		}
		facts := withContexts()
		placeholder := planWith(t, text, facts).Jobs[2]
		if placeholder.Deferred == nil || placeholder.Skip != "" {
			t.Fatalf("%s: no placeholder: %+v", c.condition, placeholder)
		}
		facts.FollowUp = &FollowUp{Deferred: placeholder.Deferred, Outputs: map[string]string{"needs.a.outputs.x": "1"}}
		facts.Expressions.State, facts.Expressions.Needs = c.state, c.needs
		job := planWith(t, text, facts).Jobs[0]
		got := job.When.On
		if job.Skip != "" {
			got = skipped
		}
		if got != c.want || job.Deferred != nil {
			t.Errorf("%s in state %d: got %q, want %q", c.condition, c.state, got, c.want)
		}
	}
}

func TestValuesAreNotEvaluated(t *testing.T) {
	facts := withContexts()
	facts.Message = "${{ secrets.TOKEN }}"
	job := planWith(t, `steps: [{run: a, env: {A: "${NARWHAL_COMMIT_MESSAGE} ${{ 1 }}"}}]`, facts).Jobs[0]
	got, err := expr.Scope{}.Text(job.Steps[0].Runtime.Env["A"])
	if got != facts.Message+" 1" || err != nil || len(job.SecretNames()) > 0 {
		t.Errorf("value = %q, %v; secrets = %q", got, err, job.SecretNames())
	}
}

func TestOlderNodesRejectExpressions(t *testing.T) {
	facts := onMain
	facts.Expressions = &jobspec.Facts{Unsupported: true}
	for job, rejected := range map[string]bool{
		`{if: false, steps: [{command: a}]}`:            true,
		`{steps: [{command: a, if: true}]}`:             true,
		`{steps: [{uses: a/b@v1}]}`:                     true,
		`{env: {A: "${{ 1 }}"}, steps: [{command: a}]}`: true,
		`{steps: [{command: "echo ${{ 1 }}"}]}`:         false,
	} {
		f, err := Read("", []byte("jobs: {a: "+job+"}"), Options{})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := f.Plan(facts); rejected != (err != nil) || rejected && !strings.Contains(err.Error(), "upgrade all nodes") {
			t.Errorf("%s: %v", job, err)
		}
	}
}

func TestGeneratedJobReadsOnlyItsGeneratorsSecrets(t *testing.T) {
	plan := func(step string) (Pipeline, error) {
		source, err := PackGenerated([]byte("steps: [" + step + "]"))
		if err != nil {
			t.Fatal(err)
		}
		facts, g := withContexts(), &Generator{Name: "gen", Source: source, Generate: Generate{File: "jobs.yml", Secrets: []string{"OWN"}}}
		facts.FollowUp = &FollowUp{Generator: g}
		f, err := ReadGenerated(g, Options{}, nil)
		if err != nil {
			return Pipeline{}, err
		}
		return f.Plan(facts)
	}
	p, err := plan(`{uses: a/b@v1, with: {a: "${{ secrets.OWN }}"}}, {if: secrets.TOKEN, command: a}`)
	if err != nil || !slices.Equal(p.Jobs[0].SecretNames(), []string{"OWN"}) || p.Jobs[0].Steps[1].Skip == "" {
		t.Errorf("plan = %v, %v", p, err)
	}
	if _, err := plan(`{run: "echo ${{ secrets.TOKEN }}"}`); err == nil || !strings.Contains(err.Error(), "has secret TOKEN") {
		t.Errorf("error = %v", err)
	}
}

func TestExpressionsReadTheInputsOfTheirInclude(t *testing.T) {
	read := func(name string) (*File, error) {
		root := "inputs: {deploy: {type: boolean, default: true}}\ninclude: {path: a.yml, inputs: {name: " + name + "}}"
		source := Source{Files: []Document{{"narwhal.yml", []byte(root)}}, Tree: memoryTree{"a.yml": `
inputs: {deploy: {type: boolean}, name: {}}
jobs:
  .base: {if: inputs.deploy}
  a:
    extends: .base
    steps: [{run: "echo ${{ inputs.name }}", env: {A: "$${{ inputs.name }} ${{ inputs['name'] }}"}}]`}}
		return source.Read(Options{}, nil)
	}
	const name = "it's }} ${{ secrets.A }}"
	f, err := read(`"it's }} $${{ secrets.A }}"`)
	if err != nil {
		t.Fatal(err)
	}
	p, err := f.Plan(withContexts())
	if err != nil {
		t.Fatal(err)
	}
	step := p.Jobs[0].Steps[0].Runtime
	run, _ := expr.Scope{}.Text(step.Run)
	variable, _ := expr.Scope{}.Text(step.Env["A"])
	if p.Jobs[0].Skip == "" || run != "echo "+name || variable != "${{ inputs.name }} "+name || step.File != "a.yml" {
		t.Errorf("run = %q, A = %q, plan:\n%s", run, variable, p)
	}
	if _, err := read(`"${NARWHAL_BRANCH}"`); err == nil || !strings.Contains(err.Error(), "an expression cannot read it") {
		t.Errorf("error = %v", err)
	}
}

func TestEventInputsOfManualBuild(t *testing.T) {
	facts := withContexts()
	facts.Event, facts.Inputs = eventManual, map[string]string{"dry": "true"}
	job := planWith(t, `
inputs: {dry: {type: boolean}, level: {default: info}}
steps: [{if: "github.event.inputs.dry == 'true' && inputs.dry == true", run: "echo ${{ github.event.inputs.level }}"}]`, facts).Jobs[0]
	if job.Steps[0].Skip != "" || job.Runtime.EventInputs["level"] != "info" {
		t.Errorf("skip = %q, inputs = %v", job.Steps[0].Skip, job.Runtime.EventInputs)
	}
}

// The supervisor does not get a secret that is restricted to plugins.
func TestLateConditionKeepsWhetherSecretIsSet(t *testing.T) {
	scope := expr.Scope{Contexts: expr.Map().With("env", expr.Strings(map[string]string{"A": "1"})).
		With("secrets", expr.Strings(map[string]string{"OWN": "x"}))}
	for condition, want := range map[string]expr.Truth{
		"secrets.TOKEN != '' && env.A":        expr.True,
		"${{ secrets['token'] && env.A }}":    expr.True,
		"secrets.TOKEN && secrets.OWN == 'x'": expr.True,
		"!secrets.TOKEN || env.B":             expr.False,
		"secrets.MISSING || env.B":            expr.False,
		"secrets.TOKEN == '***'":              expr.False,
	} {
		late := planWith(t, `steps: [{if: "`+condition+`", command: a}]`, withContexts()).Jobs[0].Steps[0].Runtime.If
		parsed, err := expr.ParseCondition(late, nil)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := scope.Decide(parsed, nil); got != want || err != nil {
			t.Errorf("%s became %s: got %v, %v", condition, late, got, err)
		}
	}
}
