package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// waitTimeout bounds every wait in these tests. It is far longer than anything should take, because other tests may
// keep the machine busy.
const waitTimeout = 3 * time.Minute

// deadline returns a context that ends after d or when the test ends.
func deadline(t *testing.T, d time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// await polls check until it returns true. The failure message includes description.
func await(t *testing.T, description string, check func(context.Context) (bool, error)) {
	t.Helper()
	if err := testcluster.Await(deadline(t, waitTimeout), description, check); err != nil {
		t.Fatal(err)
	}
}

// anyNode returns a client that can use any running node.
func anyNode(t *testing.T, tc *testcluster.Cluster) *client.Client {
	t.Helper()
	c, err := tc.Client()
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// nodeClient returns a client for one node.
func nodeClient(t *testing.T, n *testcluster.Node) *client.Client {
	t.Helper()
	c, err := n.Client()
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// caughtUpClient returns a client for n whose reads include every change to the build so far.
func caughtUpClient(t *testing.T, n *testcluster.Node, id fsm.BuildID) *client.Client {
	t.Helper()
	c := nodeClient(t, n)
	_, err := c.BuildConsistent(deadline(t, waitTimeout), id) // the client remembers the leader's index
	must(t, err)
	return c
}

// leader waits for a running leader and returns it.
func leader(t *testing.T, tc *testcluster.Cluster) *testcluster.Node {
	t.Helper()
	var found *testcluster.Node
	await(t, "a leader", func(ctx context.Context) (bool, error) {
		var err error
		found, err = tc.Leader(ctx)
		return err == nil, err
	})
	return found
}

// follower returns a running node that is not the leader.
func follower(t *testing.T, tc *testcluster.Cluster) *testcluster.Node {
	t.Helper()
	leaderNode := leader(t, tc)
	for _, n := range tc.Nodes {
		if n != leaderNode && n.Running() {
			return n
		}
	}
	t.Fatal("no follower is running")
	return nil
}

// settle waits until the cluster has all of its expected voters and nodes.
func settle(t *testing.T, tc *testcluster.Cluster) {
	t.Helper()
	if err := tc.WaitReady(deadline(t, waitTimeout)); err != nil {
		t.Fatal(err)
	}
}

// must stops the test if err is not nil.
func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

var nonSlugChars = regexp.MustCompile("[^a-z0-9]+")

// repository creates a git repository that is named after the test.
func repository(t *testing.T) *testcluster.Repository {
	t.Helper()
	name := "e2e/" + nonSlugChars.ReplaceAllString(strings.ToLower(t.Name()), "-")
	r, err := testcluster.NewRepository(filepath.Join(t.TempDir(), "repository"), name)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// smallJob requests so few resources that many jobs fit on one node.
const smallJob = "resources: {cpu: 50m, memory: 16Mi}\n"

// commit commits a narwhal.yml and returns the SHA.
func commit(t *testing.T, r *testcluster.Repository, file string) string {
	t.Helper()
	sha, err := r.Commit("commit of "+t.Name(), map[string]string{"narwhal.yml": file})
	if err != nil {
		t.Fatal(err)
	}
	return sha
}

// trigger creates a build of a commit on main.
func trigger(t *testing.T, c *client.Client, r *testcluster.Repository, sha string) api.Build {
	t.Helper()
	b, err := createBuild(deadline(t, waitTimeout), c, r, sha, client.NewKey())
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func createBuild(ctx context.Context, c *client.Client, r *testcluster.Repository, sha, key string) (api.Build, error) {
	return c.CreateBuild(ctx, api.NewBuild{Repo: r.Name, CloneURL: r.URL(), SHA: sha, Ref: "refs/heads/main"}, key)
}

// awaitEnd waits for a build to end and returns it.
func awaitEnd(t *testing.T, c *client.Client, id fsm.BuildID) api.Build {
	t.Helper()
	var last api.Build
	if err := c.FollowBuild(deadline(t, waitTimeout), id, func(b api.Build) error { last = b; return nil }); err != nil {
		t.Fatalf("follow build %d: %v", id, err)
	}
	return last
}

// errStopFollowing makes FollowBuild return early.
var errStopFollowing = errors.New("seen")

// awaitBuild follows a build until done returns true. It fails the test if the build ends first.
func awaitBuild(t *testing.T, c *client.Client, id fsm.BuildID, description string, done func(api.Build) bool) api.Build {
	t.Helper()
	var last api.Build
	err := c.FollowBuild(deadline(t, waitTimeout), id, func(b api.Build) error {
		last = b
		if done(b) {
			return errStopFollowing
		}
		return nil
	})
	if !errors.Is(err, errStopFollowing) {
		t.Fatalf("build %d: waiting until %s: %v; status %s (%s)", id, description, err, last.Status, last.Reason)
	}
	return last
}

// awaitRunning waits until the named job of a build is running, and returns it.
func awaitRunning(t *testing.T, c *client.Client, id fsm.BuildID, name string) api.Job {
	t.Helper()
	b := awaitBuild(t, c, id, "job "+name+" is running", func(b api.Build) bool {
		j, ok := findJob(b, name)
		return ok && j.Status == fsm.Running
	})
	j, _ := findJob(b, name)
	return j
}

// findJob returns the job with the given name.
func findJob(b api.Build, name string) (api.Job, bool) {
	for _, j := range b.Jobs {
		if j.Name == name {
			return j, true
		}
	}
	return api.Job{}, false
}

// job is like findJob, but fails the test if there is no such job.
func job(t *testing.T, b api.Build, name string) api.Job {
	t.Helper()
	j, ok := findJob(b, name)
	if !ok {
		t.Fatalf("build %d has no job %s: %s", b.ID, name, summarize(b))
	}
	return j
}

// wantStatus stops the test unless the build has the given status.
func wantStatus(t *testing.T, b api.Build, want fsm.Status) {
	t.Helper()
	if b.Status != want {
		t.Fatalf("build %d is %s, want %s: %s", b.ID, b.Status, want, summarize(b))
	}
}

// summarize describes a build, its jobs and their attempts for a failure message.
func summarize(b api.Build) string {
	var s strings.Builder
	fmt.Fprintf(&s, "build %d %s (%s) %s", b.ID, b.Status, b.Cause, b.Reason)
	for _, j := range b.Jobs {
		fmt.Fprintf(&s, "\n  %s %s %s (%s) %s", j.ID, j.Name, j.Status, j.Cause, j.Reason)
		for _, a := range j.Attempts {
			fmt.Fprintf(&s, "\n    attempt %d on %s %s (%s) %s", a.N, a.Node, a.Status, a.Cause, a.Reason)
		}
	}
	return s.String()
}

// logText returns a job's log without the text of its commands, so that a match is a match in the output.
func logText(t *testing.T, c *client.Client, id fsm.JobID) string {
	t.Helper()
	return withoutCommands(rawLog(t, c, id))
}

// commandText matches the echo of a command, and a command that is quoted in a step's heading or in a failure.
var commandText = regexp.MustCompile(`(?m)^\$ .*\n(> .*\n)*|".*"( \(step-\d+, | exited with | was killed by )|\(command: ".*"\)`)

func withoutCommands(log string) string {
	return commandText.ReplaceAllString(log, "$2")
}

// rawLog returns a job's current log, including the text of its commands.
func rawLog(t *testing.T, c *client.Client, id fsm.JobID) string {
	t.Helper()
	var text bytes.Buffer
	if err := c.ReadLog(deadline(t, waitTimeout), id, 0, &text); err != nil {
		t.Fatalf("read log of %s: %v", id, err)
	}
	return text.String()
}

// ledger is a file outside the cluster to which steps append lines, as a record of what really ran. A step writes to
// it with `>> LEDGER`.
type ledger string

// file replaces the word LEDGER in a pipeline with the ledger's path.
func (l ledger) file(text string) string { return strings.ReplaceAll(text, "LEDGER", string(l)) }

func newLedger(t *testing.T) ledger {
	t.Helper()
	return ledger(filepath.Join(t.TempDir(), "ledger"))
}

// lines returns the lines written so far.
func (l ledger) lines(t *testing.T) []string {
	t.Helper()
	data, err := os.ReadFile(string(l))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		t.Fatal(err)
	}
	return strings.Split(strings.TrimRight(string(data), "\n"), "\n")
}

// count returns how often a line occurs.
func (l ledger) count(t *testing.T, line string) int {
	t.Helper()
	n := 0
	for _, got := range l.lines(t) {
		if got == line {
			n++
		}
	}
	return n
}

// withOnlyNode calls do while all running nodes except n are drained.
func withOnlyNode(t *testing.T, tc *testcluster.Cluster, n *testcluster.Node, do func()) {
	t.Helper()
	c := anyNode(t, tc)
	var drained []fsm.NodeID
	for _, other := range tc.Nodes {
		if other != n && other.Running() {
			_, err := c.Drain(deadline(t, waitTimeout), string(other.ID))
			must(t, err)
			drained = append(drained, other.ID)
		}
	}
	do()
	for _, id := range drained {
		_, err := c.Resume(deadline(t, waitTimeout), string(id))
		must(t, err)
	}
}
