package agent

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/activity"
)

func TestActivitiesOfEachForge(t *testing.T) {
	const pull, merge = `"number": 7, "pull_request": {"head": {"sha": "head"}, `, `"object_attributes": {"iid": 7, "last_commit": {"id": "head"}, `
	for _, tt := range []struct{ forge, event, body, want string }{
		{"github", "pull_request", `"action": "labeled", "label": {"name": "b"}, ` + pull + `"labels": [{"name": "a"}, {"name": "b"}]}`,
			"pull_request labeled head [a b] [b]"},
		{"github", "pull_request", `"action": "edited", "changes": {"title": {}}, ` + pull + `"merged": true}`, "pull_request edited head [] []"},
		{"github", "pull_request", `"action": "closed", ` + pull + `"merge_commit_sha": "trial"}`, "pull_request closed head [] []"},
		{"github", "pull_request", `"action": "closed", ` + pull + `"merged": true, "merge_commit_sha": "m"}`, "pull_request closed m [] [] merged"},
		{"github", "pull_request", `"action": "labeled", ` + pull + `"state": "closed"}`, "pull_request labeled head [] [] not open"},
		{"gitlab", "Merge Request Hook", merge + `"action": "update", "state": "merged"}, "changes": {"title": {}}`,
			"pull_request edited head [] [] not open"},
		{"github", "release", `"action": "published", "release": {"tag_name": "v1"}`, "release published refs/tags/v1 [] []"},
		{"github", "release", `"action": "created", "release": {"tag_name": "v1", "draft": true}`, "ignored"},
		{"github", "issue_comment", `"action": "created", "issue": {"number": 7, "pull_request": {}}, "comment": {"body": "\n/test it\r\nmore"}`,
			"issue_comment created [] [/test it] pull 7"},
		{"github", "issue_comment", `"action": "edited", "comment": {"body": "<!-- narwhal results -->"}`, "ignored"},
		{"github", "issues", `"action": "exploded"`, "ignored"},
		{"github", "workflow_run", `"action": "completed"`, "ignored"},
		{"gitea", "pull_request", `"action": "label_updated", ` + pull + `"labels": [{"name": "a"}]}`, "pull_request labeled head [a] []"},
		{"gitea", "pull_request", `"action": "label_updated", ` + pull + `"labels": []}`, "pull_request unlabeled head [] []"},
		{"gitea", "pull_request", `"action": "label_updated", "changes": {"removed_labels": [{"name": "b"}]}, ` + pull + `"labels": [{"name": "a"}]}`,
			"pull_request unlabeled head [a] [b]"},
		{"gitea", "release", `"action": "updated", "release": {"tag_name": "v1"}`, "release edited refs/tags/v1 [] []"},
		{"gitea", "release", `"action": "updated", "release": {"tag_name": "v1", "prerelease": true}`, "release edited refs/tags/v1 [] [] prerelease"},
		{"gitea", "release", `"action": "updated", "release": {"tag_name": "v1", "prerelease": false}`, "release edited refs/tags/v1 [] [] stable"},
		{"gitea", "issues", `"action": "opened", "issue": {"number": 3, "pull_request": null}`, "issues opened [] [] issue 3"},
		{"gitlab", "Merge Request Hook", merge + `"action": "update"}, "labels": [{"title": "b"}],
			"changes": {"labels": {"previous": [{"title": "a"}], "current": [{"title": "b"}]}}`, "pull_request labeled head [b] [b]"},
		{"gitlab", "Merge Request Hook", merge + `"action": "update"}, "changes": {"title": {}, "draft": {"current": false}}`,
			"pull_request ready_for_review head [] []"},
		{"gitlab", "Merge Request Hook", merge + `"action": "merge", "merge_commit_sha": null}`, "pull_request closed head [] [] merged"},
		{"gitlab", "Merge Request Hook", merge + `"action": "update"}, "changes": {"total_time_spent": {}}`, "ignored"},
		{"gitlab", "Release Hook", `"action": "create", "tag": "v1"`, "release published refs/tags/v1 [] []"},
		{"gitlab", "Note Hook", `"object_attributes": {"note": "hi"}, "merge_request": {"iid": 7}`, "issue_comment created [] [hi] pull 7"},
		{"gitlab", "Note Hook", `"object_attributes": {"note": "hi", "action": "create"}, "commit": {}`, "ignored"},
		{"gitlab", "Issue Hook", `"object_attributes": {"iid": 3, "action": "close"}`, "issues closed [] [] issue 3"},
	} {
		e, err := providers["/hooks/"+tt.forge].parse(tt.event, []byte("{"+tt.body+"}"))
		if got := describeActivity(e); err != nil || got != tt.want {
			t.Errorf("%s %s {%s}:\ngot  %s, %v\nwant %s", tt.forge, tt.event, tt.body, got, err, tt.want)
		}
	}
}

func describeActivity(e parsedEvent) string {
	c, a := e.commit, e.commit.Activity
	if a == nil {
		return "ignored" + string(c.Event)
	}
	text := fmt.Sprintf("%s %s %s %s %s %s", c.Event, c.Action, firstNonEmpty(c.SHA, c.Ref), c.Labels, a.Subjects, a.Stage)
	switch {
	case a.Merged:
		text += " merged"
	case a.Closed:
		text += " not open"
	case a.OnPullRequest:
		text += fmt.Sprint(" pull ", a.Issue)
	case a.Issue != 0:
		text += fmt.Sprint(" issue ", a.Issue)
	}
	return strings.Join(strings.Fields(text), " ")
}

func commentCommit() fsm.Commit {
	return fsm.Commit{
		Repo: "acme/api", CloneURL: "https://github.com/acme/api.git", Event: activity.IssueComment, Action: "created",
		Activity: &activity.Activity{ID: "1"},
	}
}

func TestMessageCannotClaimTrust(t *testing.T) {
	for name, change := range map[string]func(*fsm.Commit){
		"":                    func(*fsm.Commit) {},
		"write access":        func(c *fsm.Commit) { c.Activity.Writer = true },
		"a run":               func(c *fsm.Commit) { c.Activity.Run = &activity.Run{Protected: true} },
		"workflow_run":        func(c *fsm.Commit) { c.Event, c.Action = activity.WorkflowRun, activity.Completed },
		"a commit":            func(c *fsm.Commit) { c.SHA = pushedSHA },
		"a ref":               func(c *fsm.Commit) { c.Ref = "refs/heads/release" },
		"a release of main":   func(c *fsm.Commit) { c.Event, c.Ref = activity.Release, "refs/heads/main" },
		"to run all the jobs": func(c *fsm.Commit) { c.SHA, c.Ref, c.Activity = pushedSHA, "refs/heads/main", nil },
	} {
		c := commentCommit()
		change(&c)
		m := newMessage(c, "")
		body, _ := m.encode()
		if _, err := decodeMessage(body); (err == nil) != (name == "") {
			t.Errorf("a message that claims %s: %v", name, err)
		}
	}
}

func TestUnwantedActivityDoesNotBlockTheBroker(t *testing.T) {
	raftLog := logWithDisabled(t, "acme/other")
	q := fallbackTo(raftLog, nil) // publishing would panic
	q.State = raftLog.current
	if _, err := q.Publish(t.Context(), commentCommit(), ""); !errors.Is(err, activity.ErrIgnored) {
		t.Errorf("got %v, want ErrIgnored", err)
	}
	c := &Consumer{proposer: &batchLog{fakeLog: raftLog}, State: raftLog.current, log: discardLog()}
	var ch fakeAcknowledger
	err := c.processBatch(t.Context(), &ch, deliveriesOf(t, newMessage(commentCommit(), ""), commitMessage(2)))
	if err != nil || raftLog.builds() != 1 || len(ch.rejected) > 0 {
		t.Errorf("error %v, %d builds, rejected %v", err, raftLog.builds(), ch.rejected)
	}
}

// olderLeader responds as the releases do that know only commits and deletions.
type olderLeader struct{ format string }

func (l olderLeader) SubmitCommit(_ context.Context, r LeaderRequest) (LeaderResponse, error) {
	if r.Version <= deletionVersion {
		return LeaderResponse{Build: 1}, nil
	}
	return LeaderResponse{Bad: fmt.Sprintf(l.format, r.Version)}, nil
}

// A forge turns off a webhook that keeps failing, so the response must not be an error.
func TestOlderLeaderIgnoresActivities(t *testing.T) {
	for release, format := range map[string]string{
		"9c40280":  "version %d, this node reads up to 2: upgrade this node or the agent",
		"b1312b20": "version %d is not supported (maximum 2); upgrade this node or the agent",
	} {
		q := LeaderQueue{Client: olderLeader{format}}
		if _, err := q.Publish(t.Context(), commentCommit(), ""); !errors.Is(err, activity.ErrIgnored) {
			t.Errorf("%s: got %v", release, err)
		}
	}
}
