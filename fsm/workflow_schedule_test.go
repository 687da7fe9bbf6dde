package fsm

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/codepr/narwhal/pipeline"
)

func workflowSchedule(file, cron string) pipeline.Schedule {
	return pipeline.Schedule{Cron: cron, Timezone: "UTC", Branch: "main", Workflow: file}
}

// withSchedules returns a state in which workflows are on, and build 1 has defined the schedules of main.
func withSchedules(t *testing.T, schedules ...pipeline.Schedule) trustEnv {
	env := newGrantEnv(t)
	env.configure("acme/api", settingWorkflows, "true", "")
	id := env.must(request(EventPush, mainRef, nil)).Build
	env.must(Command{FinishAttempt: &FinishAttempt{Ref: env.assignPlan(id), Outcome: Outcome{
		Status: Passed, NoPipeline: true, Plan: &pipeline.Pipeline{Schedules: schedules},
	}}})
	return env
}

func (env trustEnv) fire(s pipeline.Schedule) BuildID {
	env.t.Helper()
	due := env.Now().Add(time.Duration(env.Index()) * time.Hour)
	return env.must(Command{FireSchedule: &FireSchedule{Repo: "acme/api", Branch: "main", Spec: s, Due: due}}).Build
}

// planScheduled finishes a plan job that has found head on the remote.
func (env trustEnv) planScheduled(id BuildID, head string, schedules ...pipeline.Schedule) {
	env.t.Helper()
	plan, _ := env.Job(JobID{Build: id})
	env.must(Command{AssignJob: &AssignJob{Job: plan.ID, N: len(plan.Attempts) + 1, Node: "n1", Incarnation: 1}})
	plan, _ = env.Job(plan.ID)
	attempt, _ := plan.Current()
	env.must(Command{FinishAttempt: &FinishAttempt{Ref: plan.Ref(attempt), Outcome: Outcome{
		Status: Passed, Ref: &RefCheck{Head: head},
		Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{workflowJob("ci/test")}, Schedules: schedules},
	}}})
}

func TestScheduleOfAWorkflowPausesWhileWorkflowsAreOff(t *testing.T) {
	nightly := workflowSchedule("nightly.yml", "0 0 * * *")
	env := withSchedules(t, nightly)
	for _, on := range []bool{false, true} {
		env.configure("acme/api", settingWorkflows, fmt.Sprint(on), "")
		if id := env.fire(nightly); (id != 0) != on {
			t.Errorf("workflows=%v: the schedule has started build %d", on, id)
		}
	}
}

// Conditions compare github.event.schedule with the expressions in the file.
func TestScheduleOfAWorkflowEndsWithItsExpression(t *testing.T) {
	old := workflowSchedule("nightly.yml", "0 0 * * *")
	for cron, want := range map[string]Status{old.Cron: Running, "0 1 * * *": Canceled} {
		env := withSchedules(t, old)
		id := env.fire(old)
		for range 2 { // the first attempt finds that the branch has moved
			env.planScheduled(id, "b", workflowSchedule(old.Workflow, cron))
		}
		if b, _ := env.Build(id); b.Status != want {
			t.Errorf("the head has %q: the build is %s, want %s", cron, b.Status, want)
		}
	}
}

func TestResultOfAWorkflowChangesOnlyWithThatWorkflow(t *testing.T) {
	nightly, hourly := workflowSchedule("nightly.yml", "0 0 * * *"), workflowSchedule("hourly.yml", "0 * * * *")
	env, chat := withSchedules(t, nightly, hourly), WebhookTargetName("chat")
	env.must(Command{SetListener: &SetNotificationTarget{Listener: NotificationTarget{
		Name: chat, Kind: KindWebhook, URL: "https://chat.test", Sealed: []byte("key"), OnChange: true,
	}}})
	for _, run := range []struct {
		schedule pipeline.Schedule
		result   Status
	}{{nightly, Failed}, {hourly, Passed}, {nightly, Failed}, {nightly, Passed}} {
		id := env.fire(run.schedule)
		env.planScheduled(id, "a", nightly, hourly)
		env.run(JobID{Build: id, Seq: 1}, run.result)
	}
	var notified []BuildID
	for n := range env.Notifications(chat) {
		notified = append(notified, n.Build.ID)
	}
	if want := []BuildID{2, 5}; !slices.Equal(notified, want) {
		t.Errorf("notified of builds %v, want %v", notified, want)
	}
}
