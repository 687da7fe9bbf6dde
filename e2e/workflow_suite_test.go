package e2e

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path"
	"strings"
	"sync"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/forgetest"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// nodeJSImage is built by scripts/images.sh.
const nodeJSImage = "narwhal/nodejs:test"

// actionHost is the git server that replaces github.com. Its repository acme/actions has the files of testdata/actions.
type actionHost struct {
	*forge

	mu      sync.Mutex
	down    map[string]bool // by repository
	fetches map[string]int  // requests for objects, by repository
}

func newActionHost(t *testing.T) *actionHost {
	t.Helper()
	needs.Packages(t, "nodejs")
	h := &actionHost{down: make(map[string]bool), fetches: make(map[string]int)}
	h.forge = newForgeWithMiddleware(t, h.intercept)
	r := h.repository(t, "acme/actions")
	must(t, os.CopyFS(r.Dir, os.DirFS("testdata/actions")))
	publish(t, r, nil)
	return h
}

// intercept counts fetches and simulates outages.
func (h *actionHost) intercept(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		parts := strings.SplitN(r.URL.Path, "/", 4)
		repo := strings.TrimSuffix(path.Join(parts[1:3]...), ".git")
		body, _ := io.ReadAll(r.Body) // git reports an incomplete request
		r.Body = io.NopCloser(bytes.NewReader(body))
		h.mu.Lock()
		down := h.down[repo]
		if bytes.Contains(body, []byte("0009done\n")) { // the end of the negotiation
			h.fetches[repo]++
		}
		h.mu.Unlock()
		if down {
			http.Error(w, "maintenance", http.StatusServiceUnavailable)
			return
		}
		next.ServeHTTP(w, r)
	})
}

func (h *actionHost) setDown(repo string, down bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.down[repo] = down
}

func (h *actionHost) fetchCount(repo string) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.fetches[repo]
}

// settings returns the settings with which workflows need neither github.com nor a registry.
func (h *actionHost) settings() map[string]string {
	return map[string]string{
		"action-mirrors":     "github.com=" + h.url + ",data.forgejo.org=" + h.url,
		"actions-node-image": nodeJSImage,
		"allow-protocol":     "http",
		"runs-on":            "ubuntu-* image=" + busyboxImage + " cpu=1 memory=256Mi",
	}
}

// publish commits files to an action's repository, moves the tag v1 there, and returns the SHA.
func publish(t *testing.T, r *testcluster.Repository, files map[string]string) string {
	t.Helper()
	sha, err := r.Commit("Release", files)
	must(t, err)
	_, err = r.Git("tag", "--force", "v1")
	must(t, err)
	return sha
}

// workflowOptions returns the options of a cluster for newWorkflowSuite.
func workflowOptions(nodes int) testcluster.Options {
	return testcluster.Options{Nodes: nodes, Args: []string{"--cpu", "8", "--memory", "8Gi"}}
}

// workflowSuite is a cluster that is connected to a fake GitHub. Webhooks and requests go to its first node, so a test
// may kill only the others. The name of each node is a label for runs-on.
type workflowSuite struct {
	*forgeSuite
	tc      *testcluster.Cluster
	actions *actionHost
}

func newWorkflowSuite(t *testing.T, tc *testcluster.Cluster) *workflowSuite {
	t.Helper()
	return newWorkflowSuiteAt(t, tc, &forgetest.Forge{Kind: "github"})
}

// newWorkflowSuiteAt is newWorkflowSuite for any kind of forge.
func newWorkflowSuiteAt(t *testing.T, tc *testcluster.Cluster, fake *forgetest.Forge) *workflowSuite {
	t.Helper()
	s := &workflowSuite{tc: tc, actions: newActionHost(t)}
	s.forgeSuite = &forgeSuite{Driver: forgetest.DriveFake(t, fake, "team"), fake: fake}
	s.setUp(t, fake.Kind, tc.Nodes[0])
	settings := s.actions.settings()
	for _, n := range tc.Nodes {
		settings["runs-on"] += fmt.Sprintf("; %s label.node=%[1]s", n.Name)
	}
	for name, value := range settings {
		must(t, s.c.SetSetting(t.Context(), "", name, value))
	}
	return s
}

// restart starts a node that was killed, and waits until the cluster is complete.
func (s *workflowSuite) restart(t *testing.T, n *testcluster.Node) {
	t.Helper()
	must(t, n.Start(deadline(t, waitTimeout)))
	settle(t, s.tc)
}

// workflowRepo is a repository without narwhal.yml.
type workflowRepo struct{ *scenarioRepo }

// addRepo adds a repository that is named after the test, and turns its workflows on.
func (s *workflowSuite) addRepo(t *testing.T) workflowRepo {
	t.Helper()
	local := repository(t)
	r := workflowRepo{&scenarioRepo{forgeSuite: s.forgeSuite, t: t, path: s.CreateRepo(t, path.Base(local.Name)), local: local}}
	s.Grant(t, r.path, s.bot, "admin")
	s.Grant(t, r.path, s.developer, "write")
	r.commit("README", "read me\n")
	r.push("HEAD:refs/heads/main")
	r.add()
	r.set("workflows", "true")
	return r
}

func (r workflowRepo) set(name, value string) {
	r.t.Helper()
	must(r.t, r.c.SetSetting(r.t.Context(), r.path, name, value))
}

// commitWorkflow commits a file in .github/workflows, and returns the SHA.
func (r workflowRepo) commitWorkflow(name, text string) string {
	r.t.Helper()
	return r.commit(".github/workflows/"+name, text)
}

// start pushes text as ci.yml to main, and returns the ID of the build.
func (r workflowRepo) start(text string) fsm.BuildID {
	r.t.Helper()
	sha := r.commitWorkflow("ci.yml", text)
	r.push("HEAD:refs/heads/main")
	return r.awaitCreated(fsm.EventPush, sha)
}

// run is like start, but waits until the build has ended with a status.
func (r workflowRepo) run(text string, want fsm.Status) api.Build {
	r.t.Helper()
	return r.finish(r.start(text), want)
}

// awaitCreated waits until a commit has a build for an event, and returns the ID of the newest.
func (r workflowRepo) awaitCreated(event fsm.Event, sha string) (id fsm.BuildID) {
	r.t.Helper()
	await(r.t, fmt.Sprintf("a build of %s for the event %s", sha, event), func(ctx context.Context) (bool, error) {
		list, err := r.c.Builds(ctx, client.Filter{Repo: r.path, Event: event, Text: sha})
		if len(list.Builds) > 0 {
			id = list.Builds[0].ID
		}
		return id != 0, err
	})
	return id
}

// finish waits for a build to end. If it has another status than want, finish prints its logs and stops the test.
func (r workflowRepo) finish(id fsm.BuildID, want fsm.Status) api.Build {
	r.t.Helper()
	b := awaitEnd(r.t, r.c, id)
	for _, j := range b.Jobs {
		if b.Status != want && len(j.Attempts) > 0 {
			r.t.Logf("log of %s:\n%s", j.Name, rawLog(r.t, r.c, j.ID))
		}
	}
	wantStatus(r.t, b, want)
	return b
}

// wantLines checks that the log of the named job has the lines, in order.
func (r workflowRepo) wantLines(b api.Build, name string, lines ...string) {
	r.t.Helper()
	wantLogLines(r.t, r.c, job(r.t, b, name).ID, lines...)
}

// oneJob returns a workflow for pushes whose job "test" has the given labels and steps.
func oneJob(labels, steps string) string {
	return "on: push\njobs:\n  test:\n    runs-on: " + labels + "\n    steps:" + strings.ReplaceAll(steps, "\n", "\n      ")
}

// on returns the labels that select a node.
func on(n *testcluster.Node) string { return "[ubuntu-latest, " + n.Name + "]" }

// workflowScenario is a subtest with a repository of its own.
type workflowScenario func(*workflowSuite, *testing.T, workflowRepo)

func (s *workflowSuite) runParallel(t *testing.T, scenarios map[string]workflowScenario) {
	for name, scenario := range scenarios {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			scenario(s, t, s.addRepo(t))
		})
	}
}

// wantJobs checks the status of each job that runs steps. A job that want lacks must be absent or skipped.
func wantJobs(t *testing.T, b api.Build, want map[string]fsm.Status) {
	t.Helper()
	for name, status := range want {
		if job(t, b, name).Status != status {
			t.Errorf("want %s to be %s: %s", name, status, summarize(b))
		}
	}
	for _, j := range b.Jobs {
		if j.Kind == fsm.KindRun && j.Status != fsm.Skipped && want[j.Name] == "" {
			t.Errorf("want %s not to run: %s", j.Name, summarize(b))
		}
	}
}
