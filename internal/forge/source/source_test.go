package source

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"net/http"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge"
	"github.com/codepr/narwhal/internal/testing/forgetest"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

const project = "acme/api"

// fixture is a fake forge with a push to a branch, and a Reader whose last build needed no git.
type fixture struct {
	*forgetest.Forge
	t      *testing.T
	reader *Reader
	work   link.Work
}

func newFixture(t *testing.T, kind string, files map[string]string) *fixture {
	fake := (&forgetest.Forge{Kind: kind, Token: "token", Projects: []string{project}}).Start(t)
	pool := forge.NewPool(func(_ string, sealed []byte) (string, error) { return string(sealed), nil })
	fx := &fixture{Forge: fake, t: t, reader: NewReader(pool, slog.New(slog.DiscardHandler))}
	t.Cleanup(fx.reader.Close)
	credentials := &fsm.ForgeCredentials{Kind: fsm.TargetKind(kind), URL: fake.URL + fake.Path(), Sealed: []byte("token")}
	fx.work.Access = &fsm.CloneAccess{Forge: credentials, ForgePath: project}
	fx.work.Commit = fsm.Commit{Event: fsm.EventPush, Ref: "refs/heads/fix/#1"}
	fx.push(files)
	return fx
}

func (fx *fixture) push(files map[string]string) {
	fx.work.Commit.SHA = fx.Commit(fx.t, project, fx.work.Commit.Branch(), files)
}

func notFetched() bool { return false }

// open returns the files for a plan that needs no git.
func (fx *fixture) open() *Tree {
	defer fx.reader.Done(&fx.work, false)
	files, _ := fx.reader.Open(fx.t.Context(), &fx.work, notFetched)
	return files
}

// want checks whether a plan gets the commit from the forge, and the number of requests.
func (fx *fixture) want(event string, opened bool, requests int) {
	fx.t.Helper()
	before := fx.Requests()
	if got := fx.open() != nil; got != opened || fx.Requests()-before != requests {
		fx.t.Errorf("%s: opened is %v after %d requests, want %v after %d", event, got, fx.Requests()-before, opened, requests)
	}
}

func needsGit(err error) bool { return err != nil && !errors.Is(err, fs.ErrNotExist) }

func TestReadsFilesLikeGit(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"github", "gitlab", "gitea"} {
		contents := map[string]string{"narwhal.yml": "a: b\r\n", "ci/deep/ü x.yml": "\xff\x00", "empty": ""}
		fx := newFixture(t, kind, contents)
		fx.work.Commit.SHA = fx.AddSymlink(t, project, "fix/#1", "link", "ci")
		for _, requests := range []int{7, 2} { // then the files and directories are cached
			before := fx.Requests()
			files, message := fx.reader.Open(t.Context(), &fx.work, notFetched)
			if files == nil || message != "Update fix/#1" {
				t.Fatalf("%s: got %v and the message %q", kind, files, message)
			}
			checkFiles(t, files, contents)
			fx.reader.Done(&fx.work, false)
			if got := fx.Requests() - before; got != requests {
				t.Errorf("%s: %d requests, want %d", kind, got, requests)
			}
			fx.push(map[string]string{"narwhal.yml": contents["narwhal.yml"]})
		}
	}
}

func checkFiles(t *testing.T, files pipeline.Tree, contents map[string]string) {
	t.Helper()
	for name, want := range contents {
		if got, err := files.ReadFile(name); string(got) != want || err != nil {
			t.Errorf("%s: got %q, %v", name, got, err)
		}
	}
	want := map[string]fs.FileMode{"narwhal.yml": 0, "empty": 0, "ci": fs.ModeDir, "link": fs.ModeSymlink}
	if got, err := files.ReadDir("."); !maps.Equal(got, want) || err != nil {
		t.Errorf("the root is %v, %v", got, err)
	}
	for _, name := range []string{"none", "none/a", "ci", "empty/a", "NARWHAL.yml"} {
		if _, err := files.ReadFile(name); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s: got %v, want fs.ErrNotExist", name, err)
		}
	}
	for _, name := range []string{"link", "link/deep/ü x.yml", "../empty", "a\nb"} {
		if _, err := files.ReadFile(name); !needsGit(err) {
			t.Errorf("%q: got %v, want an error that leads to git", name, err)
		}
	}
}

func TestOpensOnlyTheHeadOfAPush(t *testing.T) {
	t.Parallel()
	fx := newFixture(t, "github", map[string]string{"a": "1"})
	push := fx.work
	for name, change := range map[string]func(*link.Work){
		"pull request": func(w *link.Work) { w.Commit.Event = fsm.EventPullRequest },
		"tag":          func(w *link.Work) { w.Commit.Ref = "refs/tags/v1" },
		"claimed":      func(w *link.Work) { w.Commit.Unverified = true },
		"bundle":       func(w *link.Work) { w.Commit.Bundle = "digest" },
		"follow-up":    func(w *link.Work) { w.FollowUp = &pipeline.FollowUp{} },
		"not linked":   func(w *link.Work) { w.Access = nil },
		"own credentials": func(w *link.Work) {
			w.Access = &fsm.CloneAccess{Forge: w.Access.Forge, ForgePath: project, Credentials: []byte("a:b")}
		},
	} {
		change(&fx.work)
		fx.want(name, false, 0)
		fx.work = push
	}
	fx.want("head", true, 2)
	fx.Commit(t, project, "fix/#1", map[string]string{"a": "2"})
	fx.want("earlier commit of the branch", false, 2)
	fx.work.Commit.SHA = fx.Commit(t, project, "other", map[string]string{"a": "3"})
	fx.want("commit of another branch", false, 2)
	fx.work.Commit.Ref = "refs/heads/deleted"
	fx.want("deleted branch", false, 2)
}

func TestUsesGitIfThatIsCheaper(t *testing.T) {
	t.Parallel()
	files := map[string]string{}
	for i := range maxRequests {
		files[fmt.Sprint(i)] = fmt.Sprint(i)
	}
	fx := newFixture(t, "github", files)
	if tree, _ := fx.reader.Open(t.Context(), &fx.work, func() bool { return true }); tree != nil {
		t.Error("a fetched commit was opened")
	}
	fx.want("beside another plan", false, 0)
	fx.reader.Done(&fx.work, true)
	fx.want("after a build with a checkout", false, 0)
	for _, want := range []int{2, 0} { // the second plan has the results of the first
		tree, refused := fx.open(), 0
		for name := range files {
			if _, err := tree.ReadFile(name); needsGit(err) {
				refused++
			}
		}
		if refused != want {
			t.Errorf("%d files need git, want %d", refused, want)
		}
	}
}

func TestLeavesHalfOfTheQuota(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"github", "gitlab"} {
		fx := newFixture(t, kind, map[string]string{"a": "1"})
		fx.LimitRate(6, time.Now().Add(time.Hour))
		fx.want("6 of 6 left", true, 2)
		fx.want("4 of 6 left", true, 2)
		fx.want("2 of 6 left", false, 0)
		clear(fx.reader.pausedUntil)
		fx.LimitRate(0, time.Now().Add(time.Hour))
		fx.want("rate limit", false, 2)
		if left := time.Until(fx.reader.pausedUntil[""]); left < 2*pause {
			t.Errorf("%s: the pause ends in %s, before the rate limit", kind, left)
		}
	}
}

func TestDistrustsBadResponses(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"github", "gitlab", "gitea"} {
		fx := newFixture(t, kind, map[string]string{"a": "1", "dir/b": "2"})
		for _, body := range []string{"{}", "[]", "null", `[null]`, `{"tree": [null]}`, "<html>",
			`{"truncated": true, "tree": [{"path": "c", "mode": "100644", "sha": "ab"}]}`} {
			fx.Override(nil)
			files := fx.open()
			fx.Override(func(w http.ResponseWriter) { fmt.Fprint(w, body) })
			_, fileErr := files.ReadFile("a")
			if _, dirErr := files.ReadDir("dir"); !needsGit(fileErr) || !needsGit(dirErr) {
				t.Errorf("%s, %s: got %v and %v, want errors that lead to git", kind, body, fileErr, dirErr)
			}
			fx.want("after an error", false, 0)
			fx.reader.repos[repoKey{path: project}].pausedUntil = time.Time{}
		}
	}
}
