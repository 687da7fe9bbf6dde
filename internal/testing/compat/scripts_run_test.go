package compat

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// exitField is the name of the exit status among the fields of a command's output.
const exitField = "exit"

// stepResult is the observable result of a command.
type stepResult struct {
	fields fieldSet // the exit status, and the standard output if it is JSON
	output string   // only for messages
}

// scriptRun is one run of a script, with a new node and a new repository.
type scriptRun struct {
	repo   *testcluster.Repository
	hosted *hostedRepo // nil until "forge start"
	env    []string
}

// runScript runs a script with the CLI of one version and a node of another.
func runScript(t *testing.T, s script, cli, server *version) (results []stepResult) {
	t.Helper()
	home := t.TempDir()
	must(t, os.Symlink(get(t, cli.binary), filepath.Join(home, "narwhal")))
	binary := get(t, server.binary)

	ctx, cancel := context.WithTimeout(t.Context(), nodeTimeout)
	defer cancel()
	n, err := startNode(ctx, binary, "--cpu", "16", "--memory", "64Gi")
	must(t, err)
	defer func() { must(t, n.cluster.Close()) }()

	repo, err := newRepository("acme/app")
	must(t, err)
	_, err = repo.Commit("Start", s.files)
	must(t, err)

	run := scriptRun{repo: repo, env: []string{
		"HOME=" + home, "PATH=" + home + ":" + os.Getenv("PATH"), "CLONE_URL=" + repo.URL(), "NODE_BINARY=" + binary,
		"NARWHAL_ADDR=" + n.API, "NARWHAL_DATA_DIR=" + n.Dir, "NARWHAL_TOKEN_FILE=" + filepath.Join(n.Dir, "api-token"),
		"GIT_AUTHOR_NAME=lab", "GIT_COMMITTER_NAME=lab", "EMAIL=lab@example.org",
	}}
	for _, step := range s.steps {
		results = append(results, run.step(ctx, t, step.command))
	}
	return results
}

func (r *scriptRun) step(ctx context.Context, t *testing.T, command string) stepResult {
	t.Helper()
	switch command {
	case "forge start":
		r.hosted = hostRepo(t, r.repo)
		r.env = append(r.env, "FORGE_URL="+r.hosted.fake.URL, "FORGE_TOKEN="+r.hosted.owner.Token)
	case "forge push":
		r.hosted.push(t, "main")
	case "forge api down":
		r.hosted.fake.Override(func(w http.ResponseWriter) { w.WriteHeader(http.StatusServiceUnavailable) })
	default:
		return r.shell(ctx, t, command)
	}
	return stepResult{fields: fieldSet{exitField: "0"}}
}

// shellFunctions are available to every command.
const shellFunctions = `set -o pipefail
await() { until eval "$1" >/dev/null; do sleep 0.2; done; }
api() {
	curl -sS --fail-with-body "$NARWHAL_ADDR/api/v1$1" -H 'Content-Type: application/json' \
		-H @<(echo "Authorization: Bearer $(<"$NARWHAL_TOKEN_FILE")") "${@:2}"
}
`

func (r *scriptRun) shell(ctx context.Context, t *testing.T, command string) stepResult {
	t.Helper()
	var stdout, stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, "bash", "-c", shellFunctions+command)
	cmd.Dir = r.repo.Dir
	cmd.Env = r.env
	cmd.Stdout = &stdout
	cmd.Stderr = &stderr
	cmd.WaitDelay = 10 * time.Second

	err := cmd.Run()
	result := stepResult{output: stdout.String() + stderr.String()}
	if _, exited := errors.AsType[*exec.ExitError](err); err != nil && (!exited || ctx.Err() != nil) {
		t.Fatalf("%s: %v\n%s", command, errors.Join(err, ctx.Err()), result.output)
	}

	result.fields = outputFields(cmd.ProcessState.ExitCode(), stdout.String())
	return result
}

// generatedValues differ between two runs of one version. Only their form is compared.
var generatedValues = []struct {
	name    string
	pattern *regexp.Regexp
}{
	{"<time>", regexp.MustCompile(`\d{4}-\d\d-\d\dT[\d:.]+(Z|[+-][\d:]+)`)},
	{"<address>", regexp.MustCompile(`127(\.\d+){3}:\d+`)},
	{"<path>", regexp.MustCompile(regexp.QuoteMeta(filepath.Clean(os.TempDir())) + `/[^" ]*`)},
	{"<hex>", regexp.MustCompile(`[0-9a-f]{12,}`)},
}

// outputFields returns an exit status, and the fields of the JSON values with which the output starts.
func outputFields(exit int, stdout string) fieldSet {
	fields := fieldSet{exitField: strconv.Itoa(exit)}

	decoder := json.NewDecoder(strings.NewReader(stdout))
	decoder.UseNumber()
	for prefix, count := "", 1; ; count++ {
		var value any
		if decoder.Decode(&value) != nil {
			break
		}
		fields.add(prefix, value)
		prefix = fmt.Sprint("#", count+1)
	}

	for path := range fields {
		for _, generated := range generatedValues {
			if strings.HasPrefix(fields[path], `"`) {
				fields[path] = generated.pattern.ReplaceAllString(fields[path], generated.name)
			}
		}
	}
	return fields
}
