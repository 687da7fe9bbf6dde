package main

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/codepr/narwhal/api"
)

// warmWorkflowText has the arguments: the URL of the modules, the version of Go, setup-go's variables, a step that
// checks or fills the cache, and the number that the program must print.
const warmWorkflowText = `on: push
env: {GOPROXY: %q, GOFLAGS: -trimpath, CGO_ENABLED: "0"}
jobs:
  build:
    runs-on: ubuntu-latest
    steps:
      - {name: checkout, uses: actions/checkout@v4}
      - {name: setup, id: go, uses: actions/setup-go@v5, with: {go-version: %q}, env: {%s}}
      - name: build
        run: |
          %s
          go build -o app .
          test "$(./app)" = %d
      - {name: upload, uses: actions/upload-artifact@v4, with: {name: app, path: app}}
`

// warmWorkflow times a workflow after a change of one line, from the webhook to the status at the forge. The baseline
// is the same "go build" on the host, with the caches of the previous round.
func (t *typicalBench) warmWorkflow(ctx context.Context) error {
	files, err := goProject()
	if err != nil {
		return err
	}
	p, err := t.newProject(ctx, "warm", nil)
	if err != nil {
		return err
	}
	fill, err := t.prepareGoCache(ctx, p, files)
	if err != nil {
		return err
	}

	commit := func(round int, cacheCommand string) (pushed, error) {
		return p.push(ctx, map[string]string{
			"model/round.go": roundFile(round),
			workflowPath: fmt.Sprintf(warmWorkflowText,
				t.downloads.URL+"/modules", goVersion, t.downloads.setupGoEnv(), cacheCommand, round),
		})
	}
	logf("filling the caches")
	if _, err := commit(1, fill); err != nil {
		return err
	}

	downloaded := t.downloads.toolchains.Load()
	round := 1
	var phases []string
	s, err := t.measure("warm", func(s samples) error {
		round++
		build, err := commit(round, "test ${{ steps.go.outputs.cache-hit }} = true")
		if err != nil {
			return err
		}
		if phases, err = s.addProfile(build); err != nil {
			return err
		}
		if err := t.checkUpload(ctx, build); err != nil {
			return err
		}
		return s.addTime("warm_rebuild_ms", func() error { return t.buildOnHost(ctx, p.Dir) })
	})
	if err != nil {
		return err
	}
	if t.downloads.toolchains.Load() != downloaded {
		return errToolDownloaded
	}

	s.print(phases...)
	s.printRatio("warm_ratio", "warm_ms", "warm_rebuild_ms")
	return nil
}

var errToolDownloaded = errors.New("a job downloaded the toolchain again")

// addProfile adds the time of a build with one job, and its division into phases. It returns the keys of the phases.
func (s samples) addProfile(build pushed) (keys []string, err error) {
	a, reported := build.attempt(0), build.sent.Add(build.status)
	last := build.sent
	phase := func(name string, end time.Time) {
		keys = append(keys, "warm_"+strings.ReplaceAll(strings.ToLower(name), " ", "_")+"_ms")
		s.add(keys[len(keys)-1], end.Sub(last))
		last = end
	}

	phase("plan", a.AssignedAt)
	phase("start", a.Steps[0].StartedAt)
	for _, step := range a.Steps {
		phase("step "+step.Name, step.EndedAt)
	}
	if reported.Before(last) {
		return nil, errors.New("the forge had a success before the last step ended")
	}
	phase("status", reported)

	s.add("warm_ms", build.status)
	return keys, nil
}

// checkUpload checks that a build has stored its program.
func (t *typicalBench) checkUpload(ctx context.Context, build pushed) error {
	list, err := t.client.NamedArtifact(ctx, build.jobs[0].ID, build.attempt(0).N, "app")
	if err != nil {
		return err
	}
	if len(list.Files) != 1 || list.Files[0].Size < 19e6 {
		return fmt.Errorf("the artifact has %+v; want one program of about 20 MB", list.Files)
	}
	return nil
}

// prepareGoCache commits the project, serves its modules, and gives the baseline a warm GOCACHE. It returns a command
// that copies that cache into a job. The cache is kept for later runs, because the first build takes minutes.
func (t *typicalBench) prepareGoCache(ctx context.Context, p *project, files map[string]string) (command string, err error) {
	if p.head, err = p.Commit("sources", files); err != nil {
		return "", err
	}
	modules, err := runIn(ctx, ".", "go", "env", "GOMODCACHE")
	if err != nil {
		return "", err
	}
	t.downloads.mux.Handle("/modules/", http.StripPrefix("/modules", http.FileServer(http.Dir(modules+"/cache/download"))))

	sum := sha256.New()
	for _, name := range slices.Sorted(maps.Keys(files)) {
		fmt.Fprintln(sum, name, files[name])
	}
	cache := filepath.Join(t.dir, "gocache")
	dir, err := cachedDir(fmt.Sprintf("bench/gocache-%s-%.8x", goVersion, sum.Sum(nil)), func(dir string) error {
		if err := t.buildOnHost(ctx, p.Dir); err != nil {
			return err
		}
		return shell(ctx, `tar --zstd -C "$1" -cf "$2/files.tar.zst" .`, cache, dir)
	})
	if err != nil {
		return "", err
	}

	archive := filepath.Join(dir, "files.tar.zst")
	return unpackCommand(t.downloads.add("gocache.tar.zst", archive), `"$(go env GOCACHE)"`), extract(ctx, archive, cache)
}

func (t *typicalBench) buildOnHost(ctx context.Context, dir string) error {
	_, err := runIn(ctx, dir, "env", "GOFLAGS=-trimpath", "CGO_ENABLED=0", "GOCACHE="+filepath.Join(t.dir, "gocache"),
		"go", "build", "-o", filepath.Join(t.dir, "app"), ".")
	return err
}

const goProjectMain = `package main

import (
	"fmt"
	"net/http"
	"os"
	"text/template"

	"github.com/moby/moby/client"
	"github.com/hashicorp/memberlist"
	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"go.yaml.in/yaml/v3"

	"example.org/app/model"
)

func main() {
	fmt.Println(model.Round)
	if len(os.Args) > 1 {
		fmt.Println(client.New, memberlist.Create, raft.NewRaft, yaml.Unmarshal, model.Checks)
		fmt.Println(template.New("").Execute(os.Stdout, nil), http.ListenAndServe("", promhttp.Handler()))
	}
}
`

// goProject returns a server with some of narwhal's dependencies, and a generated package.
func goProject() (map[string]string, error) {
	const functions = 600

	var code, list strings.Builder
	for i := range functions {
		fmt.Fprintf(&list, "check%d,\n", i)
		fmt.Fprintf(&code, `func check%[1]d(values map[string]int) (out []string) {
	for name, n := range values {
		if n%%%[2]d == Round {
			out = append(out, fmt.Sprintf("%%s: %%d of %[1]d", name, n))
		}
	}
	return out
}
`, i, i+2)
	}

	mod, modErr := os.ReadFile("go.mod")
	sum, sumErr := os.ReadFile("go.sum")
	_, requirements, _ := strings.Cut(string(mod), "\n")
	return map[string]string{
		"go.mod": "module example.org/app\n" + requirements, "go.sum": string(sum), "main.go": goProjectMain,
		".gitignore": "/app\n", "model/round.go": roundFile(0),
		"model/checks.go": fmt.Sprintf("package model\nimport \"fmt\"\nvar Checks = []func(map[string]int) []string{\n%s}\n%s",
			&list, &code),
	}, errors.Join(modErr, sumErr)
}

func roundFile(round int) string { return fmt.Sprintf("package model\n\nvar Round = %d\n", round) }

// toolWorkflowText has the arguments: the version of Go, and setup-go's variables. Node loads started.js first.
const toolWorkflowText = workflowHeader + `      - name: setup
        uses: actions/setup-go@v5
        with: {go-version: %[1]q, cache: false}
        env: {NODE_OPTIONS: --require ./started.js, %[2]s}
      - run: test "$(go env GOVERSION)" = go%[1]s && go list std >/dev/null
`

var actionStarted = regexp.MustCompile(`action started at (\d+)`)

// storedTool measures the time from the end of the previous step until the process of setup-go starts, if an earlier
// job has installed the toolchain.
func (t *typicalBench) storedTool(ctx context.Context) error {
	p, err := t.newProject(ctx, "tool", nil)
	if err != nil {
		return err
	}
	files := map[string]string{
		workflowPath: fmt.Sprintf(toolWorkflowText, goVersion, t.downloads.setupGoEnv()),
		"started.js": "console.log(`action started at ${Math.round(performance.timeOrigin * 1000)}`)\n",
	}
	if _, err := p.push(ctx, files); err != nil {
		return err
	}

	downloaded := t.downloads.toolchains.Load()
	s, err := t.measure("tool", func(s samples) error {
		build, err := p.push(ctx, nil)
		if err != nil {
			return err
		}
		started, err := t.actionStart(ctx, build.jobs[0])
		if err != nil {
			return err
		}

		from, to, err := stepSpan(build.attempt(0), "setup")
		s.add("tool_ms", started.Sub(from))
		s.add("tool_step_ms", to.Sub(from))
		s.add("tool_job_ms", build.status)
		return err
	})
	if err != nil {
		return err
	}
	if t.downloads.toolchains.Load() != downloaded {
		return errToolDownloaded
	}

	s.print("tool_step_ms", "tool_job_ms", "tool_ms")
	return nil
}

// actionStart returns the first time that started.js has printed.
func (t *typicalBench) actionStart(ctx context.Context, j api.Job) (time.Time, error) {
	var log strings.Builder
	if err := t.client.ReadLog(ctx, j.ID, len(j.Attempts), &log); err != nil {
		return time.Time{}, err
	}
	match := actionStarted.FindStringSubmatch(log.String())
	if match == nil {
		return time.Time{}, fmt.Errorf("the log of job %s lacks the action's start", j.ID)
	}

	microseconds, err := strconv.ParseInt(match[1], 10, 64)
	return time.UnixMicro(microseconds), err
}
