package nativecheckout

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/steps"
)

var actionDir = flag.String("action", "",
	"rewrite testdata/results with the real action; the directory has its files in v4/ and v7/")

// scenario is a job whose result is compared with that of the real action.
type scenario struct {
	event string
	// earlier runs on the remote after the build's first fetch, as an earlier job.
	earlier string
	// steps has the inputs of each checkout, or a script after "run:".
	steps []string
	// noToken runs the native checkout without the token that the action requires.
	noToken bool
}

const (
	bump     = "commit bumped; git tag -am v5 v5; "
	pushBump = "run:" + bump + "git push -q origin HEAD:main v5"
	bumpNow  = "run: cd $REMOTE; " + bump
)

var scenarios = map[string]scenario{
	"push":              {"push", "", []string{""}, false},
	"push-depth":        {"push", "", []string{"fetch-depth=2"}, false},
	"push-history":      {"push", "", []string{"fetch-depth=0"}, false},
	"push-tags":         {"push", "", []string{"fetch-tags=true"}, false},
	"push-tags-depth":   {"push", "", []string{"fetch-tags=true fetch-depth=2"}, false},
	"push-sha":          {"push", "", []string{"ref=SHA persist-credentials=false"}, false},
	"push-path":         {"push", "", []string{"path=sub/dir"}, false},
	"push-late-depth":   {"push", "", []string{"late:fetch-depth=2"}, false},
	"push-cone":         {"push", "", []string{"sparse-checkout=b"}, false},
	"push-patterns":     {"push", "", []string{"sparse-checkout=/a/one sparse-checkout-cone-mode=false"}, false},
	"push-filter":       {"push", "", []string{"filter=blob:none fetch-depth=0"}, false},
	"push-other-branch": {"push", "", []string{"ref=topic"}, false},
	"push-other-tag":    {"push", "", []string{"ref=v1"}, false},
	"push-missing-ref":  {"push", "", []string{"ref=v"}, false},

	"tag":         {"tag", "", []string{""}, false},
	"tag-history": {"tag", "", []string{"fetch-depth=0"}, false},
	"tag-name":    {"tag", "", []string{"ref=refs/tags/v3"}, false},
	"tag-moved":   {"tag", "git tag -fam v3 v3 v2", []string{"fetch-depth=0"}, false},

	"pull":         {"pull", "", []string{""}, false},
	"pull-depth":   {"pull", "", []string{"fetch-depth=2"}, false},
	"pull-history": {"pull", "", []string{"fetch-depth=0"}, false},
	"pull-merge":   {"pull", "", []string{"ref=refs/pull/7/merge"}, false},
	"pull-head":    {"pull", "", []string{"ref=refs/pull/7/head"}, false},
	"pull-sha":     {"pull", "", []string{"ref=SHA fetch-depth=0"}, false},
	"pull-base":    {"pull", "", []string{"ref=main"}, false},
	"pull-other":   {"pull", "", []string{"ref=refs/pull/8/head"}, false},
	"fork":         {"fork", "", []string{""}, false},
	"fork-branch":  {"fork", "", []string{"repository=fork/api ref=topic"}, false},
	"fork-head":    {"fork", "", []string{"ref=refs/pull/8/head"}, false},

	"after-job":           {"push", bump, []string{""}, false},
	"after-job-history":   {"push", bump, []string{"fetch-depth=0"}, false},
	"after-job-sha":       {"push", bump, []string{"ref=SHA fetch-depth=0"}, false},
	"after-job-name":      {"push", bump, []string{"ref=main"}, false},
	"after-job-full-name": {"push", bump, []string{"ref=refs/heads/main"}, false},
	"after-job-late-name": {"push", bump, []string{"late:ref=main"}, false},
	"after-job-tags":      {"push", bump, []string{"ref=main fetch-tags=true"}, false},
	"after-job-pull":      {"pull", "git checkout -q topic; " + bump, []string{"ref=topic"}, false},
	"after-step-name":     {"push", "", []string{"", pushBump, "ref=main"}, false},
	"after-step-history":  {"push", "", []string{bumpNow, "fetch-depth=0"}, false},

	"again":         {"pull", "", []string{"", "run: touch a/new; git config user.name me; git tag mine", "ref=topic"}, false},
	"again-dirty":   {"pull", "", []string{"ref=topic", "run: touch a/new; echo >>a/one", "clean=false"}, false},
	"again-history": {"push", "", []string{"", "fetch-depth=0"}, false},
	"again-dense":   {"push", "", []string{"sparse-checkout=b", ""}, false},
	"over-files":    {"push", "", []string{"run: touch before", "clean=false"}, false},

	"linked":           {"linked", "", []string{""}, false},
	"linked-flat":      {"linked", "", []string{"submodules=true"}, false},
	"linked-recursive": {"linked", "", []string{"submodules=recursive fetch-depth=0"}, false},
	"linked-again":     {"linked", "", []string{"submodules=true", "run: touch lib/new", "submodules=recursive"}, false},
	"linked-lfs":       {"linked", "", []string{"lfs=true"}, false},
	"linked-late":      {"linked", "", []string{"late:submodules=recursive lfs=true"}, false},

	"public":         {"push", "", []string{"repository=fork/api persist-credentials=false"}, true},
	"public-history": {"push", "", []string{"repository=fork/api ref=v2 fetch-depth=0 persist-credentials=false"}, true},
}

// TestResultsAreThoseOfTheAction compares the native checkout with results that the real action has produced.
func TestResultsAreThoseOfTheAction(t *testing.T) {
	needs.Time(t)
	needs.Packages(t, "git-lfs")
	for name, s := range scenarios {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s.compare(t, name, "v4", "v7")
		})
	}
}

// TestCommonResults is the part of that test for the gate.
func TestCommonResults(t *testing.T) {
	for _, name := range []string{"pull", "after-job-name", "after-step-name", "public"} {
		if *actionDir == "" {
			t.Run(name, func(t *testing.T) { scenarios[name].compare(t, name, "v4") })
		}
	}
}

// newerSection separates the result of v4 from the lines that differ in v7.
const newerSection = "-- v7 --\n"

func (s scenario) compare(t *testing.T, name string, versions ...string) {
	path := filepath.Join("testdata", "results", name+".txt")
	if *actionDir != "" {
		v4, v7 := s.result(t, "v4"), s.result(t, "v7")
		must(t, os.WriteFile(path, []byte(strings.Join(v4, "")+newerSection+strings.Join(changes(v4, v7), "")), 0o644))
		return
	}

	data, err := os.ReadFile(path)
	must(t, err)
	older, newer, _ := strings.Cut(string(data), newerSection)
	v4 := slices.Collect(strings.Lines(older))

	for _, version := range versions {
		got, want := changes(v4, s.result(t, version)), map[string]string{"v7": newer}[version]
		if strings.Join(got, "") != want {
			t.Errorf("%s differs from the action's v4 in\n%s\nwant\n%s", version, strings.Join(got, ""), want)
		}
	}
}

// changes returns the lines that only one result has, with a sign.
func changes(from, to []string) (lines []string) {
	for _, line := range from {
		if !slices.Contains(to, line) {
			lines = append(lines, "-"+line)
		}
	}
	for _, line := range to {
		if !slices.Contains(from, line) {
			lines = append(lines, "+"+line)
		}
	}
	return lines
}

// result runs the scenario, and returns the lines that describe its last checkout.
func (s scenario) result(t *testing.T, version string) []string {
	j := newJob(t)
	j.uses = "actions/checkout@" + version
	j.private = !s.noToken
	if s.event == "linked" {
		j.onRemote(submoduleHistory)
		s.event = "push"
	}
	j.setEvent(s.event)
	if s.noToken {
		j.github = j.github.With("token", expr.Str(""))
	}

	checkouts := slices.DeleteFunc(slices.Clone(s.steps), func(step string) bool { return strings.HasPrefix(step, "run:") })
	if s.earlier != "" {
		j.stage(checkouts...)
		j.Job.Checkout = t.TempDir()
		j.onRemote(s.earlier)
	}
	if *actionDir == "" {
		j.stage(checkouts...)
	}

	var last *steps.NativeStep
	for _, step := range s.steps {
		var err error
		if script, ok := strings.CutPrefix(step, "run:"); ok {
			j.sh(j.workspace, script)
			j.started = true
		} else if *actionDir != "" {
			last, err = j.tryAction(filepath.Join(*actionDir, version), step)
		} else {
			last, _, err = j.try(step)
		}

		if err != nil {
			t.Log(err)
			return []string{"the step fails\n"}
		}
	}
	return j.describe(last, filepath.Join(j.workspace, j.with(checkouts[len(checkouts)-1]).Get("path").String()))
}

var (
	tokenFileID = regexp.MustCompile(tokenFilePrefix + `[0-9a-f-]+`)
	// The native checkout has all objects, so it is no partial clone.
	partialClone = regexp.MustCompile(` (remote\.origin\.(promisor|partialclonefilter)|core\.repositoryformatversion)=\S+`)
)

// describe returns the lines of testdata/describe.sh for a checkout and its submodules, with the outputs of its step and the
// effect of the post step.
func (j *job) describe(step *steps.NativeStep, dir string) []string {
	script, err := filepath.Abs("testdata/describe.sh")
	must(j, err)

	text := fmt.Sprintf("outputs: %s %s\n", step.Outputs["ref"], j.sh(dir, "git log -1 --format=%s "+step.Outputs["commit"]))
	text += j.sh(dir, `sh `+script+`; git submodule -q foreach --recursive 'sh `+script+` | sed "s|^|$name |"'`) + "\n"

	if step.Post != nil {
		must(j, step.Post(j.Context()))
	}
	text += "files with the token at the end: " + j.sh(dir, "grep -rl "+Login(token)+" . "+j.Job.Temp+" | wc -l") + "\n"

	text = partialClone.ReplaceAllString(tokenFileID.ReplaceAllString(text, tokenFilePrefix+"ID"), "")
	names := strings.NewReplacer(j.server.URL, "SERVER", j.workspace, "WORKSPACE", j.Job.Temp, "TEMP", Login(token), "LOGIN")
	return slices.Collect(strings.Lines(names.Replace(text)))
}
