package e2e

import (
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/buildcache"
	"github.com/codepr/narwhal/internal/testing/needs"
)

const goImage = "narwhal/go:small"

// TestBuildCache runs the real Go with the build cache, on three nodes.
func TestBuildCache(t *testing.T) {
	t.Parallel()
	needs.Docker(t, "toolchain")
	tc, e := dockerCluster(t, workflowOptions(3))
	if _, err := e.api.ImageInspect(t.Context(), goImage); err != nil {
		t.Fatalf("%v; run scripts/images.sh toolchain", err)
	}
	s := newWorkflowSuite(t, tc)

	// The subtests compile parts of the standard library. In parallel, they would take each other's CPU time.
	t.Run("pipeline", func(t *testing.T) { s.testBuildCacheInPipeline(t, s.addRepo(t)) })
	t.Run("workflow", func(t *testing.T) { s.testBuildCacheInWorkflow(t, s.addRepo(t)) })
	t.Run("views", func(t *testing.T) { s.testBuildCacheViews(t, s.addRepo(t)) })
	t.Run("restart", func(t *testing.T) { s.testBuildCacheWhileDown(t, s.addRepo(t)) })
}

// compileLibrary prints what Go compiles of a package without imports.
const compileLibrary = `echo "compiled: [$(go build -v ./lib 2>&1)]"`

func (r workflowRepo) commitLibrary(value string) {
	r.commit("go.mod", "module m\ngo 1.24\n")
	r.commit("lib/lib.go", "package lib\nfunc Value() string { return `"+value+"` }\n")
}

func (s *workflowSuite) testBuildCacheInPipeline(t *testing.T, r workflowRepo) {
	const secret = "the-deploy-key"
	must(t, r.c.SetSecret(t.Context(), r.path, "KEY", secret))
	r.commitLibrary("1")
	r.commit("lib/lib_test.go", "package lib\nimport \"testing\"\nfunc TestValue(*testing.T) { Value() }\n")
	r.commit("leak/leak_test.go", "package leak\nimport (\"os\"; \"testing\")\nfunc TestLeak(t *testing.T) { t.Log(os.Getenv(`KEY`)) }\n")
	run := func(node int, want fsm.Status, last string) (api.Job, string) {
		b := r.runPipeline("image: "+goImage+"\nlabels: {node: "+s.tc.Nodes[node].Name+`}
build_cache: [go]
secrets: [KEY]
steps:
  - command: ['`+compileLibrary+`', go test -vet=off -v ./...]
  - {user: "1000", env: {HOME: /tmp/other, GOCACHE: /tmp/other}, command: '`+compileLibrary+`'}
  - {command: "`+last+`"}
`, want)
		j := job(t, b, "build")
		return j, logText(t, r.c, j.ID)
	}
	j, _ := run(0, fsm.Failed, "exit 1")
	wantLogLines(t, r.c, j.ID, "compiled: [m/lib]", "compiled: []")
	j, log := run(1, fsm.Passed, "go clean -testcache; go test -vet=off ./lib | grep -v cached")
	wantLogLines(t, r.c, j.ID, "compiled: []", "ok  \tm/lib\t(cached)", "compiled: []")
	if strings.Contains(log, "m/leak\t(cached)") {
		t.Errorf("the output with the secret was stored:\n%s", log)
	}
	usage := j.Attempts[0].BuildCache
	if len(usage) != 1 || usage[0].Hits == 0 || usage[0].BytesRead <= usage[0].BytesWritten {
		t.Fatalf("the usage is %+v", usage)
	}
	node := s.tc.Nodes[0]
	if page := httpGet(t, node.API+"/jobs/"+j.ID.String()+"/log", node.Token); !strings.Contains(page, "go cache: "+usage[0].Summary()) {
		t.Errorf("the job's page lacks %q", usage[0].Summary())
	}
}

func (s *workflowSuite) testBuildCacheInWorkflow(_ *testing.T, r workflowRepo) {
	r.set("build-cache", "go")
	run := func(node int, branch, want string) {
		sha := r.commitWorkflow("ci.yml", "on: push\njobs:\n  test:\n    runs-on: "+on(s.tc.Nodes[node])+`
    container: `+goImage+`
    steps:
      - uses: actions/checkout@v4
      - run: '`+compileLibrary+`'
`)
		r.push("HEAD:refs/heads/" + branch)
		r.wantLines(r.finish(r.awaitCreated(fsm.EventPush, sha), fsm.Passed), "ci/test", "compiled: ["+want+"]")
	}
	r.commitLibrary("1")
	run(0, "main", "m/lib")
	run(1, "topic", "")
	r.commitLibrary("2")
	run(2, "topic", "m/lib")
	run(0, "topic", "")
	run(1, "main", "m/lib")
}

// testBuildCacheViews damages a job's view of the cache, which must not affect the next job.
func (s *workflowSuite) testBuildCacheViews(t *testing.T, r workflowRepo) {
	const (
		build     = `echo "built: [$(go build -v runtime 2>&1)] $(go run . 2>&1)"`
		isMounted = `go list -export -f "{{.Export}}" runtime | grep -q "^` + buildcache.ViewDir + `/"`
		damage    = `for f in ` + buildcache.ViewDir + `/*/*; do echo damage | dd of=$f conv=notrunc; done 2>/dev/null`
	)
	run := func(steps string) fsm.JobID {
		b := r.runPipeline("image: "+goImage+"\nlabels: {node: "+s.tc.Nodes[1].Name+"}\nbuild_cache: [go]\nsteps:\n"+steps, fsm.Passed)
		return job(t, b, "build").ID
	}
	r.commit("go.mod", "module m\ngo 1.24\n")
	r.commit("main.go", "package main\nfunc main() { println(`hello`) }\n")
	run("  - {command: go build .}\n")

	for range 2 {
		id := run(`  - command: ['` + build + `', '` + isMounted + `']
  - {user: "1000", env: {HOME: /tmp/other, GOCACHE: /tmp/other}, command: 'echo "other user: [$(go build -v runtime 2>&1)]"'}
  - {command: '` + damage + `'}
  - {command: 'rm -r ` + buildcache.ViewDir + `; echo "removed: [$(go build -v runtime 2>&1)]"'}
`)
		wantLogLines(t, r.c, id, "built: [] hello", "other user: []", "removed: []", "build cache: mounted 1 part")
	}
}

// testBuildCacheWhileDown kills narwhal while a job compiles. Its entries are saved after the restart.
func (s *workflowSuite) testBuildCacheWhileDown(t *testing.T, r workflowRepo) {
	pipelineOn := func(node int, first string) string {
		return "image: " + goImage + "\nlabels: {node: " + s.tc.Nodes[node].Name + "}\nbuild_cache: [go]\n" +
			"steps: [{command: ['" + first + "', '" + compileLibrary + "']}]\n"
	}
	r.commitLibrary("1")
	sha := r.commit("narwhal.yml", pipelineOn(2, "echo started; go build runtime"))
	r.push("HEAD:refs/heads/main")
	id := r.awaitCreated(fsm.EventPush, sha)
	awaitLog(t, r.c, awaitRunning(t, r.c, id, "build").ID, "started")
	must(t, s.tc.Nodes[2].Kill())
	must(t, s.tc.Nodes[2].Start(deadline(t, waitTimeout)))
	if j := job(t, r.finish(id, fsm.Passed), "build"); len(j.Attempts) != 1 {
		t.Fatalf("the job has %d attempts", len(j.Attempts))
	}
	r.wantLines(r.runPipeline(pipelineOn(1, `echo "runtime: [$(go build -v runtime 2>&1)]"`), fsm.Passed), "build",
		"runtime: []", "compiled: []")
}
