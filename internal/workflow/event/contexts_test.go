package event

import (
	"os"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/internal/workflow/payload"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// wantMembers checks members of the github context, which are given as PATH=TEXT and separated by "|".
func wantMembers(t *testing.T, name string, w *link.Work, members string) {
	t.Helper()
	github := Contexts(w, 9, "https://ci.test").Get("github")
	for member := range strings.SplitSeq(members, "|") {
		path, want, _ := strings.Cut(strings.TrimSpace(member), "=")
		if got := github.Get(strings.Split(path, ".")...).String(); got != want {
			t.Errorf("%s: github.%s = %q, want %q", name, path, got, want)
		}
	}
}

func TestGitHubContextOfEachEvent(t *testing.T) {
	for name, members := range map[string]string{
		"topic": `event_name=push | ref=refs/heads/topic/a | ref_name=topic/a | ref_type=branch | sha=abc | base_ref= | actor=Ann |
			event.head_commit.message=Fix it | event.before=000 | event.repository.default_branch=main | run_id=9 |
			run_attempt=1 | repository_owner=acme | server_url=https://ci.test | workflow=CI | job=test |
			workflow_ref=acme/api/.github/workflows/ci.yml@refs/heads/topic/a`,
		"tag": `event_name=push | ref_name=v1 | ref_type=tag | event.ref=refs/tags/v1`,
		"script-pull": `event_name=pull_request | ref=refs/pull/7/merge | ref_name=7/merge | sha=merged | head_ref=topic |
			base_ref=main | event.action=opened | event.number=7 | event.pull_request.head.sha=abc |
			event.pull_request.base.sha=base | event.pull_request.head.repo.full_name=acme/api`,
		"gitea-sync": `event.action=synchronize | event.after=abc | base_ref=release`,
		"queue": `event_name=merge_group | ref=` + queueRef + ` | head_ref= | base_ref= | sha=abc |
			event.merge_group.base_ref=refs/heads/main`,
		"upload": `event_name=pull_request | ref=refs/pull/0/merge | head_ref=main | base_ref=main |
			event.pull_request.base.sha=000`,
		"labeled": `event.action=labeled | event.label.name=bug | sha=merged`,
		"merged":  `event_name=pull_request | ref=refs/heads/main | sha=abc | event.pull_request.merged=true`,
		"release": `event_name=release | ref=refs/tags/v1 | ref_type=tag | event.release.tag_name=v1`,
		"comment": `event_name=issue_comment | ref=refs/heads/main | event.comment.body=/test | event.issue.number=7 |
			event.issue.pull_request.url=https://ci.test/api/v3/repos/acme/api/pulls/7`,
		"run": `event_name=workflow_run | sha=abc | event.workflow_run.head_sha=def | event.workflow_run.conclusion=failure |
			event.workflow_run.name=C++ | event.workflow_run.id=4 |
			event.workflow_run.html_url=https://ci.test/builds/4 |
			event.workflow_run.workflow_id=275532151903359`,
		"cron":     `event_name=schedule | event.schedule=0 3 * * * | ref=refs/heads/main`,
		"dispatch": `event_name=workflow_dispatch | event.inputs.dry=true | event.workflow=` + ciPath,
	} {
		w := workOf(commits()[name])
		w.Spec = &pipeline.Job{Workflow: &jobspec.Spec{File: ciPath, Workflow: "CI", Key: "call/test"}}
		if Merges(w.Commit) {
			w.Merge = fsm.Merge{Base: "base", SHA: "merged"}
		}
		if name == "dispatch" {
			w.Spec.Workflow.EventInputs = map[string]string{"dry": "true"}
		}
		wantMembers(t, name, w, members)
	}
}

func TestFactsOfTheLeader(t *testing.T) {
	w := workOf(commits()["main"])
	w.Variables = map[string]string{"MODE": "fast"}
	w.Workflow = &jobspec.Assignment{Run: jobspec.Run{
		ID: 3, Attempt: 2, Actor: "bob", TriggeringActor: "eve", Protected: true, Forge: "github",
		ServerURL: "https://ghe.test", APIURL: "https://ghe.test/api/v3", Repository: "corp/api", RepositoryID: "12",
		IsFork: "false", Private: "true",
	}}
	wantMembers(t, "retry", w, `run_id=3 | run_attempt=2 | actor=bob | triggering_actor=eve | ref_protected=true |
		event.repository.fork=false | event.repository.private=true |
		repository=corp/api | event.repository.id=12 | graphql_url=https://ghe.test/api/graphql`)
	if all := Contexts(w, 9, ""); all.Get("vars", "mode").String() != "fast" || all.Get("forgejo", "sha").String() != "abc" {
		t.Errorf("got %s", all.Indented())
	}
}

func TestPayloadCannotChangeTheBuild(t *testing.T) {
	c := commits()["script-pull"]
	c.Fork = true
	wantMembers(t, "fork", workOf(c), `event.pull_request.head.repo.full_name= | event.pull_request.head.repo.fork=true`)
	c.Payload = payload.Pack([]byte(`{"ref": "refs/heads/main", "after": "x", "repository": {"full_name": "a/b"}, "pull_request": 1}`))
	wantMembers(t, "claims", workOf(c), `ref=refs/pull/7/merge | sha=abc | repository=acme/api | secret_source=None`)
	c.Payload = []byte("not gzip")
	wantMembers(t, "invalid", workOf(c), `event.number=7`)
	if Warning(c) == "" || Warning(commits()["opened"]) != "" {
		t.Errorf("want a warning only for the invalid payload, got %q", Warning(c))
	}
}

// TestWebhooksOfForges reads the payloads with which package agent tests its parsers.
func TestWebhooksOfForges(t *testing.T) {
	for file, tt := range map[string]struct {
		commit string
		from   map[string]string // the path in the payload that supplies each member of github.event
	}{
		"pull_request_opened":           {"opened", map[string]string{"pull_request.title": "pull_request.title"}},
		"gitea_pull_request_opened":     {"opened", map[string]string{"pull_request.head.ref": "pull_request.head.ref"}},
		"gitlab_merge_request_retitled": {"opened", map[string]string{"pull_request.title": "object_attributes.title"}},
		"merge_group":                   {"queue", map[string]string{"merge_group.base_sha": "merge_group.base_sha"}},
	} {
		body, err := os.ReadFile("../../../agent/testdata/" + file + ".json")
		sent, parseErr := expr.ParseJSON(body)
		if err != nil || parseErr != nil {
			t.Fatal(err, parseErr)
		}
		c := commits()[tt.commit]
		c.Payload = payload.Pack(body)
		for member, path := range tt.from {
			want := sent.Get(strings.Split(path, ".")...).String()
			if want == "" {
				t.Fatalf("%s has no %s", file, path)
			}
			wantMembers(t, file, workOf(c), "event."+member+"="+want+" | event.repository.name=api")
		}
	}
}

func TestGitLabPushHasTheWholeMessage(t *testing.T) {
	c := commits()["main"]
	c.Payload = payload.Pack([]byte(`{"object_kind": "push", "repository": {"name": "API"},
		"commits": [{"id": "old"}, {"id": "abc", "message": "Fix it\n\n[deploy]"}]}`))
	wantMembers(t, "push", workOf(c), "event.head_commit.message=Fix it\n\n[deploy] | event.repository.name=api")
}

// If GITHUB_API_URL is empty, actions send their token to api.github.com.
func TestAPIIsOnTheRepositorysServer(t *testing.T) {
	for members, run := range map[string]jobspec.Run{
		"api_url=https://ci.test/api/v3 | graphql_url=https://ci.test/api/graphql":   {},
		"api_url=https://git.test/api/v3 | graphql_url=https://git.test/api/graphql": {ServerURL: "https://git.test"},
		"api_url=https://tea.test/api/v1 | graphql_url=": {
			Forge: "gitea", ServerURL: "https://tea.test", APIURL: "https://tea.test/api/v1",
		},
		"api_url=https://api.github.com | graphql_url=https://api.github.com/graphql": {
			Forge: "github", ServerURL: "https://github.com", APIURL: "https://api.github.com",
		},
	} {
		w := workOf(commits()["main"])
		w.Workflow = &jobspec.Assignment{Run: run}
		wantMembers(t, run.ServerURL, w, members)
	}
}
