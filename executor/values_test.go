package executor_test

import (
	"maps"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

func stepsPassValues(t *testing.T, h *harness) {
	task := h.task(t, `echo A=1 >>"$NARWHAL_ENV"`, `echo "a=$A" >>"$NARWHAL_OUTPUT"; echo done >>"$NARWHAL_SUMMARY"`,
		`test "$NARWHAL_ENV" = production`) // a file's own variable of that name keeps its value
	task.Work.Spec.Steps[2].Env = map[string]string{"NARWHAL_ENV": "production"}
	o := h.run(t, task)
	if expect(t, o, fsm.Passed, "", ""); o.Outputs["a"] != "1" || o.Summary != "done" {
		t.Errorf("outputs = %q, summary = %q", o.Outputs, o.Summary)
	}
}

func TestValuesPassBetweenUsers(t *testing.T) {
	t.Parallel()
	h := newDocker(t)
	const command = `echo "IDS=$IDS+$(id -u)" >>"$NARWHAL_ENV"; echo "user$(id -u)=$IDS" >>"$NARWHAL_OUTPUT"`
	task := h.task(t, command, command, command)
	spec := task.Work.Spec
	spec.Image = deriveImage(t, "USER 1000:1000")
	spec.Steps[0].Image, spec.Steps[1].Image = deriveImage(t, "USER 2000:2000"), busybox
	o := h.run(t, task)
	expect(t, o, fsm.Passed, "", "")
	if want := map[string]string{"user2000": "", "user0": "+2000", "user1000": "+2000+0"}; !maps.Equal(o.Outputs, want) {
		t.Errorf("outputs = %q, want %q", o.Outputs, want)
	}
}
