package replica

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// overtakingLog delays the first entry, which starts with addBuild(0), so a concurrent entry is applied before it.
type overtakingLog struct {
	memoryLog
	firstError error // if set, the first entry fails
}

func (l *overtakingLog) Apply(ctx context.Context, entry []byte) (uint64, any, error) {
	commands, err := fsm.DecodeEntry(entry)
	if err != nil {
		return 0, nil, err
	}
	if add := commands[0].AddBuild; add != nil && add.Key == "0" {
		time.Sleep(time.Second) // virtual time
		if l.firstError != nil {
			return 0, nil, l.firstError
		}
	}
	return l.memoryLog.Apply(ctx, entry)
}

func addBuilds(n int) (commands []fsm.Command) {
	for i := range n {
		commands = append(commands, addBuild(i, "r"))
	}
	return commands
}

// proposeQueued queues the calls in order, and only then runs the Proposer. This fixes where an entry ends. It returns
// the outcome of the last call.
func proposeQueued(t *testing.T, l Log, calls ...[]fsm.Command) (results []fsm.Result, err error) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		p := NewProposer(l, time.Now, nil)
		ctx, cancel := context.WithCancel(t.Context())
		var callers, running sync.WaitGroup
		for i, commands := range calls {
			callers.Go(func() {
				if r, callErr := p.ProposeAll(ctx, commands); i == len(calls)-1 {
					results, err = r, callErr
				}
			})
			synctest.Wait()
		}
		running.Go(func() {
			if err := p.Run(ctx); err != nil {
				t.Error(err)
			}
		})
		callers.Wait()
		cancel()
		running.Wait()
	})
	return results, err
}

// "narwhal run" raises the state version and changes a setting in one call. The current entry has room for only the
// first of these commands.
func TestShortCallKeepsItsOrder(t *testing.T) {
	l := &overtakingLog{memoryLog: memoryLog{r: New()}}
	results, err := proposeQueued(t, l, addBuilds(maxBatch-1), []fsm.Command{
		{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}},
		{ChangeSettings: &fsm.ChangeSettings{Set: []fsm.SettingValue{{Name: "default-image", Value: "debian"}}}},
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(results[0].Err, results[1].Err); err != nil {
		t.Error(err)
	}
}

func TestLongCallKeepsItsOrder(t *testing.T) {
	l := &overtakingLog{memoryLog: memoryLog{r: New()}}
	results, err := proposeQueued(t, l, addBuilds(2*maxBatch+1))
	if err != nil {
		t.Fatal(err)
	}
	for i, r := range results {
		if r.Build != fsm.BuildID(i+1) {
			t.Fatalf("command %d created build %d: %v", i+1, r.Build, r.Err)
		}
	}
	if want := []int{maxBatch, maxBatch, 1}; !slices.Equal(l.entries, want) {
		t.Errorf("got entries of %v commands, want %v", l.entries, want)
	}
}

func TestCallStopsAtAFailedEntry(t *testing.T) {
	l := &overtakingLog{memoryLog: memoryLog{r: New()}, firstError: errors.New("no leader")}
	if _, err := proposeQueued(t, l, addBuilds(maxBatch+1)); !errors.Is(err, l.firstError) {
		t.Errorf("got %v, want the log's error", err)
	}
	if len(l.entries) > 0 {
		t.Errorf("entries of %v commands were applied after the failed one", l.entries)
	}
}

// Ordering the commands of one call does not make other calls wait.
func TestCallsAreCommittedConcurrently(t *testing.T) {
	l := &overtakingLog{memoryLog: memoryLog{r: New()}}
	results, err := proposeQueued(t, l, addBuilds(maxBatch), []fsm.Command{addBuild(maxBatch, "r")})
	if err != nil || results[0].Build != 1 {
		t.Errorf("the second call waited for the first: %+v, %v", results, err)
	}
}
