package importer

import (
	"cmp"
	"os"
	"os/exec"
	"os/user"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/pipeline"
)

// planGitLab converts a file completely, and plans it for a push.
func planGitLab(t *testing.T, text string) ([]pipeline.Job, []draft.Note) {
	t.Helper()
	result, _, err := convertText(t, nil, gitlabFile, text)
	if err != nil || len(result.Problems) > 0 {
		t.Fatalf("%s\nerror %v, problems %v", text, err, result.Problems)
	}
	return planText(t, gitlabFile, text, pipeline.Facts{Event: "push", Branch: "main", Repo: "acme/api"}), result.Notes
}

// hasNote reports whether a note in a line contains text.
func hasNote(notes []draft.Note, line int, text string) bool {
	return slices.ContainsFunc(notes, func(n draft.Note) bool {
		return n.Pos.Line == line && strings.Contains(n.Text, text)
	})
}

func TestPrivilegedCommands(t *testing.T) {
	for command, want := range map[string]bool{
		"mount -t tmpfs none /mnt":               true,
		"make && sudo losetup --find disk.img":   true,
		"update-binfmts --enable qemu-riscv64":   true,
		"sysctl -w vm.max_map_count=262144":      true,
		"echo 0 >/proc/sys/kernel/kptr_restrict": true,
		"ssh host \"echo 3 >/proc/sys/vm/x\"":    false,
		"dockerd --version":                      false,
		"iptables --help":                        false,
		"mount | grep tmpfs":                     false,
		"sysctl -n kernel.ostype":                false,
		"update-binfmts --display":               false,
		"wc -l </proc/sys/kernel/ostype":         false,
		"echo mount a b":                         false,
		"ssh host mount /srv":                    false,
	} {
		jobs, notes := planGitLab(t, "a:\n  script:\n  - make\n  - '"+command+"'")
		got := jobs[0].Host != nil && jobs[0].Host.Privileged
		if got != want || hasNote(notes, 4, "privileged") != want {
			t.Errorf("%s: privileged is %t, want %t; notes %v", command, got, want, notes)
		}
	}
}

// runStep runs the commands of a step in a directory, with the job's variables and env.
func runStep(t *testing.T, job pipeline.Job, step int, dir string, env ...string) (string, error) {
	t.Helper()
	shell := cmp.Or(string(job.Steps[step].Shell), "sh")
	cmd := exec.CommandContext(t.Context(), shell, "-ec", strings.Join(job.Steps[step].Command, "\n"))
	cmd.Dir, cmd.Env = dir, append(env, "PATH="+os.Getenv("PATH"), "TMPDIR="+t.TempDir())
	for name, value := range job.Env {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

const hostDeployment = "deploy: {tags: [web, linux], script: [docker run -d -v /srv/db:/db -v logs:/logs app]}\n"

// The process executor rejects privileged jobs, and does not confine a job in the first place.
func TestJobOfShellRunnerIsNotPrivileged(t *testing.T) {
	jobs, _ := planGitLab(t, "deploy: {tags: [web], script: [sudo sysctl -w vm.max_map_count=262144, docker run -d app]}")
	if j := jobs[0]; j.Labels["executor"] != "process" || j.Host != nil {
		t.Errorf("the job has the labels %v and the host access %+v", j.Labels, j.Host)
	}
}

func TestJobsOfShellRunner(t *testing.T) {
	jobs, notes := planGitLab(t, `image-build: {tags: [web], script: [docker build -t app .]}
test: {tags: [web], script: [make]}
with-image: {tags: [web], image: golang, script: [make]}
with-service: {tags: [web], services: [redis], script: [make]}
other-runner: {tags: [builder], script: [docker build .]}
no-tags: {script: [make]}
`+hostDeployment)
	for _, job := range jobs {
		want := slices.Contains([]string{"image-build", "test", "deploy"}, job.Name)
		if got := job.Labels["executor"] == "process"; got != want {
			t.Errorf("%s runs on the host: %t, want %t", job.Name, got, want)
		}
		if want && (job.Host != nil || job.Labels["web"] != "true") {
			t.Errorf("%s: host access %+v, labels %v; want none, and the runner's tag", job.Name, job.Host, job.Labels)
		}
	}
	if !hasNote(notes, 1, "--executor process") {
		t.Errorf("no note names the executor: %v", notes)
	}
}

// TestHostJobDirectories checks the variables whose values differ on a node with the process executor.
func TestHostJobDirectories(t *testing.T) {
	jobs, _ := planGitLab(t, `variables: {OUT: $CI_PROJECT_DIR/out}
a: {tags: [web], script: [cd /, 'echo "$CI_PROJECT_DIR $OUT $HOME"']}
`+hostDeployment)
	account, err := user.Current()
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	got, err := runStep(t, jobs[0], 0, dir, "HOME=/", "PWD="+dir)
	if want := dir + " " + dir + "/out " + account.HomeDir + "\n"; err != nil || got != want {
		t.Errorf("got %q, error %v; want %q", got, err, want)
	}
}

func TestFileVariables(t *testing.T) {
	for command, want := range map[string]bool{
		`cp "$SETTINGS" .env`:                 true,
		`ssh -i ${DEPLOY_KEY} host true`:      true,
		`docker run --env-file=$SETTINGS app`: true,
		`gpg --import <$SIGNING_KEY`:          true,
		`echo "$SETTINGS" >.env`:              false,
		`base64 -d <<<$SETTINGS`:              false,
		`cat $DIR/version`:                    false,
		`cat $DEFINED`:                        false,
		`F=a; cat $F`:                         false,
	} {
		_, notes := planGitLab(t, "variables: {DEFINED: a}\na:\n  script:\n  - '"+command+"'")
		if hasNote(notes, 4, "file type") != want {
			t.Errorf("%s: notes %v; want one about the file type: %t", command, notes, want)
		}
	}
}

func TestNeedOfOneCombination(t *testing.T) {
	result, _, err := convertText(t, nil, gitlabFile,
		"a: {script: [make], parallel: {matrix: [{CC: [gcc, clang]}]}}\nb: {script: [make], needs: ['a: [gcc]']}")
	if err != nil || len(result.Problems) != 1 || !strings.Contains(result.Problems[0].Cause, "combination") {
		t.Errorf("error %v, problems %v; want one about the combination", err, result.Problems)
	}
}
