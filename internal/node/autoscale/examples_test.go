package autoscale

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/pipeline"
)

func examplePool(t *testing.T, name string) Pool {
	t.Helper()
	pools, err := ReadFile("../../../docs/pools/" + name + ".yml")
	if err != nil {
		t.Fatal(err)
	}
	return pools[0]
}

func TestFourBuildsInAnHourPayForOneHour(t *testing.T) {
	pool := examplePool(t, "hetzner")
	l := newLeader(t, pool)
	wantOneHour := func(machines int) {
		t.Helper()
		billed := l.state.Pools()[0].MachineTime(l.now)
		if l.creates != 1 || len(l.machines) != machines || billed != time.Hour {
			t.Fatalf("%d machines were created, %d exist, and %s are billed", l.creates, len(l.machines), billed)
		}
	}

	for _, minutes := range []time.Duration{0, 17, 17, 17} {
		l.run(minutes * time.Minute)
		l.queue(1, false, pipeline.Job{})
		l.joinAll(pool.Size)
		l.finishAll()
		wantOneHour(1)
	}

	l.run(8 * time.Minute)
	wantOneHour(0)
}

func TestBillingPeriodDuringARollingUpgrade(t *testing.T) {
	l := newLeader(t, examplePool(t, "hetzner"))
	l.state = fsm.New()
	l.must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: stateversion.Outcomes}})

	set := decide(l.state, l.scaler.obs, l.now).commands[0]
	if got := fsm.MinStateVersion(set); got != stateversion.Outcomes {
		t.Errorf("the pools need state version %d", got)
	}
}

// mockTool prints its command line. As apt-get, it fails until the first sleep. A second sleep ends the retries.
const mockTool = `#!/bin/sh
echo "${0##*/} $*"
case ${0##*/} in
  apt-get) test -e unlocked ;;
  sleep) if test -e unlocked; then kill $PPID; fi; : >unlocked ;;
esac
`

func TestSetupOutlastsTheLockOfApt(t *testing.T) {
	want := regexp.MustCompile(`(?s)sleep.*systemctl mask narwhal\n.*install[^\n]*narwhal.deb\n.*systemctl enable`)
	for _, name := range []string{"aws", "hetzner"} {
		pool := examplePool(t, name)
		data, err := cloudInit(&pool, "narwhal worker", secretToken)
		var config cloudConfig
		err = errors.Join(err, yaml.Unmarshal(data, &config))

		dir := t.TempDir()
		err = errors.Join(err, os.Symlink("/bin/sh", filepath.Join(dir, "sh")))
		for _, tool := range []string{"apt-get", "curl", "sleep", "systemctl"} {
			err = errors.Join(err, os.WriteFile(filepath.Join(dir, tool), []byte(mockTool), 0o700))
		}
		if err != nil {
			t.Fatal(err)
		}

		cmd := exec.CommandContext(t.Context(), config.RunCmd[0][0], config.RunCmd[0][1:]...)
		cmd.Dir = dir
		cmd.Env = []string{"PATH=" + dir}
		if out, err := cmd.CombinedOutput(); err != nil || !want.Match(out) {
			t.Errorf("%s: %v:\n%s", name, err, out)
		}
	}
}
