package compat

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"

	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/release"
)

// TestScripts runs each script with each release, with the working tree, and with the release's CLI against a node of
// the working tree. Each command must keep the release's exit status and JSON. Added fields pass.
func TestScripts(t *testing.T) {
	t.Parallel()
	needs.Packages(t, "curl", "jq")
	files, err := filepath.Glob("testdata/scripts/*.txtar")
	if err != nil || len(files) == 0 {
		t.Fatalf("no scripts: %v", err)
	}

	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txtar"), func(t *testing.T) {
			t.Parallel()
			archive, err := txtar.ParseFile(file)
			must(t, err)
			s, err := parseScript(archive)
			must(t, err)
			guardScript(t, s)
		})
	}
}

func guardScript(t *testing.T, whole script) {
	// Without this check, a command with a mistake would fail in the same way everywhere, and pass.
	updated := runScript(t, whole, current, current)
	for i, step := range whole.steps {
		if exit := updated[i].fields[exitField]; (exit != "0") != step.fails {
			t.Errorf("line %d: %s: unexpected exit status %s\n%.2000s", step.line, step.command, exit, updated[i].output)
		}
	}

	for _, released := range releases {
		s := whole.supportedBy(released)
		if len(s.steps) == 0 {
			continue
		}

		t.Run(released.commit.Name(), func(t *testing.T) {
			t.Parallel()
			old := runScript(t, s, released, released)
			mixed := runScript(t, s, released, current)
			for i, step := range s.steps {
				released.reportBreaks(t, step.compare(released.commit, old[i].fields, updated[i].fields, mixed[i].fields),
					fmt.Sprintf(`Keep the result of %q. If it was wrong, add a line "corrects".`, step.command))
			}
		})
	}
}

var (
	// textFields are for people. They must remain, but their values may change.
	textFields = regexp.MustCompile(`\.(reason|message|detail|title|summary|hint)$`)

	// measuredFields depend on timing or on the host. They can be absent if they are zero, or not known yet.
	measuredFields = regexp.MustCompile(
		`\.(took|duration|usual|approval_wait|cpu_time|peak_memory|throttled|log_bytes|archive\.size)$`)

	listIndex = regexp.MustCompile(`\[\d+\]`)
)

// compare returns the differences from a release that no correction accepts, and the corrections that accept none.
func (s scriptStep) compare(c release.Commit, old, updated, mixed fieldSet) (breaks []string) {
	var needed []correction
	check := func(path string, got fieldSet, suffix string) {
		isReworded := textFields.MatchString(path) && got[path] != ""
		if got[path] == old[path] || isReworded || measuredFields.MatchString(path) {
			return
		}

		i := slices.IndexFunc(s.corrections, func(accepted correction) bool {
			return accepted == correction{c, path} || accepted == correction{c, listIndex.ReplaceAllString(path, "[]")}
		})
		if i >= 0 {
			needed = append(needed, s.corrections[i])
			return
		}
		breaks = append(breaks, fmt.Sprintf("line %d: %s%s", s.line, describeChange(path, old, got), suffix))
	}

	for path := range old {
		check(path, updated, "")
		if mixed[path] != updated[path] {
			check(path, mixed, " with the release's CLI")
		}
	}

	for _, unused := range missing(s.corrections, needed) {
		if unused.release == c {
			breaks = append(breaks, fmt.Sprintf("line %d: %s: unchanged; remove it from the correction", s.line, unused.field))
		}
	}
	return breaks
}

func TestScriptsDetectsBreaks(t *testing.T) {
	t.Parallel()
	s, err := parseScript(txtar.Parse([]byte(`narwhal build 1 --json
		corrects 9c40280 .jobs[].cause .id: a wrong result
		corrects b1312b20 .status: another`)))
	must(t, err)

	const before = `{"id": 1, "status": "passed", "reason": "a", "message": "a", "n": 1, "jobs": [{"cause": "a"}]}`
	const after = `{"id": 1, "status": "failed", "reason": "b", "added": 1, "n": "1", "jobs": [{"cause": "b"}, {}]}`
	wantBreaks(t,
		s.steps[0].compare(release.First, outputFields(0, before), outputFields(0, after), outputFields(1, before)),
		`line 1: .status: changed from "passed" to "failed"`,
		`line 1: .message: changed from "a" to nothing`,
		`line 1: .n: changed from 1 to "1"`,
		`line 1: .jobs.length: changed from 1 to 2`,
		`line 1: .id: unchanged; remove it from the correction`,
		`line 1: exit: changed from 0 to 1 with the release's CLI`,
	)

	for _, invalid := range []string{
		"# no command", "since main\ntrue", "true\ncorrects 9c40280 exit:", "true\ncorrects 9c40280: no field",
		"since b1312b20\ntrue\ncorrects 9c40280 exit: that release does not run it",
	} {
		if _, err := parseScript(txtar.Parse([]byte(invalid))); err == nil {
			t.Errorf("the script %q was accepted", invalid)
		}
	}
}
