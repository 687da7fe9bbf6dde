package supervise_test

import (
	"fmt"
	"strings"
	"testing"
)

func TestJavaBuildToolsUseTheJobsHome(t *testing.T) {
	const print = `echo "$MAVEN_OPTS, $GRADLE_OPTS"`

	j := newJob(t, print, print)
	j.task.Env = append(j.task.Env, "HOME=/job/home", "MAVEN_OPTS=-Xmx1g")
	j.task.Steps[1].Env = []string{"HOME=/a space", "GRADLE_OPTS=-Dx"} // the tools' scripts would split the option
	j.run(t.Context())
	j.wantOutput("0 -Duser.home=/job/home -Xmx1g, -Duser.home=/job/home\n1 -Xmx1g, -Dx\n")

	w := newWorkflowJob(t, `
steps:
- run: echo "= $MAVEN_OPTS"; echo "MAVEN_OPTS=$MAVEN_OPTS -Dx" >>$GITHUB_ENV
- run: echo "= $MAVEN_OPTS"`)
	w.task.Env = append(w.task.Env, "HOME=/job/home")
	w.run(t.Context())
	w.expectPrinted("-Duser.home=/job/home", "-Duser.home=/job/home -Dx")
}

// An action exports ACTIONS_RUNTIME_TOKEN for sccache, whose daemon keeps the token of the job that has started it.
func TestSccacheOfActionsHasItsOwnDaemon(t *testing.T) {
	const print = `echo "${SCCACHE_SERVER_PORT:-default}"`

	j := newJob(t, print, print, print, print)
	j.task.Steps[1].Env = []string{"ACTIONS_RUNTIME_TOKEN=token"}
	j.task.Steps[2].Env = []string{"ACTIONS_RUNTIME_TOKEN=token"}
	j.task.Steps[3].Env = []string{"ACTIONS_RUNTIME_TOKEN=token", "SCCACHE_SERVER_PORT=5000"}
	j.run(t.Context())

	port := strings.Fields(j.output())[3]
	if port == "default" {
		t.Error("the job uses the daemon on the default port")
	}
	j.wantOutput(fmt.Sprintf("0 default\n1 %s\n2 %[1]s\n3 5000\n", port))
}
