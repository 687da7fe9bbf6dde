package supervise_test

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

// setToken sets $t to hunter22, so that no command contains the value.
const setToken = `t=hunter; t=${t}22; `

func (j *job) wantTokenHidden(o fsm.Outcome) {
	j.t.Helper()
	log, err := os.ReadFile(j.log())
	if all := fmt.Sprintf("%s%+v", log, o); err != nil || strings.Contains(all, "hunter22") {
		j.t.Errorf("the value is visible (error: %v):\n%s", err, all)
	}
}

func TestAddMaskInCommands(t *testing.T) {
	for name, commands := range map[string][]string{
		"standard output":  {`echo "::add-mask::$t"`},
		"standard error":   {`printf wait; echo "::add-mask::$t" >&2`},
		"no line feed":     {`printf "::add-mask::$t"`},
		"before a command": {`printf "::add-mask::$t"`, `echo other`},
		"traced":           {`set -x; echo "::add-mask::$t"`},
	} {
		for _, container := range []string{"", "sat"} {
			t.Run(name+"/"+container, func(t *testing.T) {
				write := `echo out=$t >>$NARWHAL_OUTPUT; echo $t >>$NARWHAL_SUMMARY`
				j := newJob(t, setToken+write, "", setToken+`echo "is $t"`)
				j.task.Steps[1].Command = append([]string{setToken}, commands...)
				j.task.Steps[1].Satellite = container
				if container != "" {
					j.startStepContainer()
				}

				o := j.run(t.Context())
				expect(t, o, fsm.Passed, "", 0, "")
				j.wantInLog("is ***")
				j.wantTokenHidden(o)
				if o.Outputs["out"] != "***" || o.Summary != "***" {
					t.Errorf("outputs = %q, summary = %q", o.Outputs, o.Summary)
				}
			})
		}
	}
}

func TestAddMaskLastsAcrossCheckpoints(t *testing.T) {
	first, _ := newArchiveJob(t, setToken+`echo "::add-mask::$t"; echo T=$t >>$NARWHAL_ENV`, `true`, `echo $T`)
	first.task.Steps[0].Checkpoint = true
	first.task.Steps[1].Checkpoint = true
	first.run(t.Context())

	second := first.resumeAfter(0, "true")
	second.wantTokenHidden(second.run(t.Context()))

	third := second.resumeAfter(1, "true")
	third.run(t.Context())
	third.wantOutput("2 ***\n")
}

func TestAddMaskAboveTheLimitFailsTheStep(t *testing.T) {
	j := newJob(t, `printf '::add-mask::%0200000d\n' 1`, `echo later`)
	expect(t, j.run(t.Context()), fsm.Failed, fsm.CauseFailure, 1, "masks more than")
}

func TestLiteralMaskIsHiddenInTheEcho(t *testing.T) {
	for _, command := range []string{
		`echo "::add-mask::hunter22"`, `echo '::add-mask::hunter22'`, `t=hunter22; echo ::add-mask::hunter22`,
	} {
		j := newJob(t, command+"; false")
		j.task.Steps[0].Name = "step-1" // so the command is its title
		j.wantTokenHidden(j.run(t.Context()))
		j.wantInLog("; false")

		w := newWorkflowJob(t, "\nsteps:\n- run: |\n    "+command+"; false")
		w.wantTokenHidden(w.run(t.Context()))
		w.expectLogged("; false")
	}
}
