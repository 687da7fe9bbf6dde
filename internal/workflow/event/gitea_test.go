package event

import (
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/internal/workflow/payload"
)

// GitHub sends a webhook for each of these types. The bodies are parts of Forgejo 7.0's.
func TestOneWebhookStandsForSeveralTypes(t *testing.T) {
	const (
		stable = `{"release": {"prerelease": false}}`
		early  = `{"release": {"prerelease": true}}`
	)
	retitled := func(from, to string) string {
		return `{"changes": {"title": {"from": "` + from + `"}}, "pull_request": {"title": "` + to + `"}}`
	}

	for _, tt := range []struct{ forge, event, action, body, types, want string }{
		{"gitea", "release", "published", stable, "created", "created"},
		{"gitea", "release", "published", stable, "created, published", "published"},
		{"gitea", "release", "published", stable, "prereleased, released", "released"},
		{"gitea", "release", "published", early, "prereleased, released", "prereleased"},
		{"gitea", "release", "published", early, "released", ""},
		{"gitea", "release", "edited", stable, "created, released", ""},
		{"gitea", "release", "released", stable, "released", "released"},
		{"gitea", "release", "released", stable, "created, published", ""},
		{"gitlab", "release", "published", `{"object_kind": "release"}`, "released", "released"},
		{"github", "release", "published", stable, "created, released", ""},

		{"gitea", "pull_request", "edited", retitled("WIP: a", "a"), "ready_for_review", "ready_for_review"},
		{"gitea", "pull_request", "edited", retitled("WIP: a", "a"), "edited", "edited"},
		{"gitea", "pull_request", "edited", retitled("a", "[wip] a"), "converted_to_draft", "converted_to_draft"},
		{"gitea", "pull_request", "edited", retitled("WIP: a", "WIP: b"), "ready_for_review, converted_to_draft", ""},
		{"gitea", "pull_request", "edited", retitled("a", "b"), "ready_for_review, converted_to_draft", ""},
		{"gitea", "pull_request", "edited", `{"pull_request": {"title": "WIP: a"}}`, "converted_to_draft", ""},
		{"github", "pull_request", "edited", retitled("WIP: a", "a"), "ready_for_review", ""},
	} {
		wf := readOn(t, "{"+tt.event+": {types: ["+tt.types+"]}}")
		w := workOf(fsm.Commit{
			Forge: tt.forge, Event: fsm.Event(tt.event), Action: tt.action, Ref: "refs/tags/v1", Base: "main",
			Activity: &activity.Activity{}, Payload: payload.Pack([]byte(tt.body)),
		})

		result, err := Match(wf, w, nil)
		if err != nil || (result.Skip == "") != (tt.want != "") {
			t.Errorf("%+v: got %+v, %v", tt, result, err)
		}
		if tt.want != "" && tt.want != tt.action && result.Action != tt.want {
			t.Errorf("%+v: the action is %q", tt, result.Action)
		}

		subscribed := Subscriptions(wf, w).Match(tt.event, tt.action, nil, "")
		if tt.want != "" && !subscribed || tt.forge == "github" && subscribed {
			t.Errorf("%+v: subscribed = %t", tt, subscribed)
		}
	}
}

// GitHub sends a webhook for each label.
func TestWorkflowSeesTheLabelThatItNames(t *testing.T) {
	c := commits()["labeled"]
	c.Activity.Subjects = []string{"pre", "Preview", "view"}

	for condition, want := range map[string]string{
		"github.event.label.name == 'preview'":                    "Preview",
		`contains(fromJSON('["view"]'), github.event.label.name)`: "view",
		"github.event.label.name":                                 "pre",
	} {
		text := "on: {pull_request: {types: [labeled]}}\njobs:\n  a:\n    runs-on: linux\n    steps: [{run: make}]\n    if: "
		wf, errs := workflow.Read(ciPath, []byte(text+condition))
		result, err := Match(wf, workOf(c), nil)
		if errs != nil || err != nil {
			t.Fatal(errs, err)
		}

		contexts := WithWorkflow(Contexts(workOf(c), 9, ""), &jobspec.Spec{Label: result.Label})
		if got := contexts.Get("github", "event", "label", "name").String(); got != want {
			t.Errorf("with %s, the label is %q", condition, got)
		}
	}
}

func TestAuthorAssociationFollowsWriteAccess(t *testing.T) {
	for _, tt := range []struct {
		facts      activity.Activity
		sent, want string
	}{
		{activity.Activity{Author: "ann", Writer: true}, "", "COLLABORATOR"},
		{activity.Activity{Author: "Acme", Writer: true}, "", "OWNER"},
		{activity.Activity{Author: "acme"}, "", "NONE"},
		{activity.Activity{Author: "ann", Writer: true}, `"author_association": "MEMBER"`, "MEMBER"},
		{activity.Activity{Author: "ann", Unconfirmed: "no response"}, "", ""},
	} {
		c := commits()["comment"]
		c.Repo = "acme/api"
		c.Activity = &tt.facts
		c.Payload = payload.Pack([]byte(`{"comment": {` + tt.sent + `}}`))

		scope := expr.Scope{Contexts: Contexts(workOf(c), 9, ""), Status: expr.Status{Success: true}}
		holds, err := scope.Condition("github.event.comment.author_association == '" + tt.want + "'")
		if isUnknown := tt.want == ""; (err != nil) != isUnknown || holds == isUnknown {
			t.Errorf("%+v: got %t, %v", tt, holds, err)
		}
	}
}

// The bodies are parts of Forgejo 7.0's.
func TestMembersMeanWhatTheyDoAtGitHub(t *testing.T) {
	const closed = `{"repository": {"url": "API"}, "pull_request": {"number": 2, "merged": true, "merge_base": "old",
		"base": {"label": "main", "ref": "main", "sha": "merged", "repo": {"owner": {"login": "acme"}}},
		"head": {"label": "topic", "ref": "refs/pull/2/head", "repo": {"owner": {"login": "otter"}}}}}`

	for _, tt := range []struct{ body, path, want string }{
		{closed, "pull_request.head.ref", "topic"},
		{closed, "pull_request.head.label", "otter:topic"},
		{closed, "pull_request.base.label", "acme:main"},
		{closed, "pull_request.base.sha", "old"},
		{closed, "pull_request.head.user.login", "otter"},
		{closed, "pull_request.base.user.login", "acme"},
		{closed, "pull_request.issue_url", "API/issues/2"},
		{closed, "pull_request.comments_url", "API/issues/2/comments"},
		{closed, "pull_request.commits_url", "API/pulls/2/commits"},
		{`{"repository": {"url": "API"}, "issue": {"number": 3}}`, "issue.comments_url", "API/issues/3/comments"},
		{`{"pull_request": {"merge_base": "old", "base": {"sha": "tip"}}}`, "pull_request.base.sha", "tip"},
		{`{"head_commit": {"id": "b"}, "commits": [{"id": "b"}, {"id": "a"}]}`, "commits", `[{"id":"a"},{"id":"b"}]`},
		{`{"head_commit": {"id": "b"}, "commits": [{"id": "a"}, {"id": "b"}]}`, "commits", `[{"id":"a"},{"id":"b"}]`},
	} {
		c := fsm.Commit{Forge: "gitea", SourceBranch: "topic", Payload: payload.Pack([]byte(tt.body))}
		got, _ := recordOf(c).sent.Get(strings.Split(tt.path, ".")...).MarshalJSON()
		if strings.Trim(string(got), `"`) != tt.want {
			t.Errorf("%s is %s, want %s", tt.path, got, tt.want)
		}
	}
}
