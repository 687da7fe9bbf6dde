package agent

import (
	"errors"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

func commitNamed(repo, branch string) fsm.Commit {
	return fsm.Commit{
		Repo: repo, CloneURL: "https://git.example.com/" + repo + ".git", SHA: strings.Repeat("ab", 20),
		Ref: "refs/heads/" + branch, Base: branch, Event: fsm.EventPush,
	}
}

func TestCheckCommitAcceptsOrdinaryNames(t *testing.T) {
	for _, repo := range []string{
		"api", "acme/.github", "acme/-api", "acme/...", "~ann/c++", "équipe/größe",
		"acme/" + strings.Repeat("a-long-subgroup/", 20) + "api",
	} {
		if err := CheckCommit(commitNamed(repo, "main"), nil); err != nil {
			t.Errorf("repository %q: %v", repo, err)
		}
	}
	for _, branch := range []string{
		"-x", "fix/-1", "a#b%c&d+e", `it's-"$(quoted)"`, "@", "機能/新しい", "می\u200cخواهم", "👩\u200d💻",
		strings.Repeat("long/", 100) + "name",
	} {
		if err := CheckCommit(commitNamed("acme/api", branch), nil); err != nil {
			t.Errorf("branch %q: %v", branch, err)
		}
	}
}

func TestCheckCommitRejectsInvalidNames(t *testing.T) {
	for _, repo := range []string{"-x/api", "acme/..", "./api", "acme//api", "acme/", "acme/*", strings.Repeat("x", 1025)} {
		if err := checkRepo(repo); !errors.Is(err, ErrBadCommit) {
			t.Errorf("repository %q: want ErrBadCommit, got %v", repo, err)
		}
	}
	for _, branch := range []string{"a b", "a\tb", "a\x7fb", ".a", "a.lock", "a..b", "a/", "a@{1}", "a\xffb"} {
		if err := CheckCommit(commitNamed("acme/api", branch), nil); !errors.Is(err, ErrBadCommit) {
			t.Errorf("branch %q: want ErrBadCommit, got %v", branch, err)
		}
	}
}
