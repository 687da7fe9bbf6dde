package sched

import (
	"fmt"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// expectWarnings runs the build, and checks that it has one warning for each text.
func (d *dynamicBuild) expectWarnings(texts ...string) {
	d.t.Helper()
	got := d.run().Warnings
	if len(got) != len(texts) {
		d.t.Fatalf("got the warnings\n%v\nwant %q\n%s", got, texts, d)
	}
	for i, text := range texts {
		if !strings.Contains(got[i].Error(), text) {
			d.t.Errorf("warning %q lacks %q", got[i], text)
		}
	}
}

func TestMaskedOutputsAreReported(t *testing.T) {
	const masked = "${needs.a.outputs.v} has *** in place of a secret"
	for _, reader := range []string{
		`steps: [{command: 'echo "${needs.a.outputs.v}"'}]`,
		`env: {V: "${needs.a.outputs.v}"}, STEPS`,
		`matrix: {v: "${needs.a.outputs.v}"}, STEPS`,
		`when: {env: {needs.a.outputs.v: acme}}, STEPS`,
		`trigger: {repo: acme/b, inputs: {v: "${needs.a.outputs.v}"}}`,
	} {
		file, o := withSteps("jobs:\n a: {STEPS}\n b: {needs: [a],\n  "+reader+"}"), outputs("v", `["***"]`)
		d := newDynamicBuild(t, file, results(map[string]fsm.Outcome{"a": o}))
		d.finishNext(3)
		if b, _ := d.s.Build(d.id); len(b.Warnings) != 1 || b.Warnings[0].Line != 4 || !strings.Contains(b.Warnings[0].Message, masked) {
			t.Errorf("%s: warnings = %v", reader, b.Warnings)
		}
		o.LiteralOutputs = []string{"v"}
		d = newDynamicBuild(t, file, results(map[string]fsm.Outcome{"a": o}))
		d.finishNext(3)
		if b, _ := d.s.Build(d.id); len(b.Warnings) > 0 {
			t.Errorf("%s: a value that was not masked has the warnings %v", reader, b.Warnings)
		}
	}
	file := withSteps(`jobs: {a: {STEPS}, b: {needs: [a], matrix: "${needs.a.outputs.v}", STEPS}}`)
	d := newDynamicBuild(t, file, results(map[string]fsm.Outcome{"a": outputs("v", "***")}))
	if d.run(); !strings.Contains(d.job("plan b").Message, masked) {
		t.Errorf("the error does not name its cause:\n%s", d)
	}
}

func (d *dynamicBuild) finishNext(jobs int) {
	for range jobs {
		ref, _ := d.assign()
		d.finish(ref)
	}
}

func TestAllowedFailureWithoutItsOutput(t *testing.T) {
	file := withSteps(`jobs: {a: {allow_failure: true, STEPS}, b: {needs: [a], env: {V: "${needs.a.outputs.v}"}, STEPS}}`)
	newDynamicBuild(t, file, results(map[string]fsm.Outcome{"a": jobFailure})).expectWarnings("did not write")
}

func TestJobWarningsAreBoundedAndReplaced(t *testing.T) {
	noisy := jobFailure
	for i := range 30 {
		noisy.Warnings = append(noisy.Warnings, pipeline.Error{File: "x", Line: 1, Message: fmt.Sprint(i, strings.Repeat("é", 900))})
	}
	outcomes := map[string]fsm.Outcome{"a": {Warnings: pipeline.Errors{{Message: "kept"}}}, "b": noisy}
	d := newDynamicBuild(t, withSteps(`jobs: {a: {STEPS}, b: {STEPS}}`), results(outcomes))
	got := d.run().Warnings
	if len(got) != 11 || got[0].Error() != "job a: kept" || got[1].File != "" || len(got[1].Message) > 600 ||
		!strings.Contains(got[10].Message, "omitted") {
		t.Fatalf("warnings = %v", got)
	}
	delete(outcomes, "b")
	d.start(fsm.AddBuild{Failed: true})
	d.expectWarnings("job a: kept")
}

func TestJobWarningsNeedTheirStateVersion(t *testing.T) {
	o := fsm.Outcome{Warnings: pipeline.Errors{{Message: "new"}}}
	d := newDynamicBuild(t, withSteps(`jobs: {a: {STEPS}}`), results(map[string]fsm.Outcome{"a": o}))
	node, _ := d.s.Node("n1")
	d.s, d.id = fsm.New(), 0
	d.apply(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: 10}})
	d.apply(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: *node}})
	d.start(fsm.AddBuild{})
	d.expect(fsm.Passed, "a")
	d.expectWarnings()
}

func TestMissingArtifactsAreReported(t *testing.T) {
	const named, logs = "artifacts: [{name: x, paths: x}]", "artifacts: [{name: x, paths: x, when: on_failure}]"
	const selects = "needs: [{job: a, artifacts: [x], optional: true}]"
	saved := fsm.Outcome{Artifacts: &fsm.Artifacts{Files: 1, Named: []fsm.NamedArtifact{{Name: "x", Files: 1}}}}
	for _, test := range []struct {
		a, b string
		o    fsm.Outcome
		want []string
	}{
		{named, selects, fsm.Outcome{}, []string{"job b: ran without the artifact x of job a"}},
		{named, selects, saved, nil},
		{named + ", when: {tag: v1}", selects, fsm.Outcome{}, nil},
		{logs, selects, fsm.Outcome{}, []string{`"artifacts.when"`}},
		{logs, selects + ", when: always", fsm.Outcome{}, nil},
		{"artifacts: {paths: x}, allow_failure: true", "needs: [a]", jobFailure, []string{"the artifacts of job a, which failed"}},
		{"artifacts: {paths: x}, allow_failure: true", "needs: [{job: a, artifacts: false}]", jobFailure, nil},
		{"generate: j.yml", selects, generates(t, "jobs: {g: {STEPS}}"), []string{"no dependency declares"}},
	} {
		file := withSteps(fmt.Sprintf("jobs: {a: {%s, STEPS}, b: {%s, STEPS}}", test.a, test.b))
		newDynamicBuild(t, file, results(map[string]fsm.Outcome{"a": test.o})).expectWarnings(test.want...)
	}
}

func TestCopiesWithDifferentTestLists(t *testing.T) {
	d := newDynamicBuild(t, withSteps(`jobs: {t: {matrix: {os: [a, b]}, parallel: 2, STEPS}}`), results(map[string]fsm.Outcome{
		"t (a, 1/2)": {TestList: "1"}, "t (a, 2/2)": {TestList: "1"}, "t (b, 1/2)": {TestList: "2"}, "t (b, 2/2)": {TestList: "3"},
	}))
	d.expectWarnings("job t (b, 2/2): `narwhal split` got other names than in job t (b, 1/2)")
}
