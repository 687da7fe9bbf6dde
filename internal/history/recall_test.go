package history

import (
	"errors"
	"fmt"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/pipeline"
)

// A retry of an older commit must not set the branch's status, also if no push has reported the head.
func TestRetryIsComparedWithAnArchivedHead(t *testing.T) {
	// Each build is of main. A retry is of an earlier build of the case.
	type build struct {
		event   fsm.Event
		commit  int
		retryOf fsm.BuildID
		upload  bool
	}
	pushed := func(commit int) build { return build{event: fsm.EventPush, commit: commit} }
	started := func(commit int) build { return build{event: fsm.EventManual, commit: commit} }
	retry := func(id fsm.BuildID) build { return build{retryOf: id} }
	upload := build{event: fsm.EventManual, commit: 9, upload: true}

	for name, test := range map[string]struct {
		builds  []build
		retried fsm.BuildID
		want    fsm.RefState
	}{
		"two pushes":               {[]build{pushed(1), pushed(2)}, 1, fsm.RefBehind},
		"two manual builds":        {[]build{started(1), started(2)}, 1, fsm.RefBehind},
		"manual build after push":  {[]build{pushed(1), started(2)}, 1, fsm.RefBehind},
		"retries and uploads":      {[]build{started(1), started(2), retry(2), retry(1), upload}, 1, fsm.RefBehind},
		"manual build of the head": {[]build{pushed(1), started(2)}, 2, fsm.RefCurrent},
		"retry of the head":        {[]build{pushed(1), started(2), retry(2)}, 3, fsm.RefCurrent},
	} {
		for _, archive := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, archived %v", name, archive), func(t *testing.T) {
				c := newTestCluster(t, 1)
				run := func(b build) fsm.BuildID {
					add := push("acme/api", "main", b.commit)
					if b.event != fsm.EventPush {
						add.Key, add.Commit.Event = fmt.Sprint("request-", c.state.Index()), b.event
					}
					if b.upload {
						add.Commit.Bundle = "bundle"
					}
					if b.retryOf != 0 {
						old, _ := c.view().StateWith(b.retryOf).Build(b.retryOf)
						add.Commit, add.RetryOf = old.Commit, old.ID
					}
					return c.run(add, passed)
				}
				for _, b := range test.builds {
					run(b)
				}
				if archive {
					c.fill("acme/web", "main", 3)
					c.settle(c.archiver.Archive)
					c.wantArchived(fsm.BuildID(len(test.builds)))
				}
				id := run(retry(test.retried))
				if b, _ := c.state.Build(id); b.RefState != test.want {
					t.Errorf("ref state = %q, want %q", b.RefState, test.want)
				}
			})
		}
	}
}

func TestRetryIsComparedWithAnArchivedCleanup(t *testing.T) {
	for reopens, want := range map[bool]error{false: fsm.ErrRollback, true: nil} {
		c := newTestCluster(t, 1)
		pull := func(commit int) *fsm.AddBuild {
			add := push("acme/api", "", commit)
			add.Commit.Event, add.Commit.Ref, add.Commit.PullRequest = fsm.EventPullRequest, "refs/pull/1/head", 1
			add.Key = add.Commit.Key()
			return add
		}

		first := c.run(pull(1), passed)
		subscribed := &pipeline.Pipeline{Jobs: []pipeline.Job{testJob}, Subscriptions: activity.Subscriptions{{Event: "pull_request"}}}
		c.runPipeline(pull(2), subscribed, passed)

		closed := pull(2)
		closed.Commit.Action, closed.Commit.Activity = activity.Closed, &activity.Activity{ID: "closed", Writer: true}
		closed.Key = closed.Commit.Key()
		last := c.run(closed, passed)
		if reopens {
			reopened := pull(3)
			reopened.Commit.Reopened = true
			last = c.run(reopened, passed)
		}

		c.fill("acme/web", "main", 3)
		c.settle(c.archiver.Archive)
		c.wantArchived(last)

		retry := pull(1)
		retry.Key, retry.RetryOf = "retry", first
		commands := []fsm.Command{{AddBuild: retry}}
		commands = append(c.view().recalls(commands), commands...)
		_, results := fsm.Apply(c.state, c.state.Index()+1, 1, commands)
		if err := results[len(results)-1].Err; !errors.Is(err, want) {
			t.Errorf("reopened %t: the retry returned %v, want %v", reopens, err, want)
		}
	}
}
