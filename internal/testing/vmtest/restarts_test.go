package vmtest

import (
	"fmt"
	"regexp"
	"strconv"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

const withService = `
services: [{name: web, image: "` + busybox + `", command: "httpd -f -p 80 -h /etc", ready: {port: 80, timeout: 5m}}]
`

// callService is a command that fails unless the service of withService responds.
const callService = "wget -qO /dev/null http://web/passwd"

// listContainers returns a command that prints the containers of the build. It finds no pre-warmed container.
func (b build) listContainers() string {
	return fmt.Sprintf("docker ps -aq --filter label=narwhal.build=%d", b.id)
}

func testCancel(t *testing.T, n *node) {
	b := n.start(t, withService+fmt.Sprintf("steps: [{command: %q}]", "trap 'echo terminated' TERM; "+untilReleased))
	b.awaitLine(t, "up")
	if n.sh(t, b.listContainers()) == "" {
		t.Fatal("the job has no containers")
	}
	n.cli(t, "cancel", fmt.Sprint(b.id))
	b.expect(t, fsm.Canceled, fsm.CauseCanceled)
	b.awaitLine(t, "terminated")
	n.awaitNone(t, b.listContainers())
}

// awaitAdoption waits until a restarted node has adopted the build's first job.
func (b build) awaitAdoption(t *testing.T) {
	t.Helper()
	await(t, waitLimit, func() error {
		_, err := b.tryCLI(t, "shell", b.firstJob().String(), "--", "true")
		return err
	})
}

// expectSurvival runs shell commands during a job. The job must pass in one attempt, with its service and its whole log.
func expectSurvival(t *testing.T, n *node, commands string) {
	count := `echo up; i=0; until test -e released; do echo "line $i"; i=$((i+1)); sleep 1; done; echo "total $i"`
	b := n.start(t, withService+fmt.Sprintf("steps: [{command: %q}, {command: %q}]", count, callService))
	b.awaitLine(t, "up")
	n.sh(t, commands)
	b.awaitAdoption(t)
	b.release(t)
	b.expectPass(t)
	log, err := b.log(t)
	must(t, err)
	lines := regexp.MustCompile(`(?m)^line (\d+)$`).FindAllStringSubmatch(log, -1)
	for i, line := range lines {
		if line[1] != strconv.Itoa(i) {
			t.Fatalf("line %d of the output is %q", i, line[0])
		}
	}
	if total := b.awaitLine(t, "total"); total != strconv.Itoa(len(lines)) {
		t.Errorf("the log has %d of %s lines", len(lines), total)
	}
}

// expectSecondAttempt calls interrupt during a job. That attempt must count as lost, and the next one must pass.
func expectSecondAttempt(t *testing.T, n *node, interrupt func()) {
	b := n.start(t, withService+fmt.Sprintf("steps: [{command: %q}]",
		`if test "$NARWHAL_ATTEMPT" = 1; then `+untilReleased+"; fi; "+callService))
	b.awaitLine(t, "up")
	interrupt()
	b.expect(t, fsm.Passed, fsm.CauseNodeLost, "")
	n.awaitNone(t, b.listContainers())
}

func testNarwhalRestart(t *testing.T, n *node) {
	expectSurvival(t, n, "systemctl restart narwhal")
	expectSurvival(t, n, "systemctl kill --kill-whom=main --signal=KILL narwhal")
}

func testDockerRestart(t *testing.T, n *node) {
	expectSecondAttempt(t, n, func() { n.sh(t, "systemctl restart docker") })

	setLiveRestore := func(on bool) {
		n.sh(t, fmt.Sprintf(`sed -Ei 's/("live-restore": )[a-z]+/\1%t/' /etc/docker/daemon.json; systemctl reload docker`, on))
		n.awaitNone(t, fmt.Sprintf("docker info -f '{{if ne .LiveRestoreEnabled %t}}not reloaded{{end}}'", on))
	}
	setLiveRestore(true)
	defer setLiveRestore(false)
	expectSurvival(t, n, "systemctl restart docker")
}

func testReboot(t *testing.T, n *node) {
	// At shutdown, systemd stops the job's slice and narwhal at once. Delay the latter, so that narwhal sees the job end.
	n.write(t, "/run/systemd/system/narwhal.service.d/slow-stop.conf", "[Service]\nExecStop=/bin/sleep 15\n")
	n.sh(t, "systemctl daemon-reload")
	expectSecondAttempt(t, n, func() {
		n.control(t, "stop")
		n.boot(t)
	})
	n.doctor(t, expectedWarnings...)
}
