package views

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/codepr/narwhal/internal/job/keptcheckout"
)

// firstAttempt returns a job that may have a view of its checkout.
func (n *node) firstAttempt(trust string) Job {
	job := n.newJob()
	job.Ref.Job.Seq = uint32(job.Ref.N)
	job.Ref.N = 1
	job.Trust = trust
	job.Objects = n.cfg.Dir
	return job
}

// checkOut does what package checkout does, with the files "top" and "dir/file". It reports whether they were kept.
func (n *node) checkOut(job Job) (wasKept bool) {
	n.t.Helper()
	kept, err := n.TakeCheckout(job)
	must(n.t, errors.Join(err, os.Mkdir(filepath.Join(job.Workspace, ".git"), 0o755)))

	if wasKept = !kept.IsEmpty(); wasKept {
		_, err = kept.Restore(job.Workspace)
	} else {
		_, err = shell(job.Workspace, 0, "mkdir dir; echo 1 >top; echo 1 >dir/file")
	}
	must(n.t, errors.Join(err, kept.Record(job.Workspace, "commit", new(keptcheckout.Index))))

	lent, err := n.LendCheckout(n.t.Context(), job)
	if !lent || err != nil {
		n.t.Fatalf("the checkout was not lent; error %v", err)
	}
	return wasKept
}

func TestJobsDoNotChangeKeptCheckout(t *testing.T) {
	const script = `test "$(cat top dir/file)" = "$(printf '1\n1')"; test "$(find * | wc -l)" = 3
		echo 2 >>top; echo 2 >>dir/file; touch dir/new; perl -e 'rename "dir", "/tmp/moved" or die $!'`

	n := newNode(t)
	n.keepJobs = true
	for i := range 3 {
		job := n.firstAttempt("protected")
		if wasKept := n.checkOut(job); wasKept != (i > 0) {
			t.Errorf("job %d got kept files: %t", i, wasKept)
		}
		n.runIn(job, jobSpec{Before: script, HasCheckout: true})
		must(t, n.Release(t.Context(), job.Dir))
	}

	if list := n.List(); len(list) != 1 {
		t.Errorf("the store has %d entries, want one checkout", len(list))
	}
}

func TestCheckoutIsTakenOnlyIfValid(t *testing.T) {
	for name, change := range map[string]func(n *node, job *Job){
		"another trust level": func(_ *node, job *Job) { job.Trust = "fork" },
		"another repository":  func(_ *node, job *Job) { job.Repo = "other" },
		"a reboot":            func(n *node, _ *Job) { n.open(n.cfg.Dir, "second boot") },
		"a running job":       func(n *node, _ *Job) { n.checkOut(n.firstAttempt("protected")) },
		"eviction": func(n *node, _ *Job) {
			_, err := n.Free(t.Context(), 1)
			must(t, err)
		},
	} {
		n := newNode(t)
		first := n.firstAttempt("protected")
		n.checkOut(first)
		must(t, n.Release(t.Context(), first.Dir))

		job := n.firstAttempt("protected")
		change(n, &job)
		if n.checkOut(job) {
			t.Errorf("the job got the kept files despite %s", name)
		}
	}
}

func TestCheckoutWithoutOverlay(t *testing.T) {
	n := newNode(t)
	n.keepJobs = true
	job := n.firstAttempt("protected")
	n.checkOut(job)
	n.runIn(job, jobSpec{
		Setup: "rm lib; mkdir lib; ln -s /usr/lib/* lib; ln -sf /usr lib/ld-linux.so.2", HasCheckout: true,
		Before: "test -z \"$(grep " + overlaySource + " /proc/mounts)\"; grep 1 top; grep 1 dir/file; echo 2 >dir/file",
	})

	must(t, n.Release(t.Context(), job.Dir))
	if list := n.List(); len(list) > 0 {
		t.Errorf("the store has kept files that a job could change: %v", list)
	}
}

func TestJobWithUserLeavesTheKeptCheckout(t *testing.T) {
	n := newNode(t)
	first := n.firstAttempt("protected")
	n.checkOut(first)
	must(t, n.Release(t.Context(), first.Dir))

	withUser := n.firstAttempt("protected")
	withUser.HasUser = true
	if kept, err := n.TakeCheckout(withUser); kept != "" || err != nil {
		t.Errorf("a job that can have no view got the directory %q; error %v", kept, err)
	}

	if !n.checkOut(n.firstAttempt("protected")) {
		t.Error("the next job of root has no kept checkout")
	}
}

func TestRetryGetsNoKeptCheckout(t *testing.T) {
	n := newNode(t)
	job := n.firstAttempt("protected")
	job.Ref.N = 2
	if kept, err := n.TakeCheckout(job); kept != "" || err != nil {
		t.Errorf("a second attempt got the directory %q; error %v", kept, err)
	}
}
