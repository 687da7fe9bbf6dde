package nativeartifact

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/workflow/results"
)

var actionDir = flag.String("action", "",
	"rewrite testdata/results.txt with the real actions; the directory has their files in upload-artifact@v4/ and so on")

// versions has the "uses" of the two actions.
type versions struct{ upload, download string }

func version(major int) versions {
	return versions{fmt.Sprintf("%s@v%d", uploadAction, min(major, 7)), fmt.Sprintf("%s@v%d", downloadAction, major)}
}

const (
	upTop  = "up: name=top; path=top.txt"
	upLogs = "up: name=logs; path=logs"
)

// scenarios has the steps of jobs: an upload, a download or a script. job.step describes the inputs.
var scenarios = map[string][]string{
	"directory":       {"up: path=dist", "down: name=artifact; path=out"},
	"hidden":          {"up: path=dist/; include-hidden-files=True"},
	"hidden-root":     {"up: path=.cache"},
	"below-hidden":    {"up: path=.cache/go"},
	"workspace":       {"up: path=.|!dist|!links"},
	"file":            {"up: Name= a, é ; path=./dist/app"},
	"file-slash":      {"up: path=top.txt/"},
	"file-stars":      {"up: path=top.txt/**"},
	"one-match":       {"up: path=dist/*/deep/*.log"},
	"star":            {"up: path=dist/a*"},
	"stars":           {"up: path=**/*.log"},
	"directories":     {"up: path=dist/*/"},
	"braces":          {"up: path=dist/sub/*{1}*"},
	"several":         {"up: path=dist/sub/deep|# comment|| dist/app |dist/sub/deep/b.log"},
	"several-missing": {"up: path=dist/app|none/x"},
	"exclude":         {"up: path=dist|!**/*.map|!dist/sub|dist/sub/deep"},
	"home":            {"up: path=~/notes|~/.m2/jar"},
	"absolute":        {"up: path=WORKSPACE/top.txt|logs"},
	"links":           {"up: path=links"},
	"link-root":       {"up: path=links/file"},
	"large":           {"run: seq 100000 >large", "up: path=large", "down: name=artifact; path=out", "run: cmp large out/large"},

	"parent":       {"up: path=dist/../top.txt"},
	"no-path":      {"up: name=a"},
	"no-files":     {"up: path=dist/empty"},
	"no-files-err": {"up: path=none; if-no-files-found=error"},
	"below-file":   {"up: path=top.txt/x|logs"},
	"link-cycle":   {"run: ln -s cycle logs/cycle", upLogs},
	"colon":        {"run: touch logs/a:b", upLogs},
	"bad-name":     {"up: name=a/b; path=logs"},
	"empty-name":   {"up: name=; path=logs"},
	"bad-flag":     {upTop + "; overwrite=yes"},
	"bad-behavior": {upTop + "; if-no-files-found=fail"},
	"bad-level":    {upTop + "; compression-level=10"},
	"bad-input":    {upTop + "; other=1"},

	"options":        {upTop + "; if-no-files-found=ignore; compression-level=0; retention-days=3; overwrite=true"},
	"retention-zero": {upTop + "; retention-days=0"},
	"retention-long": {upTop + "; retention-days=91"},
	"archive":        {upTop + "; archive=true"},
	"conflict":       {upTop, upTop},
	"overwrite":      {upTop, "up: name=top; path=logs; overwrite=true"},

	"all":            {upTop, upLogs, "down: path=out"},
	"all-of-one":     {upTop, "down: path=out"},
	"all-of-none":    {"down: path=out"},
	"merge":          {upTop, upLogs, "down: path=out; merge-multiple=true"},
	"to-workspace":   {upLogs, "down: name=logs; repository=other/app; run-id=1"},
	"to-home":        {upTop, "down: name=top; path=~/out/"},
	"to-parent":      {upTop, "down: name=top; path=../out"},
	"pattern":        {upTop, upLogs, "up: name=.logs; path=top.txt", "down: path=out; pattern=*o*"},
	"pattern-hidden": {upTop, "up: name=.top; path=top.txt", "down: path=out; pattern=.*"},
	"pattern-none":   {upTop, "down: path=out; pattern=to"},
	"name-pattern":   {upTop, upLogs, "down: path=out; name=top; pattern=logs"},
	"id":             {upTop, upLogs, "down: path=out; artifact-ids=ID1; pattern=logs"},
	"ids":            {upTop, upLogs, "down: path=out; artifact-ids=ID2, ID1"},
	"id-missing":     {upTop, "down: path=out; artifact-ids=ID1,5"},
	"id-name":        {upTop, "down: name=top; artifact-ids=ID1"},
	"name-missing":   {upTop, "down: name=other"},
	"bad-merge":      {upTop, "down: merge-multiple=1"},
	"digest":         {upTop, "down: path=out; digest-mismatch=warn; skip-decompress=false"},
	"bad-digest":     {upTop, "down: digest-mismatch=fail"},
	"times":          {"run: touch -d 2001-01-01 top.txt", upTop, "down: name=top; path=out", "run: find out -type f -mtime -1"},
	"over-files": {
		upLogs, "run: mkdir out; seq 20 >out/test.log; chmod 700 out/test.log; ln out/test.log hard; ln -s ../top.txt out/nothing",
		"down: name=logs; path=out",
	},
}

// TestResultsAreThoseOfTheActions compares the native steps with results that the real actions have produced.
func TestResultsAreThoseOfTheActions(t *testing.T) {
	needs.Time(t)
	const file = "testdata/results.txt"
	recorded, err := os.ReadFile(file)
	must(t, err)

	var all strings.Builder
	for _, name := range slices.Sorted(maps.Keys(scenarios)) {
		t.Run(name, func(t *testing.T) {
			got := playVersions(t, name)
			all.WriteString(got)
			if *actionDir == "" && !strings.Contains(string(recorded), got) {
				t.Errorf("%s has another result than:\n%s", file, got)
			}
		})
	}

	if *actionDir != "" {
		must(t, os.WriteFile(file, []byte(all.String()), 0o644))
	}
}

// playVersions returns the result of a scenario for the first version, and for each that changes it.
func playVersions(t *testing.T, name string) (text string) {
	var last []string
	for major := 4; major <= 8; major++ {
		j := newJob(t, results.Config{})
		run := j.runNative
		if *actionDir != "" {
			run = j.runAction
		}

		if lines := j.play(version(major), scenarios[name], run); !slices.Equal(lines, last) {
			text += fmt.Sprintf("== %s, from v%d\n%s\n", name, major, strings.Join(lines, "\n"))
			last = lines
		}
	}
	return text + "\n"
}

func TestOtherStepsNeedTheAction(t *testing.T) {
	for _, script := range [][]string{
		{"up: path=top.tx?"},
		{"up: path=[t]op.txt"},
		{upTop + "; archive=false"},
		{"run: mkfifo logs/fifo", upLogs},
		{`run: touch 'logs/a\b'`, upLogs},
		{upTop, "down: github-token=secret"},
		{upTop, "down: skip-decompress=true"},
		{upTop, "down: pattern={top,logs}"},
		{upTop, "run: mkdir out; mkfifo out/top.txt", "down: path=out"},
	} {
		j := newJob(t, results.Config{})
		if lines := j.play(version(8), script, j.runNative); lines[0] != fmt.Sprint("step ", len(script), " ", needsAction) {
			t.Errorf("%q has the result %q", script, lines)
		}
	}
}

func TestOnlyComparedVersionsAreKnown(t *testing.T) {
	for uses, want := range map[string]bool{
		"Actions/upload-artifact@v4":                                         true,
		"https://github.com/actions/download-artifact@v8.0.1":                true,
		"actions/download-artifact@d3f86a106a0bac45b974a628896c90dbdf5c8093": true,
		"actions/upload-artifact@d3f86a106a0bac45b974a628896c90dbdf5c8093":   false,
		"actions/upload-artifact@v3":                                         false,
		"actions/upload-artifact@v4.3.0":                                     false,
		"actions/upload-artifact@v8":                                         false,
		"actions/upload-artifact@main":                                       false,
		"actions/upload-artifact/merge@v4":                                   false,
		"forgejo/upload-artifact@v4":                                         false,
		"https://forge.test/actions/upload-artifact@v4":                      false,
	} {
		if Knows(uses) != want {
			t.Errorf("%s: got %v", uses, !want)
		}
	}
}

func TestLinksDoNotReachTheSupervisor(t *testing.T) {
	private, err := os.CreateTemp(t.TempDir(), "private")
	must(t, err)
	defer private.Close()
	must(t, os.Remove(private.Name()))
	_, err = private.WriteString("private")
	must(t, err)

	for _, target := range []string{fmt.Sprint("/proc/self/fd/", private.Fd()), "/proc/self/comm"} {
		j := newJob(t, results.Config{})
		j.play(version(8), []string{upTop, "run: mkdir out; ln -s " + target + " out/top.txt"}, j.runNative)

		if j.runNative(j.step(version(8).upload, "path=out")) || j.runNative(j.step(version(8).download, "name=top; path=out")) {
			t.Errorf("a step has opened %s", target)
		}
	}
}

func TestTooLargeUploadLeavesNothing(t *testing.T) {
	j := newJob(t, results.Config{ArtifactsLimit: 100_000})
	j.shell(j.root, "head -c 300000 /dev/urandom >work/large")

	handled := j.runNative(j.step(version(8).upload, "path=large"))
	if left, _ := os.ReadDir(j.out); handled || len(left) > 0 {
		t.Errorf("handled is %v, and the node gets %v", handled, left)
	}
}

func TestUploadOfManyFilesIsWholeOrAbsent(t *testing.T) {
	j := newJob(t, results.Config{})
	j.shell(j.root, "mkdir work/many; cd work/many; for i in $(seq 200); do seq $((i % 50 * 1000)) >$i; done")

	uploaded := j.runNative(j.step(version(8).upload, "name=many; path=many"))
	if !uploaded || !j.runNative(j.step(version(8).download, "name=many; path=out")) {
		t.Fatal("a step needs the action")
	}
	j.shell(j.root, "diff -r work/many work/out; rm work/many/150; mkfifo work/many/150")

	if j.runNative(j.step(version(8).upload, "name=partial; path=many")) || j.server.HasArtifact("partial") {
		t.Error("an upload with a file that cannot be read was stored")
	}
}

func TestParallelUploadDoesNotReplaceArtifact(t *testing.T) {
	var j *job
	var started, otherHandled bool
	runOtherStep := func(_ archive.Entry, content io.Reader) io.Reader {
		if !started {
			started = true
			otherHandled = j.runNative(j.step(version(8).upload, "path=dist/app"))
		}
		return content
	}
	j = newJob(t, results.Config{Uploading: runOtherStep})

	handled := j.runNative(j.step(version(8).upload, "path=top.txt"))
	if stored := strings.Join(j.artifacts(), "\n"); handled || !otherHandled || !strings.Contains(stored, "dist/app") {
		t.Errorf("the first step to end has passed: %v, and the second: %v; the job has:\n%s", otherHandled, handled, stored)
	}
}

func TestCanceledStepDoesNotStartTheAction(t *testing.T) {
	j := newJob(t, results.Config{})
	ctx, cancel := context.WithCancel(t.Context())
	cancel()

	if _, err := Run(ctx, j.server, j.step(version(8).upload, "path=dist")); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}
