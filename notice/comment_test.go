package notice

import (
	"bytes"
	"context"
	"regexp"
	"strings"
	"testing"

	"github.com/yuin/goldmark/v2/parser"
	markdownhtml "github.com/yuin/goldmark/v2/renderer/html"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/settings"
	"github.com/codepr/narwhal/internal/testing/forgetest"
	"github.com/codepr/narwhal/pipeline"
)

func (fx *fixture) turnOnComments() {
	fx.must(fsm.Command{ChangeSettings: &fsm.ChangeSettings{Set: []fsm.SettingValue{{Name: settings.Comments, Value: "true"}}}})
}

// pushToPullRequest plans a build of pull request 7 for a SHA of one repeated digit, and returns its only job.
func (fx *fixture) pushToPullRequest(cloneURL, digit string, changes ...func(*fsm.Commit)) fsm.JobID {
	fx.must(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{ID: "n1", Incarnation: 1}}})
	c := fsm.Commit{
		Repo: "acme/api", CloneURL: cloneURL, SHA: strings.Repeat(digit, 40), Ref: "refs/pull/7/head",
		Event: fsm.EventPullRequest, PullRequest: 7, Base: "main",
	}
	for _, change := range changes {
		change(&c)
	}

	b := fx.must(fsm.Command{AddBuild: &fsm.AddBuild{Key: c.Key(), Commit: c}}).Build
	fx.plan(b, pipeline.Job{Name: "test"})
	return fsm.JobID{Build: b, Seq: 1}
}

func TestPullRequestComment(t *testing.T) {
	for _, kind := range []string{"github", "gitlab", "gitea"} {
		t.Run(kind, func(t *testing.T) {
			fx := newFixture(t)
			f, url := fx.startForge(kind, "right")
			nt := fx.notifier()
			nt.cfg.Cause = func(context.Context, *fsm.State, *fsm.Job) string { return "  ```\n  @otter\n" }
			fx.start(nt)
			want := func(step string, texts ...string) {
				t.Helper()
				fx.waitForDelivery()
				got := f.Comments("acme/api", 7)
				if len(got) != min(len(texts), 1) {
					t.Fatalf("%s: comments %+v", step, got)
				}
				for _, text := range texts {
					if !strings.Contains(got[0].Body, text) {
						t.Errorf("%s: the comment lacks %q:\n%s", step, text, got[0].Body)
					}
				}
			}
			fx.endJob(fx.pushToPullRequest(url, "1"), failedWith())
			want("without the setting")
			fx.turnOnComments()
			fx.endJob(fx.pushToPullRequest(url, "2"), fsm.Outcome{Status: fsm.Passed})
			want("before any failure")
			fx.endJob(fx.pushToPullRequest(url, "3"), failedWith(fsm.TestCase{Suite: "api", Name: "TestParse"}))
			want("after a failure", "[Build 3](http://narwhal.example.com/builds/3) failed", "  - `TestParse` in `api`",
				"Cause in `test`:\n\n````\n  ```\n  @otter\n````")
			older, head := fx.pushToPullRequest(url, "4"), fx.pushToPullRequest(url, "5")
			fx.endJob(head, fsm.Outcome{Status: fsm.Passed})
			fx.endJob(older, failedWith())
			want("after a late result for an older commit", "builds/5) passed")
		})
	}
}

func TestMergeRequestOfAForkGetsItsResultAsAComment(t *testing.T) {
	for kind, want := range map[string]int{"gitlab": 1, "gitea": 0} {
		fx := newFixture(t)
		f, url := fx.startForge(kind, "right")
		fx.start(fx.notifier())

		id := fx.pushToPullRequest(url, "1", func(c *fsm.Commit) {
			c.Forge = kind
			c.Fork = true
		})
		fx.endJob(id, fsm.Outcome{Status: fsm.Passed})
		fx.waitForDelivery()

		if got := f.Comments("acme/api", 7); len(got) != want {
			t.Errorf("%s: the comments are %+v", kind, got)
		}
	}
}

func TestRefusedCommentKeepsTheStatus(t *testing.T) {
	fx := newFixture(t)
	f, url := fx.startForge("gitea", "narrow")
	f.AddUser(forgetest.User{Token: "narrow", Scopes: []string{"write:repository"}, Repos: map[string]string{"acme/api": "write"}})
	fx.turnOnComments()
	fx.endJob(fx.pushToPullRequest(url, "1"), failedWith())
	nt := fx.notifier()
	var results []fsm.DeliveryResult
	for n := range fx.State().Notifications(firstTarget(fx.State()).Name) {
		results = append(results, nt.post(t.Context(), firstTarget(fx.State()), n))
	}
	if len(results) != 2 || results[0].Fate != fsm.Delivered || !strings.Contains(results[1].Text, "issue (read and write)") {
		t.Errorf("results: %+v", results)
	}
}

func TestReportKeepsUsersTextInCode(t *testing.T) {
	outsideCode := regexp.MustCompile(`(?s)<code>.*?</code>|</?(p|pre)>|\s`)
	for _, text := range []string{
		"@otter", "`@otter", "a` @otter `b", "``` @otter ``", "x\n\n/close", "x\r/close", "a\n``\x00`\n@otter",
		"\n```\n@otter", "<img src=x>",
		"[a](http://example.com)", `\`, "\u202e@otter", "`\u200b` @otter", "~~~\n@otter", strings.Repeat("`", 300) + "@otter",
	} {
		var r report
		r.line("name %s", code(text))
		r.block(text)
		var html bytes.Buffer
		source := []byte(r.text(maxComment))
		if err := markdownhtml.New().Render(&html, source, parser.New().Parse(source)); err != nil {
			t.Fatal(err)
		}
		if rest := outsideCode.ReplaceAllString(html.String(), ""); rest != "name" {
			t.Errorf("%q leaves %q outside code", text, rest)
		}
	}
}
