package latepush

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/codepr/narwhal/agent"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/heads"
)

// memoryLog applies commands at once. Its remote's main branch points to "c".
type memoryLog struct {
	agent.Proposer
	state             *fsm.State
	entries, listings int
}

func newLog(version uint) *memoryLog {
	s, _ := fsm.Apply(fsm.New(), 1, 1, []fsm.Command{{RaiseVersion: &fsm.RaiseVersion{Version: version}}})
	return &memoryLog{state: s}
}

func (l *memoryLog) ProposeBatch(_ context.Context, commands []fsm.Command) (results []fsm.Result, _ error) {
	l.entries++
	l.state, results = fsm.Apply(l.state, l.state.Index()+1, 1, commands)
	return results, nil
}

func (l *memoryLog) detector() Detector {
	return Detector{
		State: func() *fsm.State { return l.state },
		Look: func(context.Context, string) ([]heads.Head, error) {
			l.listings++
			return []heads.Head{{Ref: "refs/heads/main", SHA: "c"}}, nil
		},
	}
}

func push(previous, sha string, age time.Duration) fsm.Command {
	c := fsm.Commit{
		Repo: "acme/api", CloneURL: "https://example.com/acme/api.git", Ref: "refs/heads/main", Event: fsm.EventPush,
		SHA: sha, Previous: previous, ReceivedAt: time.Now().Add(-age),
	}
	return fsm.Command{AddBuild: &fsm.AddBuild{Key: c.Key(), Commit: c}}
}

func TestFilter(t *testing.T) {
	const second, minute = time.Second, time.Minute
	for name, test := range map[string]struct {
		version           uint
		queue             []fsm.Command
		dropped           []string
		entries, listings int
	}{
		"ordered backlog is proposed as one entry": {
			version: 6, queue: []fsm.Command{push("", "a", 3*minute), push("", "b", 2*minute), push("", "c", minute)}, entries: 1,
		},
		"push older than the head is dropped": {
			version: 6, queue: []fsm.Command{push("", "c", 0), push("", "b", 3*second)},
			dropped: []string{"b"}, entries: 1, listings: 1,
		},
		"state version 6 orders pushes by previous SHA": {
			version: 6, queue: []fsm.Command{push("b", "c", 0), push("a", "b", minute)}, entries: 1,
		},
		"state version 5 needs the remote to order pushes": {
			version: 5, queue: []fsm.Command{push("b", "c", 0), push("a", "b", minute)},
			dropped: []string{"b"}, entries: 1, listings: 1,
		},
		"delayed push of the remote's head is built": {
			version: 6, queue: []fsm.Command{push("", "b", 0), push("", "c", minute)}, entries: 2, listings: 1,
		},
	} {
		t.Run(name, func(t *testing.T) {
			log := newLog(test.version)
			var dropped []string
			for queue := test.queue; len(queue) > 0; {
				results, err := Filter{log, log.detector()}.ProposeBatch(t.Context(), queue)
				if err != nil || len(results) == 0 {
					t.Fatal(results, err)
				}
				if errors.Is(results[0].Err, agent.ErrLate) {
					dropped = append(dropped, queue[0].AddBuild.Commit.SHA)
				}
				queue = queue[len(results):]
			}
			if !slices.Equal(dropped, test.dropped) || log.entries != test.entries || log.listings != test.listings {
				t.Errorf("dropped %v with %d log entries and %d ref listings, want %+v", dropped, log.entries, log.listings, test)
			}
		})
	}
}

func TestLateLeavesOrderedPushesToTheState(t *testing.T) {
	for version, want := range map[uint]bool{5: true, 6: false} {
		log := newLog(version)
		if _, err := log.ProposeBatch(t.Context(), []fsm.Command{push("b", "c", 0)}); err != nil {
			t.Fatal(err)
		}
		if got := log.detector().Late(t.Context(), push("a", "b", time.Minute).AddBuild); got != want {
			t.Errorf("state version %d: late is %v, want %v", version, got, want)
		}
	}
}
