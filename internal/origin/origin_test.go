package origin

import (
	"errors"
	"fmt"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

func webhook(repo, cloneURL string) fsm.Commit {
	return fsm.Commit{Repo: repo, CloneURL: cloneURL, Event: fsm.EventPush, Forge: "github"}
}

func request(repo, cloneURL string) fsm.Commit {
	return fsm.Commit{Repo: repo, CloneURL: cloneURL, Event: fsm.EventManual, Unverified: true}
}

// stateWith returns a state with a build of each commit.
func stateWith(t *testing.T, commits ...fsm.Commit) *fsm.State {
	t.Helper()
	commands := []fsm.Command{{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}}}
	for i, c := range commits {
		c.SHA, c.Ref = fmt.Sprintf("%040x", i+1), "refs/heads/main"
		commands = append(commands, fsm.Command{AddBuild: &fsm.AddBuild{Key: c.Key(), Commit: c}})
	}
	s, results := fsm.Apply(fsm.New(), 1, 1, commands)
	for _, r := range results {
		if r.Err != nil {
			t.Fatal(r.Err)
		}
	}
	return s
}

func TestCheck(t *testing.T) {
	const github, other = "https://github.com/acme/api.git", "https://other.example/acme/api.git"
	for name, test := range map[string]struct {
		history            []fsm.Commit
		sender             Sender
		accepted, rejected []string
	}{
		"new repository": {
			history:  []fsm.Commit{webhook("other/private", "https://github.com/other/private.git")},
			accepted: []string{github, other, "file:///srv/x.git"},
			rejected: []string{"https://github.com/other/private", "ssh://git@github.com/other/private.git"},
		},
		"new repository, known URLs only": {sender: Sender{ExistingRepoOnly: true}, rejected: []string{github}},
		"known from a webhook": {
			history: []fsm.Commit{webhook("acme/api", github)},
			accepted: []string{
				github, "https://GitHub.com:443/Acme/API/", "ssh://git@github.com/acme/api.git", "ssh://github.com:2222/acme/api",
			},
			rejected: []string{
				other, "https://github.com:8443/acme/api.git", "https://github.com/x/acme/api.git", "file:///acme/api",
				"ssh://git@github.com/acme/web.git", "ssh://git@other.example/acme/api.git",
			},
		},
		"repository name in different case": {
			history: []fsm.Commit{webhook("Acme/API", github)}, accepted: []string{github}, rejected: []string{other},
		},
		"two forges": {
			history:  []fsm.Commit{webhook("acme/api", github), webhook("acme/api", other)},
			accepted: []string{github, other}, rejected: []string{"https://third.example/acme/api.git"},
		},
		"forge below a path prefix": {
			history:  []fsm.Commit{webhook("acme/api", "https://git.lan/gitea/acme/api.git")},
			accepted: []string{"ssh://git@git.lan/acme/api.git"}, rejected: []string{"https://git.lan/acme/api.git"},
		},
		"known from a request": {
			history: []fsm.Commit{request("acme/api", "file:///srv/x.git")}, sender: Sender{ExistingRepoOnly: true},
			accepted: []string{"file:///srv/x.git"}, rejected: []string{github, "file:///srv/x", "file:///srv/X.git"},
		},
		"admin token may change a local directory": {
			history: []fsm.Commit{request("acme/api", "file:///srv/x.git")}, sender: Sender{Token: fsm.ByAdmin},
			accepted: []string{"file:///srv/y.git"}, rejected: []string{github},
		},
		"admin token may not change a server URL": {
			history: []fsm.Commit{request("acme/api", github)}, sender: Sender{Token: fsm.ByAdmin},
			rejected: []string{"file:///srv/y.git", other},
		},
		"a webhook overrides the first request": {
			history:  []fsm.Commit{request("acme/api", other), webhook("acme/api", github)},
			accepted: []string{github}, rejected: []string{other},
		},
		"known ssh URL does not allow another https port": {
			history:  []fsm.Commit{request("acme/api", github), request("acme/api", "ssh://git@github.com/acme/api.git")},
			rejected: []string{"https://github.com:8443/acme/api.git"},
		},
		"earlier bundle build sets no clone URL": {history: []fsm.Commit{request("acme/api", "")}, accepted: []string{github}},
	} {
		t.Run(name, func(t *testing.T) {
			s := stateWith(t, test.history...)
			for _, cloneURL := range test.accepted {
				if err := Check(s, request("acme/api", cloneURL), test.sender); err != nil {
					t.Errorf("%s: %v", cloneURL, err)
				}
			}
			for _, cloneURL := range test.rejected {
				if err := Check(s, request("acme/api", cloneURL), test.sender); !errors.Is(err, ErrMismatch) {
					t.Errorf("%s: got %v, want ErrMismatch", cloneURL, err)
				}
			}
		})
	}
}
