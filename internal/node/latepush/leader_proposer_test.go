package latepush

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

// directProposer applies each command immediately.
type directProposer struct {
	state *fsm.State
}

func (p *directProposer) Propose(_ context.Context, c fsm.Command) (fsm.Result, error) {
	next, results := fsm.Apply(p.state, p.state.Index()+1, 1, []fsm.Command{c})
	p.state = next
	return results[0], results[0].Err
}

// A webhook that was delayed in a node's inbox must not undo a later push.
func TestLatePush(t *testing.T) {
	remote := func(sha string) func(context.Context, string) ([]heads.Head, error) {
		return func(context.Context, string) ([]heads.Head, error) {
			return []heads.Head{{Ref: "refs/heads/main", SHA: sha}}, nil
		}
	}
	down := func(context.Context, string) ([]heads.Head, error) { return nil, errors.New("the remote is down") }
	notCalled := func(context.Context, string) ([]heads.Head, error) {
		t.Error("the remote was queried unnecessarily")
		return nil, nil
	}
	for name, tt := range map[string]struct {
		sha, before, ref string
		delay            time.Duration
		listRefs         func(context.Context, string) ([]heads.Head, error)
		late             bool
	}{
		"remote has moved on":      {"old", "older", "refs/heads/main", time.Minute, remote("new"), true},
		"recent webhook":           {"old", "older", "refs/heads/main", time.Second, notCalled, false},
		"follows the known head":   {"newest", "new", "refs/heads/main", time.Minute, notCalled, false},
		"is the known head":        {"new", "old", "refs/heads/main", time.Minute, notCalled, false},
		"another branch":           {"old", "older", "refs/heads/fix", time.Minute, notCalled, false},
		"is the remote's head":     {"newest", "newer", "refs/heads/main", time.Minute, remote("newest"), false},
		"remote's head is unknown": {"newer", "old", "refs/heads/main", time.Minute, remote("newest"), false},
		"remote is down":           {"old", "older", "refs/heads/main", time.Minute, down, false},
	} {
		t.Run(name, func(t *testing.T) {
			proposer := &directProposer{state: fsm.New()}
			push := func(c fsm.Commit, listRefs func(context.Context, string) ([]heads.Head, error)) error {
				t.Helper()
				c.Repo, c.CloneURL, c.Event = "acme/api", "https://example.com/api.git", fsm.EventPush
				p := Guard{proposer, Detector{State: func() *fsm.State { return proposer.state }, Look: listRefs}}
				result, err := p.Propose(t.Context(), fsm.Command{AddBuild: &fsm.AddBuild{Key: c.SHA, Commit: c}})
				return cmp.Or(err, result.Err)
			}
			if _, err := proposer.Propose(t.Context(), fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}}); err != nil {
				t.Fatal(err)
			}
			if err := push(fsm.Commit{SHA: "new", Ref: "refs/heads/main", ReceivedAt: time.Now()}, notCalled); err != nil {
				t.Fatal(err)
			}
			err := push(fsm.Commit{SHA: tt.sha, Before: tt.before, Ref: tt.ref, ReceivedAt: time.Now().Add(-tt.delay)}, tt.listRefs)
			if late := errors.Is(err, agent.ErrLate); late != tt.late || !late && err != nil {
				t.Errorf("got error %v, want late = %v", err, tt.late)
			}
		})
	}
}
