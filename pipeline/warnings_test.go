package pipeline

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

const oneStep = "\nsteps: [{command: x}]\n"

func mustRead(t *testing.T, text string) *File {
	t.Helper()
	f, err := Read("narwhal.yml", []byte(text), Options{})
	if err != nil {
		t.Fatalf("%q: %v", text, err)
	}
	return f
}

func mustPlan(t *testing.T, text string, facts Facts) Pipeline {
	t.Helper()
	p, err := mustRead(t, text).Plan(facts)
	if err != nil {
		t.Fatalf("%q: %v", text, err)
	}
	return p
}

// In each file, ▸ marks the position of the only warning.
func TestWarnings(t *testing.T) {
	for text, want := range map[string]string{
		`when: {branch: ▸! main}`:                       "drops it",
		`when: {branch: ▸! [main, dev]}`:                "drops it",
		`env: {A: é, B: ▸&a ! b}`:                       "drops it",
		"env:\r\n  A: é\r\n  B: ▸!":                     "drops it",
		"env:\r  A: a\r  B: ▸! 'b'":                     "drops it",
		"steps:\n- command: ▸! grep x":                  "narwhal keeps it",
		`steps: [{command: ▸"a && b\nc"}]`:              "does not fail the step",
		"steps:\n- command: ▸|\n    ! grep x\n    make": "cannot fail the step",

		`when: {path: ▸'src\**'}`:                         "separate directories",
		`when: {path: ▸'.*\.go$'}`:                        "regular expressions",
		`when: {path: ▸"src/**, docs/**"}`:                "as a list",
		`when: {path: ["**", ▸"! docs/**"]}`:              "space",
		`when: {path: [▸"!src/gen/", src]}`:               "overridden",
		`when: {path: [▸docs/a.md, "!**/*.md"]}`:          "overridden",
		`when: {path: ["!docs/**", ▸"src/**"]}`:           "no effect",
		`when: {branch: ▸refs/heads/main}`:                "prefix",
		`when: {branch: ▸"main, dev"}`:                    "as a list",
		`when: {branch: ▸"main|dev"}`:                     "as a list",
		`when: {branch: ▸release/}`:                       "append",
		`when: {tag: ▸/^v.*/}`:                            "regular expressions",
		`artifacts: {paths: [▸"!dist/*.map", dist]}`:      "before it",
		`artifacts: {paths: [dist, ▸"!*.map"]}`:           "before it",
		`artifacts: {paths: dist/, exclude: ▸"*.map"}`:    "matches nothing",
		`artifacts: {paths: dist, exclude: ▸"!dist/a"}`:   "part of the file name",
		`artifacts: {paths: ▸"dist/[a"}`:                  "not closed",
		`artifacts: {reports: {junit: ▸"out/**.xml"}}`:    "between slashes",
		`cache: [{key: k, paths: [▸"!~/.m2/x"]}]`:         "before it",
		`cache: [{key: ▸"${checksum:a,b}", paths: x}]`:    "one pattern",
		`cache: [{key: ▸"${checksum:!a}", paths: x}]`:     "no exclusions",
		`cache: [{key: ▸"k-${checksum:src/}", paths: x}]`: "directory",

		`env: {PATH: ▸"/opt/bin:$PATH"}`:                            `export PATH=`,
		`env: {V: ▸$(git describe)}`:                                `export V=`,
		`env: {GOPATH: ▸~/go}`:                                      "~ is not expanded",
		`env: {app: api, B: ▸$app-1}`:                               "write ${app}",
		`image: ▸api:$NARWHAL_COMMIT`:                               "write ${NARWHAL_COMMIT}",
		`cache: [{key: k, paths: [▸$HOME/.cache]}]`:                 "write ~/",
		`entrypoint: [env, ▸A=$HOME]`:                               "not expanded",
		`artifacts: {paths: ▸$PWD/dist}`:                            "starts in the workspace",
		`services: [{name: a, image: a, command: [a, ▸$USER]}]`:     "not expanded",
		`jobs: {a: {matrix: {d: [▸$HOME]}, steps: [{command: x}]}}`: "not expanded",
		`steps: [{command: x, env: {A: ▸$TOKEN}}]`:                  `export A=`,
	} {
		before, after, _ := strings.Cut(text, "▸")
		lines := strings.FieldsFunc(before, func(c rune) bool { return c == '\n' || c == '\r' })
		line, column := len(lines), len([]rune(lines[len(lines)-1]))+1
		if !strings.Contains(text, "steps:") {
			after += oneStep
		}
		for _, bom := range []string{"", "\ufeff"} {
			got := mustRead(t, bom+before+after).Warnings
			if len(got) != 1 || got[0].Line != line || got[0].Column != column || !strings.Contains(got[0].Message, want) {
				t.Errorf("%q: got %q, want %d:%d with %q", text, got, line, column, want)
			}
		}
	}
}

func TestNoFalseWarnings(t *testing.T) {
	for _, text := range []string{
		`env: {A: "! b", B: a ! b, C: !!str 1} # ! x`,
		`env: {HASH: $2a$10$abc, PW: pa$word, RPATH: $ORIGIN/lib, RE: "^a$", MAKE: $(CC), PID: $$HOME}`,
		`name: print $HOME`,
		`inputs: {a: {description: "instead of $HOME"}}`,
		`services: [{name: a, image: a, command: [sh, -ec, "echo $HOME"], ready: {command: echo $HOME}}]`,
		`services: [{name: a, image: a, entrypoint: [sh, -c, "serve $HOME $(id -u)"]}]`,
		`when: {path: [src/, ./docs/**, "My Documents/*.txt", "!**/*.md", docs/api.md]}`,
		`when: {path: ["!docs/**", "docs/api/**"]}`,
		`when: {path: ["!**/*.md", "docs/**"]}`,
		`when: {path: ["src/**", "!src/*"]}`,
		`when: {branch: ["**", "!wip/*"]}`,
		`when: {env: {NARWHAL_REF: refs/heads/main}}`,
		`artifacts: {paths: [dist, "!dist/*.map", "{a/,b}/*", '\[x\]'], exclude: ["**/*.o", ./dist/tmp/]}`,
		`artifacts: {paths: [., "${NARWHAL_TAG}x"], exclude: "*.map"}`,
		`cache: [{key: "${checksum:**/go.sum}", paths: [~/.m2, "!~/.m2/repository/com/acme"]}]`,
		"x-c: &c |\n  make\n  ! grep a || exit 1\n  ! grep b\n  # done\nsteps: [{command: *c}]",
	} {
		if !strings.Contains(text, "steps:") {
			text += oneStep
		}
		if got := mustRead(t, text).Warnings; len(got) > 0 {
			t.Errorf("%q: %v", text, got)
		}
	}
}

func TestBangReachesTheShell(t *testing.T) {
	p := mustPlan(t, "steps:\n- commands:\n  - ! grep -q a b\n  - &x ! true\n  - *x\n  - '! c'\n  - ! 'd: e'\n", onMain)
	want := []string{"! grep -q a b", "! true", "! true", "! c", "d: e"} // Ruby writes "!" before quoted strings
	if got := p.Jobs[0].Steps[0].Command; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestPathFilterSpellings(t *testing.T) {
	for globs, want := range map[string]bool{
		`src/`: true, `src`: true, `./src/**`: true, `./src/`: true, `src//lib/./*.c`: true, `.`: true, `./`: true,
		`"**/lib"`: true, `"s*/"`: true, `src/lib/a.c`: true, `"!docs/"`: true,
		`sr`: false, `lib/`: false, `src/*`: false, `src/lib/a.c/`: false,
		`"!src/"`: false, `"!./src"`: false, `[src, "!src/lib"]`: false,
	} {
		facts := onMain
		facts.Changed, facts.ChangedKnown = []string{"src/lib/a.c"}, true
		if skip := mustPlan(t, "when: {path: "+globs+"}"+oneStep, facts).Jobs[0].Skip; (skip == "") != want {
			t.Errorf("%s: skip is %q, want it to run: %v", globs, skip, want)
		}
	}
}

func TestPlanWarningsAreBounded(t *testing.T) {
	text := "env:\n"
	for i := range 40 {
		text += fmt.Sprintf("  V%d: $HOME\n", i)
	}
	p := mustPlan(t, text+oneStep, onMain)
	shown := len(p.Warnings) - 1
	if shown < 1 || len(p.Warnings.Error()) > 2*maxPlanWarnings ||
		!strings.HasPrefix(p.Warnings[shown].Message, fmt.Sprint(40-shown, " more")) {
		t.Errorf("got %v", p.Warnings)
	}
	packed, err := p.Pack()
	if err != nil {
		t.Fatal(err)
	}
	if unpacked, err := Unpack(packed); err != nil || unpacked.Warnings != nil {
		t.Errorf("a packed plan has a field that older nodes reject: %v, %v", unpacked, err)
	}
}

func TestBooleanSpellings(t *testing.T) {
	for text, want := range map[string]bool{"True": true, "TRUE": true, "False": false, "FALSE": false} {
		p := mustPlan(t, strings.ReplaceAll(`
inputs: {a: {type: boolean, default: X}, b: {default: X}}
schedule: [{cron: "@daily", inputs: {a: X, b: X}}]
clone: {lfs: X}`, "X", text)+oneStep, onMain)
		job, inputs := p.Jobs[0], p.Schedules[0].Inputs
		if job.Clone.LFS != want || job.Env["INPUT_A"] != fmt.Sprint(want) || inputs["a"] != fmt.Sprint(want) ||
			job.Env["INPUT_B"] != text || inputs["b"] != text {
			t.Errorf("%s: got %v", text, p)
		}
	}
}

func TestSundayAsSeven(t *testing.T) {
	for field, want := range map[string]string{
		"7": "Sun", "0": "Sun", "5-7": "Fri Sat Sun", "1,7": "Mon Sun", "1-7/2": "Mon Wed Fri Sun", "2-7/2": "Tue Thu Sat",
		"0-7": "Mon Tue Wed Thu Fri Sat Sun", "SAT-SUN": "Sat Sun", "sat-7": "Sat Sun", "*/7": "Sun", "sun-sun": "Sun",
		"8": "", "7-1": "", "5-7/0": "", "x-7": "", "5-7/x": "",
	} {
		s, err := ParseCron("0 3 * * " + field)
		var days []string
		if err == nil {
			monday := time.Date(2024, 1, 1, 0, 0, 0, 0, time.UTC)
			for at := s.Next(monday); at.Day() <= 7; at = s.Next(at) {
				days = append(days, at.Format("Mon"))
			}
		}
		if got := strings.Join(days, " "); got != want {
			t.Errorf("%s: got %q (%v), want %q", field, got, err, want)
		}
	}
}

func TestUTF16File(t *testing.T) {
	text := "\xff\xfe" + strings.Join(strings.Split("steps:\r\n- command: make\r\n", ""), "\x00") + "\x00"
	if got := mustPlan(t, text, onMain).Jobs[0].Steps[0].Command; !slices.Equal(got, []string{"make"}) {
		t.Errorf("got %q", got)
	}
}

func TestListAliasInCommands(t *testing.T) {
	p := mustPlan(t, "x-a: &a [b, c]\nx-none: &none []\nsteps: [{commands: [a, *a, *none, &d [*a, d], *d]}]", onMain)
	if got := strings.Join(p.Jobs[0].Steps[0].Command, ","); got != "a,b,c,b,c,d,b,c,d" {
		t.Errorf("got %s", got)
	}
	for _, commands := range []string{"[a, [ -f x ]]", "[&none []]"} {
		if _, err := Read("", []byte("steps: [{commands: "+commands+"}]"), Options{}); err == nil {
			t.Errorf("%s was accepted, want an error", commands)
		}
	}
}

func TestPastedTextNamesTheCause(t *testing.T) {
	for text, want := range map[string]string{
		"```yaml\nsteps: [{command: x}]\n```\n": "f:1:1: invalid YAML: remove the Markdown code fence",
		"name:\u00a0a" + oneStep:                "f:1:6: invalid YAML: this is a no-break space",
	} {
		if _, err := Read("f", []byte(text), Options{}); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%q: got %v, want %s", text, err, want)
		}
	}
}
