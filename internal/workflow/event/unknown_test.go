package event

import (
	"fmt"
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/payload"
)

func TestConditionReadsTrueFactOrFails(t *testing.T) {
	const (
		github  = `{"repository": {"fork": true}, `
		request = `{"object_kind": "merge_request", "user": {"id": 1, "username": "bob"}, "object_attributes": `
	)
	caughtUp := github + `"pull_request": {"draft": true}, "` + payload.CatchUpKey + `": true}`
	long := github + `"pull_request": {"draft": true, "body": "` + strings.Repeat("a", 2<<20) + `"}}`

	// In a condition, @ stands for github.event.
	for _, tt := range []struct{ commit, forge, body, condition, want string }{
		{"release", "github", github + `"release": {"prerelease": true}}`, "!@.release.prerelease", "false"},
		{"release", "github", github + `"release": {}}`, "@.release.discussion_url", "false"},
		{"release", "github", "", "!@.release.prerelease", "error"},
		{"release", "gitlab", `{"object_kind": "release"}`, "!@.release.prerelease", "error"},
		{"release", "", "", "@['RELEASE'][format('pre{0}', 'release')]", "error"},
		{"release", "", "", "@.release.tag_name == 'v1'", "true"},
		{"release", "", "", "@.release.prerelease && github.ref_type == 'branch'", "false"},
		{"release", "", "", "@.release.prerelease || github.ref_type == 'tag'", "true"},
		{"release", "", "", "@.release.prerelease || github.ref_type == 'branch'", "error"},

		{"main", "", "", "!@.release.prerelease && !@.pull_request.draft && !@.deleted", "true"},
		{"main", "", "", "!@.forced", "error"},
		{"main", "", "", "!@.created", "error"},
		{"main", "", "", "!@.repository.fork", "error"},
		{"main", "", "", "@.sender.login == 'Ann'", "error"},
		{"main", "", "", "contains(@.commits.*.message, 'a')", "error"},
		{"main", "", "", "contains(toJSON(@), 'a')", "error"},
		{"main", "", "", "contains(@.head_commit.message, 'a')", "error"},
		{"tag", "", "", "@.base_ref != 'refs/heads/main'", "error"},
		{"main", "gitea", github + `"commits": [{}], "total_commits": 1}`, "@.commits[0]", "true"},
		{"main", "gitea", github + `"commits": [{}], "total_commits": 9}`, "@.commits[0]", "error"},
		{"main", "gitlab", `{"object_kind": "push", "commits": [{}], "total_commits_count": 30}`, "@.commits", "error"},
		{"start", "", "", "!@.forced && !@.created", "true"},

		{"script-pull", "", "", "!@.pull_request.draft", "error"},
		{"script-pull", "", "", "contains(@.pull_request.labels.*.name, 'hold')", "error"},
		{"script-pull", "", "", "@.action == 'opened'", "error"},
		{"upload", "", "", "@.pull_request.draft == false && !@.pull_request.head.repo.fork", "true"},
		{"opened", "gitea", github + `"pull_request": {}}`, "@.pull_request.author_association != 'NONE'", "error"},
		{"opened", "gitea", github + `"pull_request": {"title": "Wipe"}}`, "@.pull_request.draft == false", "true"},
		{"opened", "gitea", github + `"pull_request": {"title": "wip: a"}}`, "@.pull_request.draft", "true"},
		{"opened", "gitea", github + `"pull_request": {"title": "Draft: a", "draft": true}}`, "@.pull_request.draft", "true"},
		{"main", "gitea", `{"repository": {"template": false}}`, "!@.repository.is_template", "true"},
		{"main", "gitea", `{"repository": {"template": false, "private": true}}`, "@.repository.visibility == 'public'", "false"},
		{"main", "gitea", github + `"head_commit": {"message": "a\n"}}`, "endsWith(@.head_commit.message, 'a')", "true"},
		{"main", "gitlab", `{"object_kind": "push", "commits": [{"message": "a\n"}]}`, "@.commits[0].message == 'a'", "true"},
		{"opened", "gitlab", request + `{"author_id": 1}}`, "@.pull_request.user.login == 'bob'", "true"},
		{"opened", "gitlab", request + `{"author_id": 2}}`, "@.pull_request.user.login == 'Ann'", "error"},
		{"retitled", "gitlab", request + `{"state": "merged"}}`, "@.pull_request.merged", "true"},
		{"opened", "github", caughtUp, "@.pull_request.draft", "true"},
		{"opened", "github", caughtUp, "@.sender.type != 'Bot'", "error"},
		{"opened", "github", long, "@.pull_request.draft", "true"},
		{"opened", "github", long, "contains(@.pull_request.body, 'b')", "error"},
		{"opened", "github", github + `"pull_request": {"head": {"sha": "old"}}}`, "@.pull_request.head.sha == 'abc'", "true"},

		{"comment", "", "", "contains(@.comment.body, 'dry')", "error"},
		{"run", "", "", "@.workflow_run.conclusion == 'failure' && !@.workflow_run.pull_requests[0]", "true"},
		{"run", "", "", "!contains(@.workflow_run.head_commit.message, 'skip')", "error"},
		{"own-cron", "", "", "@.schedule != '0 3 * * *'", "error"},
		{"dispatch", "", "", "!@.inputs.dry && !@.head_commit.message", "true"},
	} {
		c := commits()[tt.commit]
		c.Forge = tt.forge
		if tt.body != "" {
			c.Payload = payload.Pack([]byte(tt.body))
		}

		// The supervisor gets the contexts as JSON.
		contexts, err := expr.ParseJSON([]byte(Contexts(workOf(c), 9, "").Indented()))
		if err != nil {
			t.Fatal(err)
		}
		scope := expr.Scope{Contexts: contexts, Status: expr.Status{Success: true}}
		condition := strings.ReplaceAll(tt.condition, "@", "github.event")

		holds, err := scope.Condition(condition)
		got := fmt.Sprint(holds)
		if err != nil {
			got = "error"
		}
		if got != tt.want {
			t.Errorf("%s %s: %s is %s (%v), want %s", tt.commit, tt.forge, condition, got, err, tt.want)
		}
		if _, err := scope.Expand(expr.Str("${{ " + condition + " }}")); err != nil {
			t.Errorf("%s, outside a condition: %v", condition, err)
		}
	}
}

func TestPathsMatchInsideChangedSubmodule(t *testing.T) {
	changed := func() ([]string, bool, error) { return []string{"vendor/lib", "vendor/lib/"}, true, nil }
	for filter, want := range map[string]bool{
		`paths: [vendor/lib/**]`: true, `paths: [vendor/lib/src/*.c]`: true, `paths: ["**.c", "!**.md"]`: true,
		`paths: ["*/lib/a"]`: true, `paths-ignore: ["**.md"]`: true, `paths-ignore: [vendor/lib/docs/**]`: true,
		`paths: [vendor/library/**]`: false, `paths: [vendor/*.c]`: false, `paths: ["**", "!vendor/lib"]`: false,
		`paths-ignore: [vendor/lib]`: false, `paths-ignore: [vendor/**]`: false,
	} {
		result, err := Match(readOn(t, "{push: {"+filter+"}}"), workOf(commits()["main"]), changed)
		if err != nil || (result.Skip == "") != want {
			t.Errorf("%s: got %+v, %v", filter, result, err)
		}
	}
}
