package pipeline

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// TestParallelAndNeedsProperty checks that every combination of a matrix gets each shard once, and that a dependency
// and its options cover all of these jobs.
func TestParallelAndNeedsProperty(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		total := rapid.IntRange(1, 5).Draw(t, "parallel")
		values := rapid.SliceOfNDistinct(rapid.SampledFrom([]string{"a", "b)", "1/2", "a, 1"}), 0, 3, rapid.ID).Draw(t, "values")
		optional, name := rapid.Bool().Draw(t, "optional"), rapid.SampledFrom([]string{"test", "absent"}).Draw(t, "need")
		matrix := ""
		if len(values) > 0 {
			matrix = `, matrix: {v: ["` + strings.Join(values, `", "`) + `"]}`
		}
		p, err := plan("", fmt.Appendf(nil, "jobs:\n  test: {parallel: %d%s, steps: [{command: x}]}\n"+
			"  last: {needs: [{job: %s, optional: %t}], trigger: {repo: a/b}}\n", total, matrix, name, optional), Options{})
		if wantErr := name == "absent" && !optional; wantErr != (err != nil) {
			t.Fatalf("got error %v, want an error: %v", err, wantErr)
		}
		if err != nil {
			return
		}
		shards, last := p.Jobs[:len(p.Jobs)-1], p.Jobs[len(p.Jobs)-1]
		names := make(map[string]bool)
		for i, j := range shards {
			names[j.Name] = true
			needed := name == "test"
			if j.Shard != (Shard{Index: i%total + 1, Total: total}) || slices.Contains(last.Needs, j.Name) != needed ||
				last.NeedOf(&j).Optional != (needed && optional) {
				t.Fatalf("job %d is wrong:\n%s", i, p)
			}
		}
		if len(names) != total*max(len(values), 1) {
			t.Fatalf("%d distinct names:\n%s", len(names), p)
		}
	})
}

// FuzzJobKeys varies the values of needs, artifacts, parallel and trigger in a file that is otherwise valid.
func FuzzJobKeys(f *testing.F) {
	f.Add("[{job: a, optional: true, artifacts: [x]}]", "[{name: x, paths: x}]", "2", "{repo: a/b, inputs: {a: b}}")
	f.Add("[a, {job: z, optional: true, artifacts: false}]", "{paths: x}", "1", "{repo: a, wait: true}")
	f.Fuzz(func(t *testing.T, needs, artifacts, parallel, trigger string) {
		p, err := plan("narwhal.yml", fmt.Appendf(nil, "jobs:\n  a:\n    steps: [{command: x}]\n    artifacts: %s\n"+
			"    parallel: %s\n  b:\n    needs: %s\n    trigger: %s\n", artifacts, parallel, needs, trigger), Options{})
		if err != nil {
			checkErrors(t, err)
			return
		}
		checkPlan(t, p)
		_ = p.String()
	})
}

func TestNeedOptionsInADirectoryOfPipelines(t *testing.T) {
	source := &Source{Dir: ".narwhal", Files: []Document{
		{Path: ".narwhal/a.yml", Data: []byte(`
jobs:
  build: {artifacts: {name: dist, paths: dist/}, steps: [{command: x}]}
  last:
    needs: [{job: build, artifacts: [dist]}, {job: absent, optional: true}, {job: b/*, optional: true, artifacts: [x]}]
    trigger: {repo: acme/deploy}
`)},
		{Path: ".narwhal/b.yml", Data: []byte("steps: [{command: x}]")},
	}}
	f, err := source.Read(Options{}, nil)
	if err != nil {
		t.Fatal(err)
	}
	p, err := f.Plan(onMain)
	if err != nil {
		t.Fatal(err)
	}
	last := p.Jobs[1]
	if !slices.Equal(last.NeedOf(&p.Jobs[0]).Artifacts, []string{"dist"}) || !last.NeedOf(&p.Jobs[2]).Optional ||
		last.Pipeline != "a" {
		t.Errorf("pipeline %q:\n%s", last.Pipeline, p)
	}
}
