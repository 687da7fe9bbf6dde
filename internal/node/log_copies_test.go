package node_test

import (
	"context"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testnode"
)

// TestLogWithOneCopy runs a build while the second of two nodes is down. The result arrives anyway, and the job and the
// status say that its log has one copy until that node is back.
func TestLogWithOneCopy(t *testing.T) {
	t.Parallel()
	const pipeline = smallJobs + "steps: [{command: echo hello}]\n"
	c := testnode.Start(t, 2, nil)
	leader := c.Leader(t)
	client := leader.Client(t)
	for _, j := range runBuild(t, client, pipeline).Jobs {
		if j.Attempts[0].LogOneCopy {
			t.Errorf("the log of job %s has one copy in a healthy cluster", j.ID)
		}
	}

	other := c.Nodes[0]
	if other == leader {
		other = c.Nodes[1]
	}
	other.Stop(t)
	b := runBuild(t, client, pipeline)
	wantStatus(t, b, fsm.Passed)
	job := findJob(t, b, "build")
	status, err := client.Status(testnode.Context(t))
	must(t, err)
	if !job.Attempts[len(job.Attempts)-1].LogOneCopy || !strings.Contains(status.OneCopyLogs, job.ID.String()) {
		t.Errorf("the attempts are %+v, and the status says %q", job.Attempts, status.OneCopyLogs)
	}

	other.Start(t)
	testnode.Await(t, "the second copy of the log", func(ctx context.Context) (bool, error) {
		status, err := client.Status(ctx)
		return status.OneCopyLogs == "", err
	})
	job = findJob(t, waitBuild(t, client, b.ID), "build")
	if job.Attempts[len(job.Attempts)-1].LogOneCopy {
		t.Errorf("job %s still says that its log has one copy", job.ID)
	}
}
