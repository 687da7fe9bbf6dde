package pipeline

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// planLast plans a file, and then the placeholder of its last job with the outputs of job "a".
func planLast(t *testing.T, job string, outputs map[string]string) (Pipeline, error) {
	t.Helper()
	f, err := Read("narwhal.yml", []byte("jobs:\n  a: {steps: [{command: x}]}\n  b:\n    needs: [a]\n"+job), Options{})
	if err != nil {
		t.Fatal(err)
	}
	first, err := f.Plan(onMain)
	if err != nil {
		t.Fatal(err)
	}
	facts := onMain
	facts.Build, facts.FollowUp = "43", &FollowUp{Deferred: first.Jobs[len(first.Jobs)-1].Deferred}
	for name, value := range outputs {
		setEntry(&facts.FollowUp.Outputs, "needs.a.outputs."+name, value)
	}
	return f.Plan(facts)
}

func jobNamesOf(p Pipeline) string {
	var names []string
	for _, j := range p.Jobs {
		names = append(names, j.Name)
	}
	return strings.Join(names, "; ")
}

func TestOutputsStayData(t *testing.T) {
	const value = "$(id) ${X} $${Y} \"'\n- a: b"
	p, err := planLast(t, `    matrix: {n: [1, 2]}
    image: app:${needs.a.outputs.tag}-${NARWHAL_BUILD}
    env: {V: "${needs.a.outputs.v}", UNSET: "${needs.a.outputs.unset}"}
    services: [{name: db, image: "db:${needs.a.outputs.tag}", command: 'run "${needs.a.outputs.v}"'}]
    steps:
      - command: echo "${needs.a.outputs.v}"
      - {image: p, settings: {v: "${V}"}, when: {env: {"${needs.a.outputs.tag}": "2*"}}}
      - build: {args: {V: "${V}"}}
`, map[string]string{"v": value, "tag": "1.0"})
	if err != nil || jobNamesOf(p) != "b (2)" || !p.FollowUp {
		t.Fatalf("got %+v, %v", p, err)
	}
	j := p.Jobs[0]
	for _, got := range []string{j.Env["V"], j.Env["NARWHAL_NEEDS_A_V"], j.Services[0].Env["NARWHAL_NEEDS_A_V"],
		j.Steps[1].Plugin.Settings["PLUGIN_V"], j.Steps[2].Build.Args["V"]} {
		if got != value {
			t.Errorf("a value is %q in\n%s", got, p)
		}
	}
	if j.Deferred != nil || j.Image != "app:1.0-42" || j.Services[0].Image != "db:1.0" || j.Steps[1].Skip == "" ||
		j.Steps[0].Command[0] != `echo "${NARWHAL_NEEDS_A_V}"` {
		t.Errorf("got\n%s", p)
	}
	if len(p.Warnings) != 1 || !strings.Contains(p.Warnings[0].Message, "needs.a.outputs.unset") {
		t.Errorf("warnings = %v", p.Warnings)
	}
}

const wholeMatrix = "    matrix: ${needs.a.outputs.m}\n    steps: [{command: x}]\n"

func TestMatrixFromOutput(t *testing.T) {
	for output, want := range map[string]string{
		`{"z": [1.10, true], "a": ["${X}"]}`:                            "b (1.10, ${X}); b (true, ${X})",
		`{"a": [1, 2], "exclude": [{"a": 1}], "include": [{"b": "*"}]}`: "b (2, *)",
		`[{"a": "x"}, {"a": null}]`:                                     `b (x); b ("")`,
		`[]`:                                                            "",
		`{"include": []}`:                                               "",
		`{"a": [], "b": [1]}`:                                           "",
	} {
		if p, err := planLast(t, wholeMatrix, map[string]string{"m": output}); err != nil || jobNamesOf(p) != want {
			t.Errorf("%s: got %q, %v; want %q", output, jobNamesOf(p), err, want)
		}
	}
	var many []string
	for i := range maxJobs + 1 {
		many = append(many, fmt.Sprint(i))
	}
	for output, want := range map[string]string{
		"":                  "is empty",
		"a: [1]":            "not a JSON matrix",
		`{"a": [1]`:         "not a JSON matrix",
		`{"a": [1]} x`:      "text after the value",
		`{"a": [[[1]]]}`:    "must be a string",
		`"a"`:               "expected a map",
		`{"a": ["x\ny"]}`:   "line break",
		`{"a": [1, 1]}`:     "duplicate value",
		`{"a b": [1]}`:      "invalid name",
		`{"a":[1],"a":[2]}`: "duplicate key",

		`{"a": [` + strings.Join(many, ",") + `]}`: "too many values",
	} {
		_, err := planLast(t, wholeMatrix, map[string]string{"m": output})
		if err == nil || !strings.HasPrefix(err.Error(), "narwhal.yml:5:13: matrix") || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40s: got %v, want %q", output, err, want)
		}
	}
	p, err := planLast(t, "    matrix: {a: '${needs.a.outputs.m}', b: [x]}\n    parallel: 2\n    steps: [{command: x}]\n",
		map[string]string{"m": "[1]"})
	if want := "b (1, x, 1/2); b (1, x, 2/2)"; err != nil || jobNamesOf(p) != want {
		t.Errorf("got %q, %v; want %q", jobNamesOf(p), err, want)
	}
}

func TestMatrixFromOutputKeepsAnyValue(t *testing.T) {
	pieces := []string{"a", "$", "${", "}", "$${", "X", "'", `"`, ": ", "*", "&", "#", "<<", "é", `\`, "null"}
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 1))
		value := "v"
		for range random.IntN(8) {
			value += pieces[random.IntN(len(pieces))]
		}
		output, _ := json.Marshal(map[string][]string{"k": {value}})
		p, err := planLast(t, wholeMatrix, map[string]string{"m": string(output)})
		if err != nil || len(p.Jobs) != 1 || p.Jobs[0].Env["MATRIX_K"] != value {
			t.Fatalf("seed %d: %s became %v, %v", seed, output, p, err)
		}
	}
}

func FuzzMatrixFromOutput(f *testing.F) {
	for _, seed := range []string{`{"a": [1, "x"], "include": [{"b": true}], "exclude": [{"a": 1}]}`, `[{"a": null}]`, `{"x-a": 1}`} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, output string) {
		if p, err := planLast(t, wholeMatrix, map[string]string{"m": output}); err != nil {
			checkErrors(t, err)
		} else if len(p.Jobs) > 0 {
			checkPlan(t, p)
		}
	})
}

var testGenerate = Generate{
	File: "jobs.yml", Depth: 1, Secrets: []string{"A"}, Environment: "staging", Allow: []string{"image-build", "volumes=/srv:ro"},
}

func planGenerated(generate Generate, text string) (Pipeline, error) {
	source, err := PackGenerated([]byte(text))
	if err != nil {
		return Pipeline{}, err
	}
	g := &Generator{Name: "g", Generate: generate, Source: source, Concurrency: &Concurrency{Group: "all", Limit: 1, PerBuild: true}}
	f, err := ReadGenerated(g, Options{}, nil)
	if err != nil {
		return Pipeline{}, err
	}
	facts := onMain
	facts.FollowUp, facts.Inputs = &FollowUp{Generator: g}, map[string]string{"level": "1"}
	return f.Plan(facts)
}

func TestGeneratedFile(t *testing.T) {
	p, err := planGenerated(testGenerate, "\ufeff"+`jobs:
  a: {matrix: {n: [1]}, secrets: [A], environment: staging, volumes: ["/srv/x:/x:ro"], steps: [{command: x}]}
  b: {needs: [{job: a, optional: true}], generate: {file: j.yml, allow: [image-build]}, steps: [{command: x}]}`)
	if err != nil || jobNamesOf(p) != "g/a (1); g/b" {
		t.Fatalf("got %v, %v", p, err)
	}
	a, b := &p.Jobs[0], &p.Jobs[1]
	if a.Of != "g/a" || b.Needs[0] != a.Name || !b.NeedOf(a).Optional || b.Generate.Depth != 2 || b.Concurrency.Group != "all" {
		t.Errorf("got\n%s", p)
	}
	for _, text := range []string{"jobs: {}", "image: x\njobs:\r\n"} {
		if p, err := planGenerated(testGenerate, text); err != nil || len(p.Jobs) > 0 || !p.FollowUp {
			t.Errorf("%q: got %v, %v", text, p, err)
		}
	}
	for text, want := range map[string]string{
		"":                                     "jobs.yml:1:1:",
		"jobs:\n  a: {step: []}":               `jobs.yml:2:7: unknown key "step"`,
		"jobs: {}\ninclude: [a.yml]":           `jobs.yml:2:1: "include" is not allowed`,
		"schedule: []\njobs: {}":               `jobs.yml:1:1: "schedule" is not allowed`,
		"jobs:\n  a: {needs: [g], " + endOfJob: `unknown job "g"`,
	} {
		if _, err := planGenerated(testGenerate, text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
	deep := testGenerate
	deep.Depth = maxGenerateDepth
	if _, err := planGenerated(deep, "jobs: {a: {generate: j.yml, "+endOfJob+"}"); err == nil || !strings.Contains(err.Error(), "nested") {
		t.Errorf("got %v for a file that is nested too deeply", err)
	}
}

// endOfJob completes a job in flow style.
const endOfJob = "steps: [{command: x}]}"

// gains holds jobs that use something that testGenerate does not allow, and the text that their error must have.
var gains = map[string]string{
	"secrets: [B], " + endOfJob:                                                       "secret B",
	"env: {V: {from_secret: B}}, " + endOfJob:                                         "secret B",
	"services: [{name: s, image: s, env: {V: {from_secret: B}}}], " + endOfJob:        "secret B",
	"steps: [{image: p, settings: {k: {from_secret: B}}}]}":                           "secret B",
	"steps: [{build: {secrets: [B]}}]}":                                               "secret B",
	"secrets: [A], " + endOfJob:                                                       "environment: staging",
	"environment: production, " + endOfJob:                                            "environment production",
	"docker: true, " + endOfJob:                                                       "uses docker",
	"volumes: ['/srv:/x'], " + endOfJob:                                               "uses volumes=/srv,",
	"steps: [{command: x, image: i, privileged: true}]}":                              "uses privileged",
	"generate: {file: j.yml, allow: [gpus]}, " + endOfJob:                             "uses gpus",
	"generate: {file: j.yml, allow: [trigger]}, " + endOfJob:                          "uses trigger",
	"trigger: {repo: acme/deploy}}":                                                   "uses trigger",
	"labels: {node: builder}, " + endOfJob:                                            "uses labels",
	"concurrency: {group: main, cancel_in_progress: true}, " + endOfJob:               "uses concurrency",
	"steps: [{build: {tags: [acme/api], push: true}}]}":                               "uses image-push",
	"generate: {file: j.yml, allow: [labels]}, " + endOfJob:                           "uses labels",
	"generate: j.yml, services: [{name: s, image: s, privileged: true}], " + endOfJob: "uses privileged",
	"needs: [ok], matrix: '${needs.ok.outputs.m}', devices: [/dev/kvm], " + endOfJob:  "uses devices=/dev/kvm",
}

// TestGeneratedJobsGainNothing hides each job of gains among a random number of valid jobs.
func TestGeneratedJobsGainNothing(t *testing.T) {
	valid := []string{endOfJob, "secrets: [A], environment: staging, " + endOfJob, "matrix: {n: [1, 2]}, " + endOfJob,
		"steps: [{build: {}}]}", "when: {tag: v1}, " + endOfJob}
	for job, want := range gains {
		for seed := range uint64(5) {
			random := rand.New(rand.NewPCG(seed, 1))
			lines := []string{"  ok: {" + endOfJob}
			for i := range random.IntN(5) {
				lines = append(lines, fmt.Sprintf("  j%d: {%s", i, valid[random.IntN(len(valid))]))
			}
			at := random.IntN(len(lines) + 1)
			_, err := planGenerated(testGenerate, "jobs:\n"+strings.Join(slices.Insert(lines, at, "  bad: {"+job), "\n"))
			if err == nil || !strings.HasPrefix(err.Error(), fmt.Sprintf(`jobs.yml:%d:3: job "bad"`, at+2)) ||
				!strings.Contains(err.Error(), want) {
				t.Fatalf("%s, seed %d: got %v, want %q", job, seed, err, want)
			}
		}
	}
}

func TestGeneratorDoesNotPassOnSecretsOfSkippedSteps(t *testing.T) {
	p, err := planLast(t, `    generate: jobs.yml
    secrets: [A]
    steps:
      - {command: "echo ${needs.a.outputs.v}", secrets: [B]}
      - {command: x, secrets: [C], when: {event: tag}}
`, nil)
	if err != nil {
		t.Fatal(err)
	}
	if got := p.Jobs[0].Generate.Secrets; !slices.Equal(got, []string{"A", "B"}) {
		t.Errorf("generated jobs may use %q", got)
	}
}

func TestGeneratorPassesOnOnlyTheAccessOfItsCommands(t *testing.T) {
	p, err := planLast(t, `    generate: jobs.yml
    devices: [/dev/kvm]
    services: [{name: s, image: s, privileged: true, env: {V: {from_secret: SERVICE}}}]
    steps:
      - {command: "echo ${needs.a.outputs.v}", env: {V: {from_secret: A}}}
      - {image: p, docker: true, settings: {key: {from_secret: PLUGIN}}}
      - build: {secrets: [BUILD], tags: [acme/api], push: true}
`, nil)
	if err != nil {
		t.Fatal(err)
	}
	if g := p.Jobs[0].Generate; !slices.Equal(g.Secrets, []string{"A"}) || !slices.Equal(g.Allow, []string{"devices=/dev/kvm"}) {
		t.Errorf("generated jobs may use %q and %q", g.Secrets, g.Allow)
	}
}

func TestGenerateAllow(t *testing.T) {
	generate := Generate{File: "jobs.yml", Allow: []string{"concurrency", "image-build", "image-push", "labels"}}
	p, err := planGenerated(generate, `jobs:
  a: {labels: {node: builder}, concurrency: own, steps: [{build: {tags: [acme/api], push: true}}]}`)
	if err != nil || p.Jobs[0].Labels["node"] != "builder" || p.Jobs[0].Concurrency.Group != "own" {
		t.Errorf("got %v, %v", p, err)
	}
}

func FuzzGeneratedFile(f *testing.F) {
	for job := range gains {
		f.Add("jobs:\n  ok: {" + endOfJob + "\n  a: {" + job)
	}
	f.Fuzz(func(t *testing.T, text string) {
		p, _ := planGenerated(testGenerate, text)
		for _, j := range p.Jobs {
			if !strings.HasPrefix(j.Name, "g/") || j.Trigger != nil || Allowlist(testGenerate.Allow).Missing(&j) != nil ||
				len(j.Labels)+len(j.PushRegistries()) > 0 || j.Concurrency.Group != "all" ||
				slices.ContainsFunc(j.SecretNames(), func(name string) bool { return name != "A" }) ||
				j.Environment != "" && j.Environment != "staging" {
				t.Fatalf("accepted\n%s", p)
			}
		}
	})
}
