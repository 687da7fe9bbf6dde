package main

import (
	"cmp"
	"context"
	"errors"
	"testing"
	"time"

	"github.com/codepr/narwhal/agent"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/heads"
)

// applied is a proposer whose log is applied at once.
type applied struct {
	state *fsm.State
}

func (a *applied) Propose(_ context.Context, c fsm.Command) (fsm.Result, error) {
	next, results := fsm.Apply(a.state, a.state.Index()+1, 1, []fsm.Command{c})
	a.state = next
	return results[0], results[0].Err
}

// TestLatePush: what was pushed while a webhook waited at its node is not undone by it.
func TestLatePush(t *testing.T) {
	remote := func(sha string) func(context.Context, string) ([]heads.Head, error) {
		return func(context.Context, string) ([]heads.Head, error) {
			return []heads.Head{{Ref: "refs/heads/main", SHA: sha}}, nil
		}
	}
	away := func(context.Context, string) ([]heads.Head, error) { return nil, errors.New("it is away") }
	unasked := func(context.Context, string) ([]heads.Head, error) {
		t.Error("the remote is asked without need")
		return nil, nil
	}
	for name, tt := range map[string]struct {
		sha, before, ref string
		waited           time.Duration
		look             func(context.Context, string) ([]heads.Head, error)
		late             bool
	}{
		"the remote has moved on":             {"old", "older", "refs/heads/main", time.Minute, remote("new"), true},
		"it came just now":                    {"old", "older", "refs/heads/main", time.Second, unasked, false},
		"it follows what is known":            {"newest", "new", "refs/heads/main", time.Minute, unasked, false},
		"it is what is known":                 {"new", "old", "refs/heads/main", time.Minute, unasked, false},
		"another branch":                      {"old", "older", "refs/heads/fix", time.Minute, unasked, false},
		"the remote has it":                   {"newest", "newer", "refs/heads/main", time.Minute, remote("newest"), false},
		"the remote has what nobody knows of": {"newer", "old", "refs/heads/main", time.Minute, remote("newest"), false},
		"the remote can't be asked":           {"old", "older", "refs/heads/main", time.Minute, away, false},
	} {
		t.Run(name, func(t *testing.T) {
			log := &applied{state: fsm.New()}
			push := func(c fsm.Commit, look func(context.Context, string) ([]heads.Head, error)) error {
				t.Helper()
				c.Repo, c.CloneURL, c.Event = "acme/api", "https://example.com/api.git", fsm.EventPush
				result, err := arrivals{log, func() *fsm.State { return log.state }, look}.Propose(t.Context(), fsm.Command{AddBuild: &fsm.AddBuild{Key: c.SHA, Commit: c}})
				return cmp.Or(err, result.Err)
			}
			if _, err := log.Propose(t.Context(), fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}}); err != nil {
				t.Fatal(err)
			}
			if err := push(fsm.Commit{SHA: "new", Ref: "refs/heads/main", ReceivedAt: time.Now()}, unasked); err != nil {
				t.Fatal(err)
			}
			err := push(fsm.Commit{SHA: tt.sha, Before: tt.before, Ref: tt.ref, ReceivedAt: time.Now().Add(-tt.waited)}, tt.look)
			if late := errors.Is(err, agent.ErrLate); late != tt.late || !late && err != nil {
				t.Errorf("it is answered %v", err)
			}
		})
	}
}
