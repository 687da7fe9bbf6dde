package pipeline

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/tools/txtar" // the parser in go-internal panics on "-- --"
	"pgregory.net/rapid"
)

// numberedFiles returns a tree in which narwhal.yml includes 0.yml, and text gives the content of each N.yml.
func numberedFiles(count int, text func(i int) string) memoryTree {
	tree := memoryTree{"narwhal.yml": "include: 0.yml\nsteps: [{command: a}]\n", fmt.Sprint(count, ".yml"): "{}"}
	for i := range count {
		tree[fmt.Sprint(i, ".yml")] = text(i)
	}
	return tree
}

func numberedLines(count int, format string) string {
	var b strings.Builder
	for i := range count {
		fmt.Fprintf(&b, format, i, i+1)
	}
	return b.String()
}

func TestReuseLimits(t *testing.T) {
	next := func(i int) string { return fmt.Sprintf("include: %d.yml\n", i+1) }
	aliases := "x-a: &a [" + strings.Repeat("a,", 200) + "]\nx-b: [" + strings.Repeat("*a,", 200) + "]\n"
	template := "jobs:\n  .t: {steps: [{commands: [" + strings.Repeat("a,", 1000) + "]}]}\n"
	for want, tree := range map[string]memoryTree{
		"files are nested more than 10": numberedFiles(maxIncludeDepth, next),
		"too many includes": numberedFiles(1, func(int) string {
			return "include: [" + strings.Repeat("1.yml,", maxIncludes) + "]"
		}),
		"100000 values in total": numberedFiles(3, func(i int) string { return next(i) + aliases }),
		"4 MiB in total": numberedFiles(5, func(i int) string {
			return next(i) + "# " + strings.Repeat("a", MaxSize-100)
		}),
		`after expanding aliases, inputs`: {
			"narwhal.yml": "include: {path: t.yml, inputs: {v: " + strings.Repeat("a", maxInputValue) + "}}",
			"t.yml":       "inputs: {v: }\nimage: " + strings.Repeat("${inputs.v}", 2000),
		},
		`after expanding aliases and "extends"`: {"narwhal.yml": template + numberedLines(200, "  j%d-%d: {extends: .t}\n")},
		"jobs are nested more than 10": {
			"narwhal.yml": "jobs:\n  j11: {steps: [{command: a}]}\n" + numberedLines(11, "  j%d: {extends: j%d}\n"),
		},
		"too many jobs in all pipelines": {
			".narwhal/a.yml": "jobs: {a: {parallel: 200, steps: [{command: a}]}}",
			".narwhal/b.yml": "jobs: {b: {parallel: 200, steps: [{command: a}]}}",
		},
	} {
		if _, err := tree.read(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %.300v, want an error with %q", err, want)
		}
	}
	if _, err := numberedFiles(maxIncludeDepth-1, next).read(); err != nil {
		t.Errorf("the deepest allowed include: %v", err)
	}
}

// A failure to fetch is not an error in the file, so the caller can retry. The inputs of a build need no fetch.
func TestIncludeThatCannotBeFetched(t *testing.T) {
	source, err := Find(memoryTree{"narwhal.yml": "inputs: {a: }\ninclude: {repo: a/b, ref: v1, path: c.yml}"}, "")
	if err != nil {
		t.Fatal(err)
	}
	errNetwork := errors.New("network")
	source.OpenRepo = func(string, string) (Tree, error) { return nil, errNetwork }
	if _, err := source.Read(Options{}, nil); !errors.Is(err, errNetwork) {
		t.Errorf("Read returned %v", err)
	}
	if inputs, err := source.Inputs(); err != nil || len(inputs) != 1 {
		t.Errorf("Inputs returned %v, %v", inputs, err)
	}
}

// TestIncludeInputsStayData checks that any value arrives unchanged, and never in the text of a command.
func TestIncludeInputsStayData(t *testing.T) {
	parts := []string{"$", "{", "}", "${", "${inputs.v}", "'", `"`, " ", ": ", "#", "- ", "*a", "&a", "!", `\`, "é", "null", "|", ",", "["}
	rapid.Check(t, func(rt *rapid.T) {
		value := strings.Join(rapid.SliceOfN(rapid.SampledFrom(parts), 0, 6).Draw(rt, "value"), "")
		f, err := memoryTree{
			"narwhal.yml": "include: {path: a.yml, inputs: {w: " + strconv.Quote(escapeRefs(value)) + "}}",
			"a.yml":       "inputs: {w: }\ninclude: {path: b.yml, inputs: {v: \"${inputs.w}\"}}",
			"b.yml":       "inputs: {v: }\nenv:\n  V: ${inputs.v}{x}\nsteps:\n  - command: echo ${inputs.v}\n",
		}.read()
		if err != nil {
			rt.Fatal(err)
		}
		p, err := f.Plan(onMain)
		if err != nil {
			rt.Fatal(err)
		}
		job, step := p.Jobs[0], p.Jobs[0].Steps[0]
		if job.Env["V"] != value+"{x}" || step.Env["INCLUDE_V"] != value || step.Command[0] != "echo ${INCLUDE_V}" {
			rt.Fatalf("the value %q gives\n%s", value, p)
		}
		checkExpansion(t, f)
	})
}

// FuzzInclude reads a txtar archive as a repository. It looks for panics, malformed errors, results that differ between
// two calls, and expansions with another plan.
func FuzzInclude(f *testing.F) {
	for _, script := range reuseScripts(f) {
		_, trees := reuseCases(script)
		for _, tree := range trees {
			var archive txtar.Archive
			for _, name := range slices.Sorted(maps.Keys(tree)) {
				archive.Files = append(archive.Files, txtar.File{Name: name, Data: []byte(tree[name])})
			}
			f.Add(txtar.Format(&archive))
		}
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		tree := memoryTree{}
		for _, file := range txtar.Parse(data).Files {
			tree[file.Name] = string(file.Data)
		}
		for name := range tree {
			if _, err := tree.ReadDir(name); err == nil || strings.Contains(name, "//") || strings.HasSuffix(name, "/") {
				return // git has no such tree
			}
		}
		file, err := tree.read()
		if _, again := tree.read(); !reflect.DeepEqual(err, again) {
			t.Fatalf("Read is not deterministic: %v and %v", err, again)
		}
		if _, invalid := errors.AsType[Errors](err); invalid {
			checkErrors(t, err)
		}
		if err == nil {
			planText(t, file, onMain)
			checkExpansion(t, file)
		}
	})
}
