package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/keptcheckout"
	"github.com/codepr/narwhal/internal/testing/needs"
)

// TestViews restores caches that are large enough to be mounted. Package views compares the files in detail.
func TestViews(t *testing.T) {
	t.Parallel()
	needs.Docker(t, "debian", "node")
	options := workflowOptions(1)
	options.Args = append(options.Args, "--keep-failed", "10m")
	tc, e := dockerCluster(t, options)
	s := newWorkflowSuite(t, tc)
	must(t, s.c.SetSetting(t.Context(), "", "runs-on", "ubuntu-* image="+debianImage+" cpu=1 memory=512Mi"))

	n := tc.Nodes[0]
	report, _, _ := cli(t, nil, "doctor", "--addr", n.API, "--data-dir", n.Dir)
	wantOutput(t, report, "cache-mounts +.*mounted in jobs")

	t.Run("scenarios", func(t *testing.T) {
		s.runParallel(t, map[string]workflowScenario{
			"workflow":  (*workflowSuite).testViewsOfActions,
			"as runner": (*workflowSuite).testViewsAsRunner,
			"tool":      (*workflowSuite).testViewOfTool,
			"checkout":  (*workflowSuite).testViewsOfCheckouts,
			"unpacked":  (*workflowSuite).testCachesThatAreUnpacked,
		})
	})
	t.Run("restart", func(t *testing.T) { s.testViewsAcrossRestart(t, e) })
}

// Shell functions for the directories of a cache. Their file "large" makes the archive large enough. "mounts" also checks
// that all files have one device.
const viewFunctions = `
fill() { for d; do mkdir -p $d/sub/read-only; head -c 1100000 /dev/urandom >$d/large; echo 1 >$d/sub/read-only/file;
  ln $d/large $d/hard; ln -s large $d/soft; chmod 555 $d/sub/read-only; touch -d 2020-01-01 $d/sub $d/large; done; }
show() { echo files $( (find "$@" ! -type l -exec stat -c '%n %F %a %u %g %Y' {} +; stat -c %h $1/large; cat $1/soft) | sort | md5sum); }
ruin() { for d; do echo more >>$d/hard; cmp $d/hard $d/large; chmod -R u+w $d; mv $d/sub $d/moved; mv $d $d.old; rm -r $d.old; done; }
mounts() { touch /tmp/new; test $(stat -c %d . / /tmp/new /bin/sh | uniq | wc -l) = 1; echo mounts $(awk '$1 == "narwhal-view" {print $2}' /proc/mounts | sort); }
`

// viewStep returns a step of either file format that can use viewFunctions.
func viewStep(key, script string) string {
	return fmt.Sprintf("\n- %s: %q", key, "set -e"+viewFunctions+script)
}

var filesLine = regexp.MustCompile(`(?m)^files \w+ -$`)

// shownFiles returns the output of the shell function show.
func (r workflowRepo) shownFiles(b api.Build, name string) string {
	r.t.Helper()
	log := logText(r.t, r.c, job(r.t, b, name).ID)
	wantOutput(r.t, log, filesLine.String())
	return filesLine.FindString(log)
}

func tarCache(paths, more string) string {
	return fmt.Sprintf("\n- uses: acme/actions/tar-cache@v1\n  with: {path: %s, %s}", paths, more)
}

// saveWithTar saves the directories as a cache, and returns the output of show.
func (r workflowRepo) saveWithTar(dirs string) string {
	r.t.Helper()
	steps := viewStep("run", "fill "+dirs+"; show "+dirs) + tarCache(dirs, "save: true")
	return r.shownFiles(r.run(oneJob("ubuntu-latest", steps), fsm.Passed), "ci/test")
}

func (s *workflowSuite) testViewsOfActions(t *testing.T, r workflowRepo) {
	r.testTarCaches()
}

func (s *workflowSuite) testViewsAsRunner(t *testing.T, r workflowRepo) {
	r.set("runs-on", "ubuntu-* image="+debianImage+" cpu=1 memory=512Mi user=runner")
	r.testTarCaches()
}

func (r workflowRepo) testTarCaches() {
	const dirs = "~/.cache/tool node_modules"
	saved := r.saveWithTar(dirs)
	restore := viewStep("run", "echo kept >~/own; echo kept >own; cd; sleep 600 >/tmp/log &") + tarCache(dirs, "") +
		viewStep("run", "show "+dirs+"; cat ~/own own; sudo cmp node_modules/hard node_modules/large; mounts; "+
			"ln /tmp/log ~/.cache/tool; ruin "+dirs)

	for i := range 2 { // the second job must not see the changes of the first
		b := r.run(oneJob("ubuntu-latest", restore+fmt.Sprintf("\n- run: echo %d", i)), fsm.Passed)
		r.wantLines(b, "ci/test", "downloaded an empty archive", saved, "kept", "kept", "mounts /")
	}
}

func (s *workflowSuite) testViewOfTool(t *testing.T, r workflowRepo) {
	publish(t, s.actions.repository(t, "acme/setup-large"), map[string]string{
		"action.yml": "runs: {using: node24, main: main.js}\n",
		"main.js": fmt.Sprintf("require('child_process').execSync(%q)",
			viewFunctions+"d=$RUNNER_TOOL_CACHE/large/1/x64; [ -e $d.complete ] || { fill $d; touch $d.complete; }"),
	})
	// Workflows delete the tool cache to free disk space.
	steps := "\n- uses: acme/setup-large@v1" +
		viewStep("run", `cd $RUNNER_TOOL_CACHE/large/1; show x64; mounts; ruin x64; rm -r "$AGENT_TOOLSDIRECTORY"`)

	installed := r.shownFiles(r.run(oneJob("ubuntu-latest", steps), fsm.Passed), "ci/test")
	for i := range 2 {
		b := r.run(oneJob("ubuntu-latest", steps+fmt.Sprintf("\n- run: echo %d", i)), fsm.Passed)
		r.wantLines(b, "ci/test", installed, "mounts /")
	}
}

// testViewsOfCheckouts uses both file formats. Each job must get its commit with new times, although the
// previous one has changed its files.
func (s *workflowSuite) testViewsOfCheckouts(t *testing.T, r workflowRepo) {
	files := make(map[string]string)
	for i := range keptcheckout.MinFiles {
		files[fmt.Sprintf("many/%d/%d", i%20, i)] = "1"
	}
	_, err := r.local.Commit("Add files", files)
	must(t, err)

	const workflow = ".github/workflows/ci.yml"
	var inodes []string
	for i := range 4 {
		script := fmt.Sprintf(`mounts; git diff-index --exit-code HEAD; test -z "$(git status --porcelain)"; git fsck
			test $(cat many/changed) = %d; test -z "$(find . -path ./.git -prune -o ! -newermt @%d -print)"
			echo inode $(stat -c %%i many/0/0); echo 2 >>many/0/0; touch many/new; mv many/1 /tmp; rm -r many/2 README`,
			i, time.Now().Unix()-1)
		r.commit("many/changed", fmt.Sprint(i))

		name, file, text := "ci/test", workflow, oneJob("ubuntu-latest", "\n- uses: actions/checkout@v4"+viewStep("run", script))
		if i == 3 {
			name, file, text = "build", "narwhal.yml", "image: "+debianImage+"\nsteps:"+viewStep("command", script)
			r.git("rm", "-q", workflow)
		}
		sha := r.commit(file, text)
		r.push("HEAD:refs/heads/main")

		b := r.finish(r.awaitCreated(fsm.EventPush, sha), fsm.Passed)
		r.wantLines(b, name, "mounts /")
		inodes = append(inodes, inodeLine.FindString(logText(t, r.c, job(t, b, name).ID)))

		// A dependent job could start now.
		if kept, _ := filepath.Glob(filepath.Join(s.tc.Nodes[0].Dir, "trees/*/proc/*/files/many")); len(kept) != 1 {
			t.Errorf("after the job's result, the node keeps %q; want one checkout", kept)
		}
	}

	if inodes[0] == "" || len(slices.Compact(inodes)) != 1 {
		t.Errorf("an unchanged file was written again: %q", inodes)
	}
}

var inodeLine = regexp.MustCompile(`(?m)^inode \d+$`)

func (s *workflowSuite) testCachesThatAreUnpacked(t *testing.T, r workflowRepo) {
	const dir = "~/.cache/tool"
	saved := r.saveWithTar(dir)
	check := viewStep("run", "show "+dir)

	otherClient := r.run(oneJob("ubuntu-latest", tarCache(dir, "agent: buildkit")+check), fsm.Passed)
	r.wantLines(otherClient, "ci/test", "downloaded the whole archive", saved)
}

// testViewsAcrossRestart kills the node while a job of narwhal.yml has views, and then opens a shell in the failed job.
func (s *workflowSuite) testViewsAcrossRestart(t *testing.T, e engine) {
	const dirs = "deps /root/.cache/tool"
	r, n := s.addRepo(t), s.tc.Nodes[0]
	start := func(script string) fsm.BuildID {
		sha := r.commit("narwhal.yml", "image: "+busyboxImage+"\ncache: [{key: one, paths: [deps, ~/.cache/tool]}]\nsteps:"+
			viewStep("command", script))
		r.push("HEAD:refs/heads/main")
		return r.awaitCreated(fsm.EventPush, sha)
	}
	saved := r.shownFiles(r.finish(start("fill "+dirs+"; show "+dirs), fsm.Passed), "build")

	id := start("mounts; echo new >deps/sub/new; until [ -e /narwhal/job/in/go ]; do sleep 0.1; done; cat deps/sub/new; exit 1")
	running := awaitRunning(t, r.c, id, "build").ID
	awaitLog(t, r.c, running, "mounts")
	must(t, n.Kill())
	must(t, os.WriteFile(filepath.Join(n.Dir, "attempts", running.String()+"-1", "in", "go"), nil, 0o644))
	s.restart(t, n)
	r.wantLines(r.finish(id, fsm.Failed), "build", "mounts /", "new")

	out, stderr, _ := cli(t, nil, "shell", "--addr", n.API, "--data-dir", n.Dir, running.String(), "--",
		"sh", "-c", "cat deps/sub/new deps/sub/read-only/file ~/.cache/tool/sub/read-only/file")
	if out != "new\n1\n1\n" {
		t.Errorf("the shell in the failed job printed %q: %s", out, stderr)
	}

	mounts, err := os.ReadFile("/proc/mounts")
	if err != nil || strings.Contains(string(mounts), "narwhal-view") {
		t.Errorf("want no view among the host's mounts; error %v:\n%s", err, mounts)
	}
	_, err = e.api.ContainerRemove(t.Context(), e.container(t, running).ID, client.ContainerRemoveOptions{Force: true})
	must(t, err)

	r.wantLines(r.finish(start("show "+dirs+"; mounts"), fsm.Passed), "build", saved, "mounts /")

	must(t, n.Kill())
	n.Args = append(n.Args, "--mount-caches=false")
	s.restart(t, n)
	await(t, "the node to delete its trees", func(context.Context) (bool, error) {
		trees, err := filepath.Glob(filepath.Join(n.Dir, "trees/*/proc/*/files"))
		return len(trees) == 0, err
	})
}
