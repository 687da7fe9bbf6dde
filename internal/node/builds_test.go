package node_test

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/localcluster"
	"github.com/codepr/narwhal/internal/testing/testnode"
)

// This file has the helpers with which the cluster tests run builds and inspect them.

// smallJobs starts a pipeline file whose jobs request very few resources.
const smallJobs = "resources: {cpu: 50m, memory: 16Mi}\n"

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// commit commits a narwhal.yml and returns the SHA.
func commit(t *testing.T, repo *localcluster.Repository, pipeline string) string {
	t.Helper()
	sha, err := repo.Commit("commit of "+t.Name(), map[string]string{"narwhal.yml": pipeline})
	must(t, err)
	return sha
}

// runBuild builds a pipeline file in a new repository, and returns the finished build.
func runBuild(t *testing.T, c *client.Client, pipeline string) api.Build {
	t.Helper()
	repo, err := localcluster.NewRepository(filepath.Join(t.TempDir(), "repository"), "acme/api")
	must(t, err)
	request := api.NewBuild{Repo: repo.Name, CloneURL: repo.URL(), SHA: commit(t, repo, pipeline), Ref: "refs/heads/main"}
	b, err := c.CreateBuild(testnode.Context(t), request, client.NewKey())
	must(t, err)
	return waitBuild(t, c, b.ID)
}

// waitBuild waits until a build has ended, and returns it.
func waitBuild(t *testing.T, c *client.Client, id fsm.BuildID) (last api.Build) {
	t.Helper()
	if err := c.FollowBuild(testnode.Context(t), id, func(b api.Build) error { last = b; return nil }); err != nil {
		t.Fatalf("follow build %d: %v", id, err)
	}
	return last
}

// waitJobRunning waits until a job is running. It fails the test if the build ends first.
func waitJobRunning(t *testing.T, c *client.Client, id fsm.BuildID, name string) {
	t.Helper()
	errRunning := errors.New("the job is running")
	err := c.FollowBuild(testnode.Context(t), id, func(b api.Build) error {
		if slices.ContainsFunc(b.Jobs, func(j api.Job) bool { return j.Name == name && j.Status == fsm.Running }) {
			return errRunning
		}
		return nil
	})
	if !errors.Is(err, errRunning) {
		t.Fatalf("job %s of build %d did not start: %v", name, id, err)
	}
}

// buildIDs returns the IDs of all builds, oldest first.
func buildIDs(t *testing.T, c *client.Client) (ids []fsm.BuildID) {
	t.Helper()
	page, err := c.Builds(testnode.Context(t), client.Filter{Limit: 200})
	must(t, err)
	for _, b := range slices.Backward(page.Builds) {
		ids = append(ids, b.ID)
	}
	return ids
}

func findJob(t *testing.T, b api.Build, name string) api.Job {
	t.Helper()
	i := slices.IndexFunc(b.Jobs, func(j api.Job) bool { return j.Name == name })
	if i < 0 {
		t.Fatalf("no job %s in %s", name, describe(b))
	}
	return b.Jobs[i]
}

func wantStatus(t *testing.T, b api.Build, want fsm.Status) {
	t.Helper()
	if b.Status != want {
		t.Fatalf("want status %s, got %s", want, describe(b))
	}
}

// describe summarizes a build for a failure message.
func describe(b api.Build) string {
	var s strings.Builder
	fmt.Fprintf(&s, "build %d %s (%s) %s", b.ID, b.Status, b.Cause, b.Reason)
	for _, j := range b.Jobs {
		fmt.Fprintf(&s, "\n  %s %s %s (%s) %s", j.ID, j.Name, j.Status, j.Cause, j.Reason)
	}
	return s.String()
}

// logHasLine reports whether a job's log has a line with exactly this text. The echo of a command does not match.
func logHasLine(t *testing.T, c *client.Client, id fsm.JobID, line string) bool {
	t.Helper()
	var log bytes.Buffer
	must(t, c.ReadLog(testnode.Context(t), id, 0, &log))
	return regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(line) + `$`).Match(log.Bytes())
}
