package pipeline

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
)

const validSteps = "\nsteps: [{command: make}]\n"

// fill returns head, as many lines as fit within MaxSize, and a valid step.
func fill(head string, line func(i int) string) string {
	var b strings.Builder
	b.WriteString(head)
	for i := 0; ; i++ {
		s := line(i)
		if b.Len()+len(s)+len(validSteps) > MaxSize {
			return b.String() + validSteps
		}
		b.WriteString(s)
	}
}

// bombs returns malicious files, each with a substring of its expected error.
func bombs() map[string][2]string {
	laughs := "x-0: &a0 [ha, ha, ha, ha, ha, ha, ha, ha, ha, ha]\n"
	merges := "x-0: &a0 {A: b, C: d}\n"
	for i := 1; i < 30; i++ {
		laughs += fmt.Sprintf("x-%d: &a%d [%s]\n", i, i, strings.TrimSuffix(strings.Repeat(fmt.Sprintf("*a%d, ", i-1), 10), ", "))
		merges += fmt.Sprintf("x-%d: &a%d {<<: [%s]}\n", i, i, strings.TrimSuffix(strings.Repeat(fmt.Sprintf("*a%d, ", i-1), 10), ", "))
	}
	big := strings.Repeat("x", 900<<10)
	var links strings.Builder
	links.WriteString("x-0: &a0 {A: b}\n")
	for i := 1; i < 20000; i++ {
		fmt.Fprintf(&links, "x-%d: &a%d {<<: *a%d}\n", i, i, i-1)
	}
	chain := links.String()
	env := "env:\n"
	for i := range 2000 {
		env += fmt.Sprintf("  V%d: x\n", i)
	}
	jobs := "jobs:\n"
	for i := range maxJobs {
		jobs += fmt.Sprintf("  j%d: {steps: [{command: a}]}\n", i)
	}
	return map[string][2]string{
		"laughs":                   {laughs + validSteps, "more than 100000 values"},
		"laughs at the size limit": {fill(laughs, func(int) string { return "#" + strings.Repeat("x", 1000) + "\n" }), "more than 100000 values"},
		"merges":                   {merges + "env: *a29" + validSteps, "more than 100000 values"},
		"merge chain":              {chain + "env: *a19999" + validSteps, "more than 64 levels deep"},
		"text":                     {"x-a: &a " + big + "\nx-b: [*a, *a, *a, *a, *a]" + validSteps, "larger than 4 MiB"},
		"text in steps":            {"x-a: &a " + big + "\nsteps: [{commands: [*a, *a, *a, *a, *a]}]\n", "larger than 4 MiB"},
		"env in jobs":              {env + jobs, "the jobs up to this one have more than 400000 values after expanding"},
		"cycle":                    {"x-a: &a [*a]" + validSteps, "inside its own anchor"},
		"cycle through a merge":    {"env: &a {<<: *a}" + validSteps, "inside its own anchor"},
		"brackets":                 {strings.Repeat("[", MaxSize), "exceeded max depth"},
		"balanced brackets":        {"x-a: " + strings.Repeat("[", 9000) + strings.Repeat("]", 9000) + validSteps, "more than 64 levels deep"},
		"dashes":                   {strings.Repeat("- ", MaxSize/2), "exceeded max depth"},
		"questions":                {strings.Repeat("? ", 9000), "more than 64 levels deep"},
		"items":                    {fill("x-a:\n", func(int) string { return "-\n" }), "more than 100000 values"},
		"short keys":               {fill("", func(i int) string { return fmt.Sprintf("%x:\n", i) }), "more than 100000 values"},
		"unknown keys":             {fill("", func(i int) string { return fmt.Sprintf("imag%025d: v\n", i) }), "unknown key"},
		"long key":                 {strings.Repeat("k", 900<<10) + ": v" + validSteps, "invalid YAML"},
		"long explicit key":        {"? " + strings.Repeat("k", 900<<10) + "\n: v" + validSteps, "unknown key"},
		"comments":                 {fill("x-a:\n", func(int) string { return "- a\n#\n" }), "more than 100000 values"},
		"too large":                {strings.Repeat("#", MaxSize+1), "the limit is 1048576"},
	}
}

// TestYAMLBombs checks that each bomb is rejected, using memory proportional to the file and not to its expansion.
// Most would expand to gigabytes, and the "billion laughs" file to 10^30 values.
func TestYAMLBombs(t *testing.T) {
	const limit = 400 << 20 // total allocations; about a third is live at once
	for name, bomb := range bombs() {
		t.Run(name, func(t *testing.T) {
			data := []byte(bomb[0])
			var before, after runtime.MemStats
			runtime.GC()
			runtime.ReadMemStats(&before)
			_, err := plan("narwhal.yml", data, Options{})
			runtime.ReadMemStats(&after)
			if err == nil {
				t.Fatal("the file was accepted, want an error")
			}
			checkErrors(t, err)
			if !strings.Contains(err.Error(), bomb[1]) {
				t.Errorf("got %.300s, want %q", err, bomb[1])
			}
			used := after.TotalAlloc - before.TotalAlloc
			t.Logf("%d KiB in, %d MiB allocated: %.120s", len(data)>>10, used>>20, err)
			if used > limit {
				t.Errorf("allocated %d MiB, want at most %d", used>>20, limit>>20)
			}
		})
	}
}

// Errors in a skipped job are normally ignored. Exhausting the expansion budget must still fail the plan, because
// the later jobs would otherwise be missing from it.
func TestSkippedJobExhaustsBudget(t *testing.T) {
	file := "inputs: {x: {}}\njobs:\n  other:\n    when: {branch: other}\n    env:\n"
	for i := range 100 {
		file += fmt.Sprintf("      V%d: %s\n", i, strings.Repeat("${inputs.x}", 15))
	}
	file += "    steps: [{command: a}]\n  first: {steps: [{command: a}]}\n  second: {needs: [first], steps: [{command: a}]}\n"
	f, err := Read("narwhal.yml", []byte(file), Options{})
	if err != nil {
		t.Fatal(err)
	}
	facts := sampleFacts
	facts.Inputs = map[string]string{"x": strings.Repeat("x", maxInputValue)}
	p, err := f.Plan(facts)
	if err == nil || !strings.Contains(err.Error(), expandedTooLarge) {
		t.Errorf("got %d jobs, %v", len(p.Jobs), err)
	}
}

// A pull request from a fork must not occupy the concurrency group of a deployment.
func TestForksUseSeparateConcurrencyGroups(t *testing.T) {
	f, err := Read("narwhal.yml", []byte("concurrency: ci\njobs:\n  a: {steps: [{command: a}]}\n  b: {concurrency: production, steps: [{command: a}]}\n"), Options{})
	if err != nil {
		t.Fatal(err)
	}
	for fork, want := range map[bool][2]string{
		false: {"ci", "production"},
		true:  {"ci (forks of acme/api)", "production (forks of acme/api)"},
	} {
		p, err := f.Plan(Facts{Repo: "acme/api", Event: "pull_request", Fork: fork})
		if err != nil {
			t.Fatal(err)
		}
		if got := [2]string{p.Jobs[0].Concurrency.Group, p.Jobs[1].Concurrency.Group}; got != want {
			t.Errorf("fork %v: %q, want %q", fork, got, want)
		}
	}
}

func TestEncodings(t *testing.T) {
	for _, c := range []struct{ name, file, want string }{
		{"NUL", "name: \u00f6\x00", "narwhal.yml:1:8: the file contains a NUL byte"},
		{"not UTF-8", "a: b\nname: \u00f6\xff", "narwhal.yml:2:8: the file is not valid UTF-8"},
		{"truncated UTF-16", "\xff\xfes\x00t", "narwhal.yml:1:1: the file is not valid UTF-8"},
		{"escape", "name: \x1b[31m", "narwhal.yml:1:7: control character U+001B"},
		{"BOM in the middle", "a: b\ufeff", "narwhal.yml:1:5: control character U+FEFF"},
		{"BOM at the start", "\ufeffsteps: [{command: a}]", ""},
		{"CRLF", "steps:\r\n- command: a\r\n", ""},
		{"CRLF with an error", "steps:\r\n- comand: a\r\n  command: b", "narwhal.yml:2:3: unknown key"},
		{"column in characters", "{name: \"\u00f6\u65e5\U0001f433\", imagee: x, steps: [{command: a}]}", "narwhal.yml:1:15: unknown key"},
		{"escaped bell character", `{name: "\a", steps: [{command: a}]}`, "control character"},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, err := plan("narwhal.yml", []byte(c.file), Options{})
			if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
				t.Errorf("got %v, want %q", err, c.want)
			}
		})
	}
}

func TestAtTheLimits(t *testing.T) {
	build := func(jobs, steps int) string {
		s := "jobs:\n"
		for i := range jobs {
			s += fmt.Sprintf("  j%d:\n    steps:\n", i)
			for k := range steps {
				s += fmt.Sprintf("      - command: echo %d\n", k)
			}
		}
		return s
	}
	all := "jobs:\n"
	for i := range maxJobs {
		all += fmt.Sprintf("  j%d: {needs: [%s], steps: [{command: a}]}\n", i, "j0")
	}
	for _, c := range []struct {
		name, file, want string
	}{
		{"256 jobs", build(maxJobs, 1), ""},
		{"257 jobs", build(maxJobs+1, 1), "too many jobs (257); the limit is 256"},
		{"1000 steps", build(1, maxSteps), ""},
		{"1000 steps in 200 jobs", build(200, 5), ""},
		{"1001 steps", build(7, 143), "too many steps in the file; the limit is 1000"},
		{"self", all, "job \"j0\" cannot depend on itself"},
		{"1 MiB of scripts", "steps:\n" + strings.Repeat("- command: |\n"+strings.Repeat("    echo 0123456789abcdef\n", 5000), 8), ""},
		{"a script of 127 KiB", "steps:\n- commands: [" + strings.Repeat("x", MaxScript-2) + ", x]\n", ""},
		{"script over the limit", "steps:\n- commands: [" + strings.Repeat("x", MaxScript-2) + ", xx]\n",
			"narwhal.yml:2:13: commands: the script is 130049 bytes; the limit is 130048 (127 KiB)"},
		{"service script over the limit", "services: [{name: a, image: b, command: " + strings.Repeat("x", MaxScript+1) + "}]\nsteps: [{command: x}]\n",
			"services.command: the script is 130049 bytes"},
		{"too many errors", "steps:\n" + strings.Repeat("- {comand: a}\n", 300), "too many errors"},
	} {
		t.Run(c.name, func(t *testing.T) {
			p, err := plan("narwhal.yml", []byte(c.file), Options{})
			if c.want == "" {
				if err != nil {
					t.Fatalf("%.300s", err)
				}
				checkPlan(t, p)
				return
			}
			if err == nil || !strings.Contains(err.Error(), c.want) {
				t.Fatalf("got %.300v, want %q", err, c.want)
			}
			checkErrors(t, err)
		})
	}
}

func TestFullyConnectedNeeds(t *testing.T) {
	var names []string
	for i := range maxJobs {
		names = append(names, fmt.Sprintf("j%d", i))
	}
	s := "x-all: &all [" + strings.Join(names, ", ") + "]\njobs:\n"
	for _, n := range names {
		s += fmt.Sprintf("  %s: {needs: *all, steps: [{command: a}]}\n", n)
	}
	_, err := plan("narwhal.yml", []byte(s), Options{})
	if err == nil || !strings.Contains(err.Error(), "dependency cycle") {
		t.Fatalf("got %.300v", err)
	}
	checkErrors(t, err)
}

// expandingFiles returns valid and invalid files whose plans would be far larger than the files themselves.
func expandingFiles() map[string]string {
	value := strings.Repeat("v", 60<<10)
	names := func(n int) string {
		var b strings.Builder
		for i := range n {
			fmt.Fprintf(&b, "%d,", i)
		}
		return b.String()
	}
	lines := func(head string, n int, line func(i int) string) string {
		var b strings.Builder
		b.WriteString(head)
		for i := range n {
			b.WriteString(line(i))
		}
		return b.String() + validSteps
	}
	double := "env:\n  A0: aaaaaaaaaa\n"
	for i := 1; i < 60; i++ {
		double += fmt.Sprintf("  A%d: ${A%d}${A%d}\n", i, i-1, i-1)
	}
	deep := "env:\n  A0: a\n"
	for i := 1; i < 5000; i++ {
		deep += fmt.Sprintf("  A%d: ${A%d}\n", i, i+1)
	}
	jobs := ""
	for i := range maxJobs {
		jobs += fmt.Sprintf("  j%d: {steps: [{command: a}]}\n", i)
	}
	var inputs strings.Builder
	for i := range maxInputs {
		fmt.Fprintf(&inputs, "i%d: {default: %s}, ", i, strings.Repeat("x", 4000))
	}
	aliases := "x-env: &env {A" + strings.ReplaceAll(names(800), ",", ": , A") + ": }\nx-step: &s {command: x, env: *env}\njobs:\n  a:\n" +
		"    matrix: {a: [" + names(16) + "], b: [" + names(16) + "]}\n    steps: [" + strings.Repeat("*s, ", 55) + "]\n"
	globs := strings.Repeat(`"*a*a*a*a*a*a*a*a*b", `, 90)
	return map[string]string{
		"one value, many times": "env: {A: " + value + "}\nname: a\nsteps: [{command: x, env: {B: \"" + strings.Repeat("${A}", 200000) + "\"}}]",
		"in labels":             lines("env: {A: "+value+"}\nlabels:\n", 40000, func(i int) string { return fmt.Sprintf("  l%d: ${A}\n", i) }),
		"doubled":               double + validSteps,
		"deep":                  deep + "  A5000: b" + validSteps,
		"unknown names":         lines("env:\n", 40000, func(i int) string { return fmt.Sprintf("  A%d: ${B%d}\n", i, i) }),
		"unknown among many":    lines("env:\n", 30000, func(i int) string { return fmt.Sprintf("  A%dAAAA: ${AA%dAAA}\n", i, i) }),
		"matrix of a script":    "jobs:\n  a:\n    matrix: {n: [" + names(256) + "]}\n    steps: [{command: " + strings.Repeat("x", 100<<10) + "}]",
		"matrix of steps":       "jobs:\n  a:\n    matrix: {n: [" + names(256) + "]}\n    steps: [" + strings.Repeat("{command: x}, ", 999) + "]",
		"matrix of lists":       "jobs:\n  a:\n    matrix: {a: [" + names(256) + "], b: [" + names(256) + "], c: [" + names(256) + "], d: [" + names(256) + "]}\n    steps: [{command: x}]",
		"matrix of excludes":    "jobs:\n  a:\n    matrix: {a: [" + names(64) + "], b: [" + names(64) + "], exclude: [" + strings.Repeat("{a: x}, ", 1024) + "]}\n    steps: [{command: x}]",
		"matrix in every job": fill("jobs:\n", func(i int) string {
			return fmt.Sprintf("  j%d: {matrix: {n: [%s]}, steps: [{command: x}]}\n", i, names(200))
		}),
		"top-level defaults in every job": "cache: [" + strings.Repeat("{key: a, paths: [a, b, c]}, ", 16) + "]\njobs:\n  a: {matrix: {n: [" + names(256) + "]}, steps: [{command: x}]}",
		"errors in every job":             strings.TrimSuffix(lines("labels:\n", 40, func(i int) string { return fmt.Sprintf("  \"? %d\": b\n", i) }), validSteps) + "\njobs:\n" + jobs,
		"globs":                           "when: {path: [" + globs + "]}\njobs:\n  a: {matrix: {n: [" + names(256) + "]}, steps: [{command: x}]}",
		"many inputs":                     "inputs: {" + strings.TrimSuffix(inputs.String(), ", ") + "}\njobs:\n  a: {matrix: {n: [" + names(256) + "]}, steps: [{command: x}]}",
		"inputs in every job":             "inputs: {a: {default: " + strings.Repeat("x", 4000) + "}, b: {default: " + strings.Repeat("x", 4000) + "}}\njobs:\n  a: {matrix: {n: [" + names(256) + "]}, steps: [{command: x}]}",
		"many variables":                  lines("env:\n", 40000, func(i int) string { return fmt.Sprintf("  A%d: b\n", i) }),
		"aliased steps in a matrix":       aliases,
		"variables in all steps":          strings.TrimSuffix(lines("env: {A: "+value+"}\nsteps:\n", 900, func(int) string { return "- {command: x, env: {B: \"${A}\", C: \"${A}\"}}\n" }), validSteps),
	}
}

// TestExpansionIsBounded checks that the memory use of Read and Plan stays bounded, even for a commit with very many
// changed paths.
func TestExpansionIsBounded(t *testing.T) {
	facts := onMain
	facts.ChangedKnown = true
	for i := range 20000 {
		facts.Changed = append(facts.Changed, fmt.Sprintf("%s%d", strings.Repeat("a", 200), i))
	}
	const limit = 500 << 20
	for name, file := range expandingFiles() {
		t.Run(name, func(t *testing.T) {
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			f, err := Read("narwhal.yml", []byte(file), Options{})
			result := "read and planned"
			if err == nil {
				var p Pipeline
				if p, err = f.Plan(facts); err == nil {
					checkPlan(t, p)
				}
			}
			runtime.ReadMemStats(&after)
			if err != nil {
				checkErrors(t, err)
				result, _, _ = strings.Cut(err.Error(), "\n")
			}
			used := after.TotalAlloc - before.TotalAlloc
			t.Logf("%d KiB in, %d MiB allocated: %.140s", len(file)>>10, used>>20, result)
			if used > limit {
				t.Errorf("allocated %d MiB, want at most %d", used>>20, limit>>20)
			}
		})
	}
}

// TestLongKeys checks that error messages truncate very long keys.
func TestLongKeys(t *testing.T) {
	key := strings.Repeat("k", 300_000)
	for _, file := range []string{
		"matrix:\n  ? " + key + "\n  : []",
		"matrix:\n  ? " + key + "\n  : [a, a, {}]",
		"matrix:\n  ? " + key + "\n  : " + "[" + strings.Repeat("a, ", maxJobs) + "a]",
		"matrix:\n  include:\n    - ? " + key + "\n      : {}",
		"env:\n  ? " + key + "\n  : {}",
		"env:\n  ? " + key + "\n  : " + strings.Repeat("v", maxEnvValue+1),
		"labels:\n  ? " + key + "\n  : {}",
		"when:\n  env:\n    ? " + key + "\n    : {}",
		"when:\n  env:\n    ? " + key + "\n    : x",
		"schedule:\n  - cron: 0 3 * * *\n    inputs:\n      ? " + key + "\n      : {}",
		"inputs:\n  ? " + key + "\n  : {}",
		"secrets: [" + key + ", NARWHAL]",
		"? " + key + "\n: x",
	} {
		text := "jobs:\n  one:\n    " + strings.ReplaceAll(file, "\n", "\n    ") + "\n    steps: [{command: x}]\n"
		for _, text := range []string{text, file + validSteps} {
			if err := errorText("narwhal.yml", text); len(err) > 20_000 {
				t.Errorf("%.40q…: the errors are %d bytes long: %.300s…", file, len(err), err)
			}
		}
	}
}

// errorText reads and plans a file and returns the error message, or "".
func errorText(name, text string) string {
	f, err := Read(name, []byte(text), Options{})
	if err == nil {
		_, err = f.Plan(Facts{})
	}
	if err == nil {
		return ""
	}
	return err.Error()
}
