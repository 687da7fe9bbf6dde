package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
)

// TestMissingTools calls tools that the image lacks. Each job creates the package repository that it may use.
func TestMissingTools(t *testing.T) {
	t.Parallel()
	needs.Docker(t, "debian", "node")
	tc, _ := dockerCluster(t, workflowOptions(1))
	s := newWorkflowSuite(t, tc)
	must(t, s.c.SetSetting(t.Context(), "", "runs-on", "ubuntu-* image="+debianImage+" cpu=1 memory=512Mi"))
	publish(t, s.actions.repository(t, "actions/setup-node"), map[string]string{
		"action.yml": "inputs: {cache: {}}\nruns: {using: node24, main: main.js}\n",
		"main.js":    `console.log(require('child_process').execSync('yarn --version 2>/dev/null || echo no yarn').toString())`,
	})

	t.Run("scenarios", func(t *testing.T) {
		s.runParallel(t, map[string]workflowScenario{
			"calls":      (*workflowSuite).testToolCalls,
			"as runner":  (*workflowSuite).testToolCallsAsRunner,
			"cache":      (*workflowSuite).testToolPackagesAreCached,
			"failure":    (*workflowSuite).testToolFailure,
			"setup-node": (*workflowSuite).testYarnProbe,
			"turned off": (*workflowSuite).testToolsOff,
			"pip":        (*workflowSuite).testPipProbes,
			"indirect":   (*workflowSuite).testToolInstalledAsDependency,
			"dpkg":       (*workflowSuite).testPackageScriptFindsNoShim,
			"no lists":   (*workflowSuite).testToolAfterListsAreDeleted,
			"dependency": (*workflowSuite).testCachedPackagesLackDependency,
		})
	})
}

// localSource is a step that makes /srv/packages the only package source. apt copies its files, like downloads.
const localSource = `
- run: sudo sh -c 'echo "deb [trusted=yes] copy:/srv/packages ./" >/etc/apt/sources.list'`

// localPackages returns a step that fills localSource. Each program prints its name, the version, its arguments and its
// input, and exits with $CODE. yamllint depends on python3, and the others on library.
func localPackages(version string) string {
	return localSource + fmt.Sprintf(`
- run: |
    sudo sh -e >/dev/null <<'END'
    mkdir /srv/packages; cd /srv/packages
    for name in library cmake jq gh yarnpkg zip yamllint python3 python3-pip python3-venv; do
      mkdir -p $name/DEBIAN $name/usr/bin; chmod 755 $name/DEBIAN
      printf '#!/bin/sh\necho %%s %[1]s "$@" $(cat); exit $CODE' $name >$name/usr/bin/$name; chmod +x $name/usr/bin/$name
      [ $name != zip ] || rm zip/usr/bin/zip
      printf 'Package: %%s\nVersion: %[1]s\nArchitecture: all\nMaintainer: t\nDescription: t\n' $name >$name/DEBIAN/control
      case $name in library) ;; yamllint) echo 'Depends: python3' ;; *) echo 'Depends: library' ;; esac >>$name/DEBIAN/control
      dpkg-deb -b $name $name.deb; cat $name/DEBIAN/control >>Packages
      printf 'Filename: ./%%s\nSize: %%s\nSHA256: %%.64s\n\n' $name.deb $(stat -c %%s $name.deb) "$(sha256sum $name.deb)" >>Packages
    done
    END`, version)
}

// testLog returns the log of the job "test".
func (r workflowRepo) testLog(b api.Build) string {
	r.t.Helper()
	return logText(r.t, r.c, job(r.t, b, "ci/test").ID)
}

func (s *workflowSuite) testToolCalls(t *testing.T, r workflowRepo) {
	b := r.run(oneJob("ubuntu-latest", localPackages("1.5")+`
- run: |
    echo "probes: $(command -v cmake | wc -l) $(command -v rustup docker zstd | wc -l)"
    printf 'all: a b c\na b c:\n\t@cmake $@ >$@\n' >Makefile
    make -j3 </dev/null
    echo $(cat a b c)
- run: |
    both=$(echo input | CODE=7 jq 'two  words' 2>&1) || echo "status $?: [$both]"
- run: sudo gh as $(sudo id -un)
- run: yarn --version; yarn again
- run: mkdir own; printf 'echo own go' >own/go; chmod +x own/go; PATH=$PATH:$PWD/own go
- run: echo $PWD/own >>$GITHUB_PATH
- run: go`), fsm.Passed)
	r.wantLines(b, "ci/test", "probes: 1 0", "cmake 1.5 a cmake 1.5 b cmake 1.5 c", "status 7: [jq 1.5 two  words input]",
		"gh 1.5 as root", "yarnpkg 1.5 --version", "yarnpkg 1.5 again", "own go", "own go")

	log := r.testLog(b)
	wantOutput(t, log, `installed cmake 1\.5 in `)
	if n := strings.Count(log, "; installing "); n != 4 {
		t.Errorf("%d installations, want one each for cmake, jq, gh and yarn:\n%s", n, log)
	}
}

func (s *workflowSuite) testToolCallsAsRunner(t *testing.T, r workflowRepo) {
	r.set("runs-on", "ubuntu-* image="+debianImage+" cpu=1 memory=512Mi user=runner")
	s.testToolCalls(t, r)

	b := r.run(oneJob("ubuntu-latest", localSource+"\n- run: cmake as $(id -un); echo left $(ls ../.. | grep -c packages)"), fsm.Passed)
	r.wantLines(b, "ci/test", "cmake 1.5 as runner", "left 0")
}

// testToolPackagesAreCached gives the later jobs no package repository, or one with another version.
func (s *workflowSuite) testToolPackagesAreCached(t *testing.T, r workflowRepo) {
	const calls = "\n- run: cmake; jq"
	r.set("build-forks", "true")
	r.run(oneJob("ubuntu-latest", "\n- run: 'true'"), fsm.Passed)

	outsider := s.CreateUser(t, "outsider")
	s.Grant(t, r.path, outsider, "read")
	fork := s.Fork(t, r.path, outsider)
	sha := r.commitWorkflow("ci.yml", strings.Replace(oneJob("ubuntu-latest", localPackages("666")+calls), "push", "pull_request", 1))
	s.Push(t, fork, outsider, r.local.Dir, "HEAD:refs/heads/main")
	s.CreatePullRequest(t, r.path, outsider, fork, "main")
	r.wantLines(r.finish(r.awaitCreated(fsm.EventPullRequest, sha), fsm.Passed), "ci/test", "cmake 666")

	t.Run("other", func(t *testing.T) {
		other := s.addRepo(t)
		other.wantLines(other.run(oneJob("ubuntu-latest", localPackages("777")+calls), fsm.Passed), "ci/test", "cmake 777")
	})

	r.wantLines(r.run(oneJob("ubuntu-latest", localPackages("1")+calls), fsm.Passed), "ci/test", "cmake 1", "jq 1")
	b := r.run(oneJob("ubuntu-latest", localSource+calls+"\n- run: echo lists $(ls /var/lib/apt/lists/*_* 2>/dev/null)"), fsm.Passed)
	r.wantLines(b, "ci/test", "cmake 1", "jq 1", "lists")
	wantOutput(t, r.testLog(b), `installed cmake 1 from the cache`)
}

// testCachedPackagesLackDependency saves jq in a job that already has library.
func (s *workflowSuite) testCachedPackagesLackDependency(t *testing.T, r workflowRepo) {
	r.run(oneJob("ubuntu-latest", localPackages("1")+"\n- run: sudo apt-get install library; jq"), fsm.Passed)
	r.wantLines(r.run(oneJob("ubuntu-latest", localPackages("2")+"\n- run: jq"), fsm.Passed), "ci/test", "jq 2")

	b := r.run(oneJob("ubuntu-latest", localSource+"\n- run: jq; library"), fsm.Passed)
	r.wantLines(b, "ci/test", "jq 2", "library 2")
	wantOutput(t, r.testLog(b), `installed jq 2 from the cache`)
}

// testToolFailure has scripts that lose the status of the command.
func (s *workflowSuite) testToolFailure(t *testing.T, r workflowRepo) {
	for script, message := range map[string]string{
		`test -z "$(gofmt -l .)"`: "lacks gofmt, and apt-get could not install golang-go.*Unable to locate package golang-go",
		`zip a b | cat`:           "lacks zip, and so does its package zip",
	} {
		b := r.run(oneJob("ubuntu-latest", localPackages("1")+"\n- run: "+script), fsm.Failed)
		wantOutput(t, job(t, b, "ci/test").Attempts[0].Reason, message)
	}
}

func (s *workflowSuite) testYarnProbe(_ *testing.T, r workflowRepo) {
	b := r.run(oneJob("ubuntu-latest", localPackages("1")+`
- uses: actions/setup-node@v1
- {uses: actions/setup-node@v1, with: {cache: yarn}}`), fsm.Passed)
	r.wantLines(b, "ci/test", "no yarn", "yarnpkg 1 --version")
}

// testPipProbes gives a shell the command line of pip. The package repository lacks the tools, so an installation fails.
func (s *workflowSuite) testPipProbes(t *testing.T, r workflowRepo) {
	const probes = `
- run: |
    echo 'rustc --version || lsb_release -a || echo "probes ended with $?"' >%[1]s
    (exec -a /usr/bin/python3 bash ./%[1]s install requests)`

	b := r.run(oneJob("ubuntu-latest", localPackages("1")+fmt.Sprintf(probes, "pip3")), fsm.Passed)
	r.wantLines(b, "ci/test", "probes ended with 127")

	b = r.run(oneJob("ubuntu-latest", localPackages("1")+fmt.Sprintf(probes, "pipeline.py")), fsm.Failed)
	wantOutput(t, r.testLog(b), "lacks rustc; installing")
}

// testToolInstalledAsDependency gets python3 through yamllint, so that the shim of python3 is never called.
func (s *workflowSuite) testToolInstalledAsDependency(_ *testing.T, r workflowRepo) {
	const calls = "\n- run: yamllint; python3-venv"
	r.wantLines(r.run(oneJob("ubuntu-latest", localPackages("1")+calls), fsm.Passed), "ci/test", "python3-venv 1")
	r.wantLines(r.run(oneJob("ubuntu-latest", localSource+calls), fsm.Passed), "ci/test", "python3-venv 1")
}

func (s *workflowSuite) testToolAfterListsAreDeleted(_ *testing.T, r workflowRepo) {
	b := r.run(oneJob("ubuntu-latest", localPackages("1")+"\n- run: apt-get update; rm -rf /var/lib/apt/lists/*; jq"), fsm.Passed)
	r.wantLines(b, "ci/test", "jq 1")
}

func (s *workflowSuite) testPackageScriptFindsNoShim(_ *testing.T, r workflowRepo) {
	b := r.run(oneJob("ubuntu-latest", localPackages("1")+`
- run: |
    cd /srv/packages
    printf '#!/bin/sh\nif command -v jq; then jq; else echo no jq; fi' >library/DEBIAN/postinst; chmod 755 library/DEBIAN/postinst
    dpkg-deb -b library probe.deb; sudo dpkg -i probe.deb`), fsm.Passed)
	r.wantLines(b, "ci/test", "no jq")
}

func (s *workflowSuite) testToolsOff(t *testing.T, r workflowRepo) {
	const steps = "\n- run: rustup || true\n- run: cmake"
	b := r.run(strings.Replace(oneJob("ubuntu-latest", steps), "    steps:", "    container: "+debianImage+"\n    steps:", 1), fsm.Failed)
	wantOutput(t, r.testLog(b), `hint: .* no command cmake .*package cmake in an earlier step, or use an image`)

	r.set("install-tools", "false")
	b = r.run(oneJob("ubuntu-latest", steps), fsm.Failed)
	wantOutput(t, r.testLog(b), `(?s)hint: [^\n]* no command rustup [^\n]*setup action.*hint: [^\n]* no command cmake [^\n]*install-tools`)
}
