package pipeline

import (
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/forge/activity"
)

func TestExcludedLabelIsTestedAgainstCurrentLabels(t *testing.T) {
	const file = `jobs:
  guarded: {when: {event: pull_request, action: [labeled, unlabeled], label: "!hold"}, steps: [{command: x}]}
  preview: {when: {event: pull_request, action: [labeled, unlabeled], label: [go, "!hold"]}, steps: [{command: x}]}
  remove: {when: {event: pull_request, action: unlabeled, label: [go, "!keep"]}, steps: [{command: x}]}`

	for _, tt := range []struct{ action, changed, labels, want string }{
		{"labeled", "bug", "hold bug", ""},
		{"labeled", "go", "hold go", ""},
		{"labeled", "go", "go", "guarded preview"},
		{"labeled", "bug", "go bug", "guarded"},
		{"unlabeled", "hold", "bug", "guarded"},
		{"unlabeled", "hold", "go", "guarded preview"},
		{"unlabeled", "go", "hold", "remove"},
		{"unlabeled", "keep", "go", "guarded"},
	} {
		facts := parseFacts(t, "pr=main")
		facts.Action = tt.action
		facts.Labels = strings.Fields(tt.labels)
		facts.Activity = &activity.Activity{Subjects: []string{tt.changed}}

		if got := plannedJobs(planWith(t, file, facts)); got != tt.want {
			t.Errorf("%+v: runs %q", tt, got)
		}
	}
}

func TestPathFilterMatchesInsideChangedSubmodule(t *testing.T) {
	for globs, want := range map[string]bool{
		`vendor/lib`: true, `vendor/lib/`: true, `vendor/lib/src/*.c`: true, `"*/lib/a"`: true, `"**/*.c"`: true,
		`vendor/lib/src, "!**/*.md"`: true, `vendor/lib/**, "!vendor/lib/docs"`: true,
		`vendor/library/**`: false, `vendor/*.c`: false, `"*.c"`: false, `vendor, "!vendor/lib"`: false,
		`"!vendor/*"`: false,
	} {
		file := "when: {path: [" + globs + "]}\nsteps: [{command: x}]"
		job := planWith(t, file, parseFacts(t, "changed=vendor/lib,vendor/lib/")).Jobs[0]
		if runs := job.Skip == ""; runs != want {
			t.Errorf("%s: runs = %t", globs, runs)
		}
	}

	if planWith(t, "env: {A: a/}\nwhen: {env: {A: a/b}}\nsteps: [{command: x}]", onMain).Jobs[0].Skip == "" {
		t.Error("a variable is matched like a submodule")
	}
}

func TestIgnoredJobHasWarning(t *testing.T) {
	const steps = "{steps: [{command: x}]}"
	for jobs, want := range map[string]int{
		"x-compile: " + steps + ", a: " + steps:                1,
		"x-compile: &unused " + steps + ", a: " + steps:        1,
		"a: &a " + steps + ", x-compile: *a":                   1,
		"a: " + steps + ", x-compile: {extends: a}":            1,
		"x-base: &base " + steps + ", a: {<<: *base}":          0,
		"x-base: {steps: &s [{command: x}]}, a: {steps: *s}":   0,
		"x-note: {owner: platform}, x-text: note, a: " + steps: 0,
	} {
		if got := planWith(t, "jobs: {"+jobs+"}", onMain).Warnings; len(got) != want {
			t.Errorf("%s: warnings = %v, want %d", jobs, got, want)
		}
	}
}
