package permit

import (
	"errors"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/storage/cacheindex"
	"github.com/codepr/narwhal/sched"
)

// A running job keeps using the name that its repository had when the job began.
func TestCacheCallsAfterRename(t *testing.T) {
	r := newRunningJob(t)
	r.must(fsm.Command{AddRepo: &fsm.AddRepo{Name: "acme/api", CloneURL: "https://git.example/acme/api", By: "admin"}})
	scope := sched.Work(r.state, r.ref).Scopes[0]
	r.must(fsm.Command{RenameRepo: &fsm.RenameRepo{From: "acme/api", To: "acme/core", By: "admin"}})
	for repo, want := range map[string]error{"acme/api": nil, "acme/core": nil, "acme/other": ErrDenied} {
		for _, write := range []bool{false, true} {
			call := cacheindex.Access{Repo: repo, Scopes: []string{scope}, Write: write}
			if err := r.worker().Index(call, nil); !errors.Is(err, want) {
				t.Errorf("%+v: got %v, want %v", call, err, want)
			}
		}
	}
}
