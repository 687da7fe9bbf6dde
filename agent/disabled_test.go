package agent

import (
	"errors"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

// logWithDisabled returns a log in which repo is disabled.
func logWithDisabled(t *testing.T, repo string) *fakeLog {
	raftLog := newFakeLog()
	propose(t, raftLog, fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	propose(t, raftLog, fsm.Command{ChangeSettings: &fsm.ChangeSettings{
		Repo: repo, Set: []fsm.SettingValue{{Name: "enabled", Value: "false"}},
	}})
	return raftLog
}

func TestWebhookOfDisabledRepoIsIgnored(t *testing.T) {
	raftLog := logWithDisabled(t, "acme/api")
	h, _ := hooksWithInbox(t, raftLog)
	w := serveRequest(h, githubRequest("push", testdata(t, "push_branch"), acmeSecret))
	if w.Code != http.StatusOK || !strings.Contains(w.Body.String(), "disabled") || raftLog.builds() != 0 {
		t.Errorf("got %d %s and %d builds, want it ignored", w.Code, w.Body, raftLog.builds())
	}
}

func TestDisabledRepoDoesNotBlockTheBroker(t *testing.T) {
	raftLog := logWithDisabled(t, testCommit(1).Repo)
	q := fallbackTo(raftLog, nil) // publishing would panic
	q.State = raftLog.current
	if _, err := q.Publish(t.Context(), testCommit(1), ""); !errors.Is(err, fsm.ErrRepoDisabled) {
		t.Errorf("got %v, want ErrRepoDisabled", err)
	}
	otherRepo := commitMessage(2)
	otherRepo.Commit.Repo = "acme/web"
	c := &Consumer{proposer: &batchLog{fakeLog: raftLog}, State: raftLog.current, log: discardLog()}
	var ch fakeAcknowledger
	err := c.processBatch(t.Context(), &ch, deliveriesOf(t, commitMessage(1), otherRepo))
	if err != nil || raftLog.builds() != 1 || len(ch.rejected) > 0 || !slices.Equal(ch.acked, []uint64{2}) {
		t.Errorf("error %v, %d builds, rejected %v, acknowledged up to %v", err, raftLog.builds(), ch.rejected, ch.acked)
	}
}
