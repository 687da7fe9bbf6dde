package agent

import (
	"errors"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/inbox"
)

// fullLog returns a log with a queue limit of 1, which repo has reached.
func fullLog(t *testing.T, repo string) *fakeLog {
	raftLog := newFakeLog()
	propose(t, raftLog, fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	propose(t, raftLog, fsm.Command{ChangeSettings: &fsm.ChangeSettings{
		Set: []fsm.SettingValue{{Name: fsm.QueueLimitSetting, Value: "1"}},
	}})
	c := testCommit(1)
	c.Repo = repo
	propose(t, raftLog, addBuild(c))
	return raftLog
}

func TestWebhookOverTheQueueLimitIsRejectedAndCanBeReplayed(t *testing.T) {
	raftLog := fullLog(t, "acme/api")
	h, stored := hooksWithInbox(t, raftLog)
	w := serveRequest(h, githubRequest("push", testdata(t, "push_branch"), acmeSecret))
	if w.Code != http.StatusTooManyRequests || !strings.Contains(w.Body.String(), `"code":"queue_full"`) {
		t.Fatalf("got %d %s, want 429", w.Code, w.Body)
	}
	list, err := stored.List(inbox.Filter{Limit: 10})
	if err != nil || len(list) != 1 || list[0].Status != inbox.Refused {
		t.Fatalf("inbox: %+v, %v", list, err)
	}
	propose(t, raftLog, fsm.Command{CancelBuild: &fsm.CancelBuild{Build: 1, By: "ann"}})
	if d, err := h.Replay(t.Context(), list[0].ID, ""); err != nil || d.Build != 2 {
		t.Errorf("replay: %+v, %v", d, err)
	}
}

// A webhook must be rejected before the broker stores it, also on a node without the Raft log.
func TestQueueLimitIsCheckedBeforePublishing(t *testing.T) {
	raftLog := fullLog(t, testCommit(1).Repo)
	for _, state := range []func() *fsm.State{raftLog.current, fsm.New} {
		q := fallbackTo(raftLog, nil) // publishing would panic
		q.State = state
		if _, err := q.Publish(t.Context(), testCommit(2), ""); !errors.Is(err, fsm.ErrQueueFull) {
			t.Errorf("webhook: got %v, want ErrQueueFull", err)
		}
		if _, err := q.submit(t.Context(), LeaderRequest{message: commitMessage(2)}); !errors.Is(err, fsm.ErrQueueFull) {
			t.Errorf("request: got %v, want ErrQueueFull", err)
		}
	}
}

func TestFullRepositoryDoesNotBlockTheConsumer(t *testing.T) {
	raftLog := fullLog(t, testCommit(1).Repo)
	direct, webhook, otherRepo := commitMessage(2), commitMessage(3), commitMessage(4)
	webhook.Commit.ReceivedAt, otherRepo.Commit.Repo = time.Now(), "acme/web"
	c := &Consumer{proposer: &batchLog{fakeLog: raftLog}, State: raftLog.current, log: discardLog()}
	var ch fakeAcknowledger
	if err := c.processBatch(t.Context(), &ch, deliveriesOf(t, direct, webhook, otherRepo)); err != nil {
		t.Fatal(err)
	}
	if raftLog.builds() != 3 || !slices.Equal(ch.rejected, []uint64{1}) || !slices.Equal(ch.acked, []uint64{3}) {
		t.Errorf("%d builds, rejected %v, acknowledged up to %v", raftLog.builds(), ch.rejected, ch.acked)
	}
}

func TestRelayedWebhookIsBuiltAboveTheQueueLimit(t *testing.T) {
	raftLog := fullLog(t, testCommit(1).Repo)
	relay := &Relay{cfg: RelayConfig{Leader: leaderQueueFor(raftLog)}}
	m := commitMessage(2)
	if err := relay.submit(t.Context(), &m); !errors.Is(err, fsm.ErrQueueFull) {
		t.Errorf("direct message: got %v, want ErrQueueFull", err)
	}
	m.Commit.ReceivedAt = time.Now()
	if err := relay.submit(t.Context(), &m); err != nil || raftLog.builds() != 2 {
		t.Errorf("webhook: got %v and %d builds", err, raftLog.builds())
	}
}
