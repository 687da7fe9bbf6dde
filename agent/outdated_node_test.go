package agent

import (
	"context"
	"errors"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

func TestLeaderRejectsCommitsOfOutdatedNode(t *testing.T) {
	raftLog := newFakeLog()
	current := leaderQueueFor(raftLog)
	old := LeaderQueue{Client: clientFunc(func(ctx context.Context, request LeaderRequest) (LeaderResponse, error) {
		request.StateVersion = 0
		return current.Client.SubmitCommit(ctx, request)
	})}
	propose(t, raftLog, fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: 6}})
	if _, err := old.Publish(t.Context(), testCommit(1), ""); err != nil {
		t.Errorf("during the upgrade: %v", err)
	}
	propose(t, raftLog, fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: 7}})
	if _, err := old.Publish(t.Context(), testCommit(2), ""); !errors.Is(err, ErrBadCommit) || raftLog.builds() != 1 {
		t.Errorf("after the upgrade: error %v and %d builds, want ErrBadCommit and 1", err, raftLog.builds())
	}
	if _, err := current.Publish(t.Context(), testCommit(2), ""); err != nil {
		t.Errorf("from an upgraded node: %v", err)
	}
}
