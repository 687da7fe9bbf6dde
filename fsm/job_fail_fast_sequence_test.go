package fsm

import "testing"

func TestCanceledDeploymentEndsTheSequence(t *testing.T) {
	for _, isRunning := range []bool{false, true} {
		for failFast, want := range map[bool]Status{true: Canceled, false: Queued} {
			env, first, second := pushSequence(t, failFast)

			var attempt AttemptRef
			if isRunning {
				env.must(Command{DecideJob: &DecideJob{Job: first, Approve: true, By: "ann"}})
				attempt = env.start(first)
			}

			env.must(Command{CancelJob: &CancelJob{Job: first, By: "bob"}})
			if isRunning {
				env.must(Command{FinishAttempt: &FinishAttempt{Ref: attempt, Outcome: Outcome{Status: Canceled}}})
			}
			env.wantStatus(second, want)

			retry := env.must(env.retryJob(first, false)).Build
			env.wantStatus(JobID{Build: retry, Seq: second.Seq}, Queued)
		}
	}
}
