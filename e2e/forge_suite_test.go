package e2e

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/forgetest"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

var realForge = flag.Bool("real-forge", false,
	"run TestForgeScenarios against the Gitea or Forgejo at $FORGE_URL, whose admin has the token $FORGE_TOKEN")

// forgeScenarios run for each forge. Each has its own repositories and users. They start one at a time, and call
// t.Parallel once they can tolerate the others.
var forgeScenarios = []struct {
	name   string
	forges string // the fakes that the gate uses; a real forge runs every scenario
	run    func(*forgeSuite, *testing.T)
}{
	{"connect", "github app gitlab gitea forgejo", (*forgeSuite).testConnect},
	{"too few scopes", "github gitlab forgejo", (*forgeSuite).testTooFewScopes},
	{"add", "github app gitlab gitea forgejo", (*forgeSuite).testAdd},
	{"other URL", "forgejo", (*forgeSuite).testOtherURL},
	{"push", "github gitlab forgejo", (*forgeSuite).testPush},
	{"tag", "github gitlab forgejo", (*forgeSuite).testTag},
	{"pull request", "github app gitlab gitea forgejo", (*forgeSuite).testPullRequest},
	{"fork", "github gitlab forgejo", (*forgeSuite).testFork},
	{"pull request of a reader", "forgejo", (*forgeSuite).testPullRequestOfReader},
	{"job token", "app forgejo", (*forgeSuite).testJobToken},
	{"statuses", "github gitlab forgejo", (*forgeSuite).testStatuses},
	{"branch protection", "github gitlab forgejo", (*forgeSuite).testBranchProtection},
	{"merge build", "github gitlab forgejo", (*forgeSuite).testMergeBuild},
	{"release", "github gitlab forgejo", (*forgeSuite).testRelease},
	{"label and merge", "github gitlab gitea", (*forgeSuite).testLabelAndMerge},
	{"comment", "app gitlab forgejo", (*forgeSuite).testComment},
	{"LFS", "github gitlab forgejo", (*forgeSuite).testLFS},
	{"rename", "github gitlab forgejo", (*forgeSuite).testRename},
	{"API errors", "forgejo", (*forgeSuite).testAPIErrors},
	{"sign-in", "github gitlab forgejo", (*forgeSuite).testSignIn},
	{"disabled account", "github gitlab forgejo", (*forgeSuite).testDisabledAccount},
}

// TestForgeScenarios connects one node to the fake forges, or to a real one. The node has no flags for hosts, secrets
// or its URL, and the default protocols.
func TestForgeScenarios(t *testing.T) {
	suites := make(map[string]*forgeSuite)
	if *realForge {
		suites["real"] = &forgeSuite{Driver: driveRealForge(t)}
	} else {
		for name, fake := range map[string]*forgetest.Forge{
			"github": {Kind: "github"}, "app": newFakeApp(),
			"gitlab": {Kind: "gitlab"}, "gitea": {Kind: "gitea"}, "forgejo": {Kind: "gitea", Forgejo: true},
		} {
			suites[name] = &forgeSuite{Driver: forgetest.DriveFake(t, fake, name), fake: fake}
		}
	}
	n := cluster(t, testcluster.Options{Nodes: 1, Protocol: "ssh"}).Nodes[0]
	for _, name := range slices.Sorted(maps.Keys(suites)) {
		s := suites[name]
		s.setUp(t, name, n)
		for _, scenario := range forgeScenarios {
			if *realForge || slices.Contains(strings.Fields(scenario.forges), name) {
				t.Run(name+"/"+scenario.name, func(t *testing.T) { scenario.run(s, t) })
			}
		}
	}
}

// driveRealForge removes the token from the environment, so that neither the node nor its jobs inherit it.
func driveRealForge(t *testing.T) forgetest.Driver {
	address, token := os.Getenv("FORGE_URL"), os.Getenv("FORGE_TOKEN")
	if address == "" || token == "" {
		t.Fatal("set FORGE_URL and FORGE_TOKEN; see e2e/README.md")
	}
	for _, variable := range os.Environ() {
		if name, value, _ := strings.Cut(variable, "="); strings.Contains(value, token) { // also make's MAKEFLAGS
			must(t, os.Unsetenv(name))
		}
	}
	return forgetest.DriveReal(t, address, token)
}

// forgeSuite is a forge that is connected to the node.
type forgeSuite struct {
	forgetest.Driver
	site forgetest.Site
	fake *forgetest.Forge // nil for a real forge
	app  *forgetest.App   // if set, the node connects as this GitHub App

	node      *testcluster.Node
	c         *client.Client
	name      string         // of the sign-in provider
	bot       forgetest.User // the connected account
	secret    string         // the connection's token or private key
	developer forgetest.User // may push to every repository
}

// documentedScopes are the scopes that the manual asks for.
var documentedScopes = map[string][]string{"github": {"repo"}, "gitlab": {"api"}, "gitea": {"write:repository", "read:user"}}

func (s *forgeSuite) setUp(t *testing.T, name string, n *testcluster.Node) {
	s.site, s.node, s.c, s.name = s.Site(), n, nodeClient(t, n), name
	s.bot, s.developer = s.CreateUser(t, "bot"), s.CreateUser(t, "developer")
	s.secret = s.CreateToken(t, s.bot, documentedScopes[s.site.Kind]...)
	connect := []string{"forge", "connect", s.site.URL}
	if s.fake != nil && s.fake.App != nil {
		s.app = s.fake.App
		s.secret, connect = s.app.Key(), append(connect, "--app-id", strconv.FormatInt(s.app.ID, 10))
	}
	_, err := runNarwhal(t, n, "\ufeff"+strings.ReplaceAll(s.secret+"\n", "\n", "\r\n"), connect...) // as a Windows editor saves it
	must(t, err)
	t.Cleanup(func() {
		if strings.Contains(n.Log(), s.secret) {
			t.Errorf("the node's log has the credentials for %s", name)
		}
	})
}

// scenarioRepo is a repository at the forge, and the developer's working copy.
type scenarioRepo struct {
	*forgeSuite
	t     *testing.T
	path  string // at the forge, and the name in narwhal
	local *testcluster.Repository
}

const passingSteps = "steps: [{command: 'true'}]\n"

// newRepo creates a repository whose branch main has a pipeline file. It does not add it to narwhal.
func (s *forgeSuite) newRepo(t *testing.T, name, pipeline string) *scenarioRepo {
	t.Helper()
	r := &scenarioRepo{forgeSuite: s, t: t, path: s.CreateRepo(t, name), local: repository(t)}
	s.Grant(t, r.path, s.bot, "admin")
	s.Grant(t, r.path, s.developer, "write")
	r.commit("narwhal.yml", smallJob+pipeline)
	r.push("HEAD:refs/heads/main")
	return r
}

func (r *scenarioRepo) add() *scenarioRepo {
	r.t.Helper()
	return r.addFrom(r.site.URL)
}

// addFrom adds the repository to narwhal, with a clone URL below base.
func (r *scenarioRepo) addFrom(base string) *scenarioRepo {
	r.t.Helper()
	result, err := r.c.AddRepo(r.t.Context(), api.NewRepo{CloneURL: base + "/" + r.path + ".git"})
	if err != nil || result.ForgeError+result.RemoteError != "" {
		r.t.Fatalf("add %s: %v %s %s", r.path, err, result.ForgeError, result.RemoteError)
	}
	return r
}

// commit commits a file to the working copy, and returns the SHA.
func (r *scenarioRepo) commit(file, content string) string {
	r.t.Helper()
	sha, err := r.local.Commit("Change "+file, map[string]string{file: content})
	must(r.t, err)
	return sha
}

func (r *scenarioRepo) git(args ...string) {
	r.t.Helper()
	_, err := r.local.Git(args...)
	must(r.t, err)
}

func (r *scenarioRepo) push(refspecs ...string) {
	r.t.Helper()
	r.Push(r.t, r.path, r.developer, r.local.Dir, refspecs...)
}

// openPullRequest opens a pull request from the branch feature, and returns its number.
func (r *scenarioRepo) openPullRequest() int {
	r.t.Helper()
	return r.CreatePullRequest(r.t, r.path, r.developer, r.path, "feature")
}

// awaitBuild waits until a commit's build for an event has ended with a status, and returns it. If ref is not empty, the
// build must be of that ref.
func (r *scenarioRepo) awaitBuild(event fsm.Event, ref, sha string, want fsm.Status) api.Build {
	r.t.Helper()
	var id fsm.BuildID
	await(r.t, fmt.Sprintf("a build of %s for the event %s", sha, event), func(ctx context.Context) (bool, error) {
		list, err := r.c.Builds(ctx, client.Filter{Repo: r.path, Event: event, Text: sha})
		for _, b := range list.Builds {
			if ref == "" || b.Ref == ref {
				id = b.ID
				return true, nil
			}
		}
		return false, err
	})
	b := awaitEnd(r.t, r.c, id)
	wantStatus(r.t, b, want)
	return b
}

// awaitStatus waits until a commit's latest status of a name shows a result, and returns it.
func (r *scenarioRepo) awaitStatus(sha, name string, want fsm.Status) (status forgetest.Status) {
	r.t.Helper()
	state := map[fsm.Status]string{fsm.Running: "pending", fsm.Passed: "success", fsm.Failed: "failure"}[want]
	if r.site.Kind == "gitlab" {
		state = map[fsm.Status]string{fsm.Running: "running", fsm.Passed: "success", fsm.Failed: "failed"}[want]
	}
	await(r.t, name+" to be "+state, func(context.Context) (bool, error) {
		all := r.LatestStatuses(r.t, r.path, sha)
		status = all[name]
		return status.State == state, fmt.Errorf("statuses = %+v", all)
	})
	return status
}

// merge waits for the forge's check for conflicts, and then tries to merge a pull request.
func (r *scenarioRepo) merge(number int) (head string, err error) {
	r.t.Helper()
	await(r.t, "the forge to check the pull request", func(context.Context) (bool, error) {
		head, err = r.Merge(r.t, r.path, r.developer, number)
		return !errors.Is(err, forgetest.ErrCheckingMerge), err
	})
	return head, err
}
