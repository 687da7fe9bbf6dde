package nativeartifact

import (
	"cmp"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/results"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
	"github.com/codepr/narwhal/internal/workflow/steps"
)

// tree creates the files of every job. Each contains its own path. The workspace is a symbolic link.
const tree = `
mkdir -p real/dist/sub/deep real/dist/empty real/dist/.git real/logs real/.cache/go real/links home/.m2
ln -s real work
cd real
for f in top.txt dist/app dist/app.map dist/.env dist/.git/config dist/sub/a.txt 'dist/sub/é {1}.txt' dist/sub/deep/b.log \
	logs/test.log .cache/go/x ../home/notes ../home/.m2/jar; do printf %s "$f" >"$f"; done
: >logs/nothing
chmod 755 dist/app
chmod 400 dist/app.map
ln -s ../top.txt links/file
ln -s ../dist/sub links/dir
ln -s none links/broken
ln -s . links/loop
`

// job is a workspace with a server for artifacts.
type job struct {
	t      *testing.T
	root   string
	out    string // the directory for the node
	server *results.Server
	ids    []string // of the uploads so far
}

func newJob(t *testing.T, cfg results.Config) *job {
	t.Helper()
	root, err := filepath.EvalSymlinks(t.TempDir())
	must(t, err)
	j := &job{t: t, root: root, out: t.TempDir()}
	j.shell(root, tree)

	cfg.Node = &channel.Client{In: t.TempDir(), Out: j.out}
	cfg.Mask, cfg.Warnf = func(...string) {}, t.Errorf
	j.server, err = results.Start(t.Context(), cfg)
	must(t, err)
	t.Cleanup(j.server.Close)
	return j
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (j *job) shell(dir, script string) string {
	j.t.Helper()
	cmd := exec.CommandContext(j.t.Context(), "sh", "-ec", script)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		j.t.Fatalf("%s: %v: %s", script, err, out)
	}
	return strings.TrimSpace(string(out))
}

// step returns a step whose inputs have the form "NAME=VALUE; NAME=VALUE". In a value, | stands for a line break, ROOT
// for the job's directory, WORKSPACE for its workspace, and ID1 for the ID of its first upload.
func (j *job) step(uses, inputs string) *steps.NativeStep {
	pairs := []string{"|", "\n", "ROOT", j.root, "WORKSPACE", j.root + "/work"}
	for i, id := range j.ids {
		pairs = append(pairs, fmt.Sprint("ID", i+1), id)
	}

	with := make(map[string]string)
	for input := range strings.SplitSeq(strings.NewReplacer(pairs...).Replace(inputs), "; ") {
		if name, value, ok := strings.Cut(input, "="); ok {
			with[name] = value
		}
	}

	return &steps.NativeStep{
		Uses: uses, Inputs: expr.Map().Merge(expr.Strings(with)), Outputs: make(map[string]string), Printf: j.t.Logf,
		Env: []string{
			"HOME=" + j.root + "/home", "GITHUB_WORKSPACE=" + j.root + "/work", "GITHUB_SERVER_URL=https://forge.test",
			"GITHUB_REPOSITORY=acme/app", "GITHUB_RUN_ID=7", "GITHUB_RETENTION_DAYS=90",
		},
	}
}

func (j *job) runNative(step *steps.NativeStep) bool {
	j.t.Helper()
	handled, err := Run(j.t.Context(), j.server, step)
	must(j.t, err)
	return handled
}

var outputPattern = regexp.MustCompile(`(?m)^(.+)<<.+\n(.*)\n`)

// runAction runs the real action, and reports whether it has passed without a warning.
func (j *job) runAction(step *steps.NativeStep) bool {
	j.t.Helper()
	dir := filepath.Join(*actionDir, filepath.Base(step.Uses))
	var action struct {
		Inputs map[string]struct{ Default string }
		Runs   struct{ Main string }
	}
	data, err := os.ReadFile(filepath.Join(dir, "action.yml"))
	must(j.t, err)
	must(j.t, yaml.Unmarshal(data, &action))

	outputs := filepath.Join(j.t.TempDir(), "outputs")
	must(j.t, os.WriteFile(outputs, nil, 0o600))
	cmd := exec.CommandContext(j.t.Context(), "node", filepath.Join(dir, action.Runs.Main))
	cmd.Dir = step.Getenv("GITHUB_WORKSPACE")
	cmd.Env = slices.Concat(step.Env, j.server.Env(step.Uses, step.Getenv), []string{"GITHUB_OUTPUT=" + outputs})
	for name, input := range action.Inputs {
		cmd.Env = append(cmd.Env, "INPUT_"+strings.ToUpper(name)+"="+input.Default)
	}
	for name, value := range step.Inputs.Fields() {
		if _, ok := action.Inputs[strings.ToLower(name)]; !ok {
			return false // the runner warns
		}
		cmd.Env = append(cmd.Env, "INPUT_"+strings.ToUpper(name)+"="+value.String())
	}

	log, runErr := cmd.CombinedOutput()
	j.t.Logf("%s", log)
	data, err = os.ReadFile(outputs)
	must(j.t, err)
	for _, match := range outputPattern.FindAllStringSubmatch(string(data), -1) {
		step.Outputs[match[1]] = match[2]
	}
	return runErr == nil && !strings.Contains(string(log), "::warning")
}

var digestPattern = regexp.MustCompile(`\b[0-9a-f]{64}\b`)

// needsAction is the result of a step that is not run natively, or for which the real action fails or warns.
const needsAction = "needs the action"

// play runs the steps of a scenario, and returns a line for each result.
func (j *job) play(v versions, script []string, run func(*steps.NativeStep) bool) (lines []string) {
	j.t.Helper()
	for i, text := range script {
		kind, rest, _ := strings.Cut(text, ": ")
		if kind == "run" {
			if out := j.shell(j.root+"/work", rest); out != "" {
				lines = append(lines, strings.Split(out, "\n")...)
			}
			continue
		}

		step := j.step(map[string]string{"up": v.upload, "down": v.download}[kind], rest)
		before := j.files()
		if !run(step) {
			return []string{fmt.Sprintf("step %d %s", i+1, needsAction)}
		}
		if kind == "up" {
			j.ids = append(j.ids, step.Outputs["artifact-id"])
		}

		for _, name := range slices.Sorted(maps.Keys(step.Outputs)) {
			lines = append(lines, "output "+name+"="+step.Outputs[name])
		}
		lines = append(lines, slices.DeleteFunc(j.files(), func(line string) bool { return slices.Contains(before, line) })...)
	}

	pairs := []string{j.root, "ROOT"}
	for i, id := range j.ids {
		pairs = append(pairs, id, fmt.Sprint("ID", i+1))
	}
	text := strings.NewReplacer(pairs...).Replace(strings.Join(append(lines, j.artifacts()...), "\n"))
	return strings.Split(digestPattern.ReplaceAllString(text, "DIGEST"), "\n")
}

// files describes the job's files and directories. It omits the bits of a mode that depend on the umask.
func (j *job) files() (lines []string) {
	j.t.Helper()
	must(j.t, filepath.WalkDir(j.root, func(path string, entry fs.DirEntry, err error) error {
		info, statErr := os.Lstat(path)
		if err != nil || statErr != nil {
			return cmp.Or(err, statErr)
		}

		line := fmt.Sprintf("file %s %v", path, info.Mode()&^0o077)
		if entry.Type().IsRegular() {
			var data []byte
			data, err = os.ReadFile(path)
			line += fmt.Sprintf(" %.40q", data)
		}
		lines = append(lines, line)
		return err
	}))
	return lines
}

func (j *job) artifacts() (lines []string) {
	j.t.Helper()
	for _, a := range slices.Backward(j.server.Artifacts("")) {
		var files []string
		must(j.t, j.server.ReadArtifact(j.t.Context(), a, func(e archive.Entry, content io.Reader) error {
			data, err := io.ReadAll(content)
			files = append(files, fmt.Sprintf("  %s %v %.40q", e.Path, e.Mode&^0o077, data))
			return err
		}))

		slices.Sort(files)
		lines = append(lines, fmt.Sprintf("artifact %s ID=%d bytes=%d retention=%v", a.Name, a.ID, a.Bytes, a.Retention))
		lines = append(lines, files...)
	}
	return lines
}
