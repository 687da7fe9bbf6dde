package runner

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/pipeline"
)

// TestLeaseComesFromLeader changes the leader's timeout while a deployment runs. The node's own lease is 12 s.
func TestLeaseComesFromLeader(t *testing.T) {
	for _, lost := range []time.Duration{2 * time.Second, 5 * time.Second, time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			n := newTestNode(t)
			n.start()
			deploy := ref(1, 1, 7)
			n.leader.assign(job(deploy, failOnLoss))
			stoppedAfter := func(d time.Duration) (stopped bool) {
				time.Sleep(d)
				synctest.Wait()
				n.exec.check(func() { stopped = len(n.exec.runs[deploy].stops) > 0 })
				return stopped
			}
			synctest.Wait()
			n.leader.update(func() { n.leader.lost = lost })
			if stoppedAfter(4 * time.Second) {
				t.Fatalf("timeout %s: the job was stopped while heartbeats were acknowledged", lost)
			}
			n.leader.update(func() { n.leader.noHeartbeatAcks = true })
			if stoppedAfter(lost / 2) {
				t.Errorf("timeout %s: the job was stopped after half of it", lost)
			}
			if !stoppedAfter(lost * 3 / 10) {
				t.Errorf("timeout %s: the job still runs after 80%% of it", lost)
			}
			n.leader.update(func() { n.leader.noHeartbeatAcks = false })
			n.shutdown()
		})
	}
}

// TestHelloReportsGraceOfAdoptedJobs restarts a node with a shorter grace period. The supervisor of a running
// deployment keeps the old one, so the leader must wait for that.
func TestHelloReportsGraceOfAdoptedJobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(t)
		wantAfterStart := func(configured, want time.Duration) {
			t.Helper()
			n.adjust = func(c *Config) { c.LeaveRunning, c.Lost, c.FenceGrace = true, time.Minute, configured }
			n.start()
			synctest.Wait()
			n.leader.check(func() {
				if got := n.leader.hellos[len(n.leader.hellos)-1].FenceGrace; got != want {
					t.Errorf("configured grace %s: the hello has %s, want %s", configured, got, want)
				}
			})
		}
		deploy := ref(1, 1, 7)
		wantAfterStart(6*time.Second, 6*time.Second)
		n.leader.assign(job(deploy, failOnLoss), job(ref(2, 1, 8)))
		synctest.Wait()
		n.r.ledger.fileMu.Lock()
		err := n.r.ledger.compact()
		n.r.ledger.fileMu.Unlock()
		if err != nil {
			t.Fatal(err)
		}
		n.shutdown()
		wantAfterStart(9*time.Second, 9*time.Second)
		n.shutdown()
		wantAfterStart(time.Second, 6*time.Second)
		n.exec.exit(deploy, passed())
		synctest.Wait()
		n.shutdown()
		wantAfterStart(time.Second, time.Second)
		n.shutdown()
	})
}

func TestDeploymentNeedsALeaderOnlyToStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, deploy := newTestNode(t), ref(1, 1, 7)
		runsAfterAMinute := func(acks bool) (runs bool) {
			n.leader.update(func() { n.leader.noHeartbeatAcks = !acks })
			time.Sleep(time.Minute)
			synctest.Wait()
			n.exec.check(func() { runs = n.exec.runs[deploy] != nil && len(n.exec.runs[deploy].stops) == 0 })
			return runs
		}

		n.leader.update(func() { n.leader.noHeartbeatAcks = true })
		n.start()
		n.leader.assign(job(deploy, func(j *pipeline.Job) { j.Environment = "production" }))

		if runsAfterAMinute(false) {
			t.Error("the deployment started before a leader acknowledged the node")
		}
		if !runsAfterAMinute(true) {
			t.Error("the deployment did not start")
		}
		if !runsAfterAMinute(false) {
			t.Error("the deployment was stopped without a leader")
		}

		n.leader.update(func() { n.leader.noHeartbeatAcks = false })
		n.shutdown()
	})
}
