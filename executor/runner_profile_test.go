package executor_test

import (
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/pipeline"
)

// profileImage is built by scripts/images.sh. It has apt without package lists, and no sudo.
const profileImage = "narwhal/debian:local"

// aptRepository replaces apt's sources with a local one, in which tool depends on library. It downloads no lists.
const aptRepository = `sudo sh -e <<'END'
mkdir /srv/packages; cd /srv/packages
for name in library tool other; do
  mkdir -p $name/DEBIAN; chmod 755 $name/DEBIAN
  printf 'Package: %s\nVersion: 1\nArchitecture: all\nMaintainer: t\nDescription: t\n' $name >$name/DEBIAN/control
  [ $name != tool ] || echo 'Depends: library' >>$name/DEBIAN/control
  dpkg-deb -b $name $name.deb; cat $name/DEBIAN/control >>Packages
  printf 'Filename: ./%s\nSize: %s\nSHA256: %.64s\n\n' $name.deb $(stat -c %s $name.deb) "$(sha256sum $name.deb)" >>Packages
done
rm -f /etc/apt/sources.list.d/*; echo 'deb [trusted=yes] file:/srv/packages ./' >/etc/apt/sources.list
END`

// profileCheck is a step, and the line that it prints. "~" in the line stands for the home directory.
type profileCheck struct{ script, want string }

// profileChecks follows the table "The job's machine" in docs/workflows.md.
var profileChecks = []profileCheck{
	{`echo "$DEBIAN_FRONTEND $LANG $XDG_CONFIG_HOME $AGENT_TOOLSDIRECTORY"`, "noninteractive C.UTF-8 ~/.config /opt/hostedtoolcache"},
	{`echo "$PIP_BREAK_SYSTEM_PACKAGES, $(tail -n 1 /etc/pip.conf)"`, "1, break-system-packages = true"},
	{`printf '#!/bin/sh\necho "$0"' >~/.local/bin/mine; chmod +x ~/.local/bin/mine; mine`, "~/.local/bin/mine"},
	{`test ! -L /home/runner; touch /home/runner/a; echo cached >/home/runner/.cache/a; cat ~/.cache/a`, "cached"},
	{`echo source >a; echo temp >$RUNNER_TEMP/a; cd /home/runner/work; echo $(cat api/api/a _temp/a)`, "source temp"},
	{`[ $(ulimit -n) = 65536 ] || [ $(ulimit -n) = $(ulimit -Hn) -a $(ulimit -n) -lt 65536 ]; echo stack $(ulimit -s)`, "stack 16384"},
}

var aptChecks = []profileCheck{
	{aptRepository + "\necho lists: $(ls /var/lib/apt/lists)", "lists:"},
	{`echo "policy: $(apt-cache policy tool | head -n 1)"`, "policy: tool:"},
	{`sudo apt-get install tool; sudo apt install other; echo $(dpkg-query -W library other)`, "library 1 other 1"},
}

func TestRunnerProfile(t *testing.T) {
	t.Parallel()
	needs.Docker(t, "debian")
	h := newDocker(t)
	for _, image := range []string{busybox, profileImage} {
		t.Run(image, func(t *testing.T) {
			checks, updates := profileChecks, 0
			if image == profileImage {
				checks, updates = append(aptChecks, checks...), 1
			}
			var steps, lines []string
			for _, check := range checks {
				steps = append(steps, check.script)
				lines = append(lines, strings.ReplaceAll(check.want, "~", "/root"))
			}

			task := h.workflowTask(t, steps...)
			task.Work.Spec.Image = image
			h.expectLines(t, task, lines...)
			if n := strings.Count(stepOutput(t, task), "running apt-get update"); n != updates {
				t.Errorf("the lists were updated %d times, want %d", n, updates)
			}
		})
	}
}

func TestContainerHasNoRunnerProfile(t *testing.T) {
	t.Parallel()
	h := newDocker(t)
	task := h.workflowTask(t, `test ! -e /home/runner; echo "frontend=$DEBIAN_FRONTEND"`)
	task.Work.Spec.Container = new(pipeline.Container)
	h.expectLines(t, task, "frontend=")
}
