package fsm

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// firedSchedule returns a state in which the script define has created build 1, whose plan has the schedules daily
// and weekly. The daily one has then started build 2, whose plan job is assigned.
func firedSchedule(t *testing.T, define string) *scriptEnv {
	env := &scriptEnv{t: t, state: newCurrentState(), at: time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC)}
	env.block("node n1\n" + define + "\nassign 1.0 n1\nfinish 1.0 passed jobs=a cron=daily,weekly" +
		"\nfire acme/api main daily 04:00:00\nassign 2.0 n1")
	return env
}

// describeScheduled summarizes a build and all schedules.
func describeScheduled(s *State, id BuildID) string {
	b, _ := s.Build(id)
	text := fmt.Sprintf("%s %s%s, %d jobs;", b.Commit.SHA, b.Status, refState(b), b.Jobs-1)
	for sc := range s.Schedules() {
		text += " " + sc.Spec.Cron + "@" + sc.Commit.SHA
	}
	return text
}

func TestScheduledBuildIsOfTheHead(t *testing.T) {
	const moved = "finish 2.0 passed jobs=old cron=daily,weekly head=bbbb\nassign 2.0 n1\n"
	const down = "finish 2.0 errored cause=checkout\nassign 2.0 n1\n"
	for name, c := range map[string]struct{ script, want string }{
		"branch has not moved": {
			"finish 2.0 passed jobs=a cron=daily,weekly head=aaaa", "aaaa running, 1 jobs; daily@aaaa weekly@aaaa",
		},
		"branch has moved": {
			moved + "finish 2.0 passed jobs=a,b cron=daily,yearly", "bbbb running, 2 jobs; daily@bbbb yearly@bbbb",
		},
		"old commit is gone": {
			"finish 2.0 errored cause=checkout head=bbbb\nassign 2.0 n1\nfinish 2.0 passed jobs=a cron=daily",
			"bbbb running, 1 jobs; daily@bbbb",
		},
		"head lacks the schedule": {moved + "finish 2.0 passed jobs=a cron=weekly", "bbbb canceled, 0 jobs; weekly@bbbb"},
		"head lacks the inputs":   {moved + "finish 2.0 errored cause=config defines=", "bbbb canceled, 0 jobs;"},
		"head has no file":        {moved + "finish 2.0 errored cause=config nofile=1", "bbbb canceled, 0 jobs;"},
		"head has an invalid file": {
			moved + "finish 2.0 errored cause=config", "bbbb errored, 0 jobs; daily@aaaa weekly@aaaa",
		},
		"branch is gone": {"finish 2.0 passed jobs=a cron=daily head=", "aaaa canceled (off_ref), 0 jobs;"},
		"remote is down": {
			down + down + "finish 2.0 errored cause=checkout", "aaaa errored (unchecked), 0 jobs; daily@aaaa weekly@aaaa",
		},
		"build is canceled": {
			"cancel 2\nfinish 2.0 passed jobs=a head=bbbb", "aaaa canceled (unchecked), 0 jobs; daily@aaaa weekly@aaaa",
		},
		"newer push is planned first": {
			moved + "push acme/api cccc\nassign 3.0 n1\nfinish 3.0 passed jobs=a cron=daily\n" +
				"finish 2.0 passed jobs=a cron=daily,yearly", "bbbb running, 1 jobs; daily@cccc",
		},
	} {
		t.Run(name, func(t *testing.T) {
			env := firedSchedule(t, "push acme/api aaaa event=manual")
			if out := env.block(c.script + "\nsnapshot"); strings.Contains(out, "rejected") {
				t.Fatal(out)
			}
			if got := describeScheduled(env.state, 2); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
			if out := env.block("fire acme/api main daily 04:00:00"); out != "" {
				t.Errorf("the due time fired again:\n%s", out)
			}
		})
	}
}

func TestRetryOfScheduledBuildWithoutHeadLooksItUp(t *testing.T) {
	env := firedSchedule(t, "push acme/api aaaa")
	env.block("finish 2.0 errored cause=config\npush acme/api aaaa event=schedule retry=2\nassign 3.0 n1\n" +
		"finish 3.0 passed jobs=old head=bbbb\nassign 3.0 n1\nfinish 3.0 passed jobs=a,b")
	if got, want := describeScheduled(env.state, 3), "bbbb running, 2 jobs; daily@aaaa weekly@aaaa"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestSchedulesOfAnUpload(t *testing.T) {
	const upload = "push acme/api aaaa event=manual bundle=d1"
	env := firedSchedule(t, upload)
	if b, _ := env.state.Build(2); b.Commit.Bundle != "d1" || b.RefState != RefCurrent {
		t.Errorf("without a remote: got %+v, want a build of the upload", b)
	}

	env.block("push acme/api bbbb branch=dev\nfire acme/api main weekly 04:00:00")
	if b, _ := env.state.Build(4); b.Commit.Bundle != "" || !b.seeksHead() || b.TrustedEvent() != EventManual {
		t.Errorf("with a remote: got %+v, want a build of the head that counts as manual", b)
	}

	env.block("assign 4.0 n1\nfinish 4.0 passed jobs=a cron=weekly head=aaaa\n" +
		"push acme/api cccc event=manual bundle=d2\nassign 5.0 n1\nfinish 5.0 passed jobs=a cron=hourly")
	if got, want := describeScheduled(env.state, 5), "cccc running, 1 jobs; weekly@aaaa"; got != want {
		t.Errorf("after another upload: got %q, want %q", got, want)
	}
}
