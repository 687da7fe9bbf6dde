package fsm

import (
	"fmt"
	"testing"

	"github.com/codepr/narwhal/pipeline"
)

func TestMatrixStatus(t *testing.T) {
	for _, c := range []struct {
		jobs   []Status
		allow  bool
		want   Status
		failed int
	}{
		{[]Status{Failed, Running}, false, Queued, 0},
		{[]Status{Skipped, Skipped}, false, Skipped, 0},
		{[]Status{Skipped, Passed}, false, Passed, 0},
		{[]Status{Failed, Passed}, true, Passed, 0},
		{[]Status{Passed, Canceled}, true, Canceled, 1},
		{[]Status{Canceled, Failed, Passed, Skipped}, false, Failed, 2},
	} {
		g := statusGroup{name: "test", matrix: true}
		for _, status := range c.jobs {
			g.jobs = append(g.jobs, &Job{Status: status, Spec: &pipeline.Job{AllowFailure: c.allow}})
		}
		if got := g.status(nil); got.Status != c.want || got.Failed != c.failed || got.Matrix != len(c.jobs) {
			t.Errorf("%s: got %+v, want %s with %d failures", c.jobs, got, c.want, c.failed)
		}
	}
}

// If the queue is full, job statuses are dropped and the older statuses of builds stay.
func TestJobStatusesAreDroppedFirst(t *testing.T) {
	tx := begin(newCurrentState(), 1)
	forge := &NotificationTarget{Name: ForgeTargetName("x"), Kind: KindGitea, JobStatuses: true}
	tx.putTarget(forge)
	b := &Build{ID: 1}
	tx.notifyTarget(forge, b)
	for i := range maxNotifications {
		tx.enqueueNotification(forge, &Notification{
			Seq: tx.nextNotification, To: forge.Name, Build: b, Job: &JobStatus{Name: fmt.Sprint(i)},
		})
		tx.nextNotification++
	}
	if err := tx.commit().verifyNotifications(); err != nil {
		t.Fatal(err)
	}
	if all := tx.notificationsTo(forge.Name); len(all) != maxNotifications || all[0].Job != nil || all[1].Job.Name != "1" {
		t.Errorf("%d notifications, starting with %+v and %+v", len(all), all[0], all[1].Job)
	}
}
