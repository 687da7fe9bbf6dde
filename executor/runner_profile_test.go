package executor_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/moby/moby/client"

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

// profileCheck is a step, and the line that it prints. In the line, "~" and USER stand for the home and the user.
type profileCheck struct{ script, want string }

// profileChecks follows the table "The job's machine" in docs/workflows.md.
var profileChecks = []profileCheck{
	{`echo "$DEBIAN_FRONTEND $LANG $XDG_CONFIG_HOME $AGENT_TOOLSDIRECTORY"`, "noninteractive C.UTF-8 ~/.config /opt/hostedtoolcache"},
	{`echo "$PIP_BREAK_SYSTEM_PACKAGES, $(tail -n 1 /etc/pip.conf)"`, "1, break-system-packages = true"},
	{`printf '#!/bin/sh\necho "$0"' >~/.local/bin/mine; chmod +x ~/.local/bin/mine; mine`, "~/.local/bin/mine"},
	{`test ! -L /home/runner; touch /home/runner/a; echo cached >/home/runner/.cache/a; cat ~/.cache/a`, "cached"},
	{`echo source >a; echo temp >$RUNNER_TEMP/a; cd /home/runner/work; echo $(cat api/api/a _temp/a)`, "source temp"},
	{`touch g h; chown runner:docker g; chown runner:runner h; echo $(stat -c %U:%G g h)`, "USER:USER USER:USER"},
	{`[ $(ulimit -n) = 65536 ] || [ $(ulimit -n) = $(ulimit -Hn) -a $(ulimit -n) -lt 65536 ]; echo stack $(ulimit -s)`, "stack 16384"},
}

var debianChecks = []profileCheck{
	{`[ $(sudo su nobody -s /bin/sh -c 'ulimit -n') = $(ulimit -n) ]; grep -c nofile /etc/security/limits.d/narwhal.conf`, "2"},
	{`sudo usermod -aG docker $USER; echo "joined as $(id -un)"`, "joined as USER"},
	{aptRepository + "\necho lists: $(ls /var/lib/apt/lists)", "lists:"},
	{`echo "policy: $(apt-cache policy tool | head -n 1)"`, "policy: tool:"},
	{`sudo apt-get install tool; sudo apt install other; echo $(dpkg-query -W library other)`, "library 1 other 1"},
}

var sudoChecks = []profileCheck{
	{`echo "$(id -un) $USER $HOME"; touch a $RUNNER_TEMP/b $RUNNER_TOOL_CACHE/a /opt/a /usr/local/bin/a; cd /root`, "USER USER ~"},
	{`echo piped | sudo tee /etc/piped; sudo touch b; echo owners $(stat -c %U a b /etc/piped)`, "owners USER root root"},
	{`sudo sh -c 'test "$PWD" = "$1" && echo "$(id -u) $USER $HOME $SUDO_USER"' sh "$GITHUB_WORKSPACE"`, "0 root /root USER"},
	{`A=kept sudo -E B=set sh -c 'echo "$A $B $HOME"'`, "kept set ~"},
	{`sudo -u nobody -- sh -c 'id -un; sudo true 2>&1 || true'`, "sudo: user 65534 may not use sudo; only the job's own user may"},
	{`A=1 sudo -s printf '[%s]' 'a b' '' '$A' '; é'; sudo -i pwd`, "[a b][][1][; é]/root"},
	{`umask 077; echo mask $(sudo sh -c umask)`, "mask 0077"},
	{`mkdir -p /usr/local/lib/node_modules/tool; echo global package`, "global package"},
	{`sudo sh -c 'exit 7' || a=$?; sudo no-such-tool || echo "codes $a $?"`, "codes 7 127"},
	{`sudo sh -c 'trap "echo terminated; exit" TERM; touch c; while sleep 0.05; do :; done; sleep 9' &
		until [ -e c ]; do sleep 0.05; done; kill $!; wait`, "terminated"},
	{`sudo sh -c 'echo $$ >d; exec sleep 60' & until [ -s d ]; do sleep 0.05; done
		kill -9 $!; wait; timeout 5 sh -c 'while [ -e /proc/$(cat d) ]; do sleep 0.05; done'; echo killed`, "killed"},
	{`sudo -b sh -c 'until [ -e e ]; do sleep 0.05; done; touch f'; touch e
		timeout 5 sh -c 'until [ -e f ]; do sleep 0.05; done'; echo background`, "background"},
	{`echo "$(sudo grep NoNewPrivs /proc/self/status) $(sudo grep CapEff /proc/self/status)"`,
		"NoNewPrivs:\t1 CapEff:\t00000000200004eb"},
}

func TestRunnerProfile(t *testing.T) {
	t.Parallel()
	needs.Docker(t, "debian")
	h := newDocker(t)
	for _, image := range []string{busybox, profileImage} {
		for _, user := range []string{"root", "runner"} {
			t.Run(image+"/"+user, func(t *testing.T) {
				checks, updates := slices.Concat(profileChecks, sudoChecks), 0
				if image == profileImage {
					checks, updates = append(checks, debianChecks...), 1
				}
				steps, lines := expandChecks(checks, user)

				task := h.workflowTask(t, steps...)
				task.Work.Spec.Image, task.Work.Spec.Workflow.AsRunner = image, user == "runner"
				h.expectLines(t, task, lines...)
				if n := strings.Count(stepOutput(t, task), "running apt-get update"); n != updates {
					t.Errorf("the lists were updated %d times, want %d", n, updates)
				}
				if log := systemLog(t, task); strings.Contains(log, "lacks some settings") {
					t.Errorf("the profile is incomplete:\n%s", log)
				}
			})
		}
	}
}

// TestRunnerProfileInWarmContainer checks that a warm container gives both users the profile of a new one. For root, most
// of it is older than the job.
func TestRunnerProfileInWarmContainer(t *testing.T) {
	t.Parallel()
	needs.Root(t)
	h := newPrimedWarm(t, nil)
	for _, user := range []string{"root", "runner"} {
		checks := append(slices.Clone(profileChecks),
			profileCheck{`echo "$(id -un) $(sudo id -un) $(stat -c %U ~/.cache/ /home/runner/work)" | xargs`, "USER root USER USER"})
		steps, lines := expandChecks(checks, user)

		h.warm = false
		first := h.workflowTask(t, "true")
		first.Work.Spec.Workflow.AsRunner = user == "runner"
		h.expectLines(t, first)

		task := h.workflowTask(t, steps...)
		task.Work.Spec.Workflow.AsRunner = user == "runner"
		must(t, os.RemoveAll(task.Dir))
		t.Cleanup(h.prepare(t, task))
		waiting, err := engineClient(t).ContainerInspect(t.Context(), slotContainer(t, task), client.ContainerInspectOptions{})
		must(t, err)
		_, err = os.Stat(fmt.Sprintf("/proc/%d/root/etc/pip.conf", waiting.Container.State.Pid))
		if isPreset := err == nil; isPreset != (user == "root") {
			t.Errorf("%s: the waiting container has the profile: %v (%v)", user, isPreset, err)
		}

		h.warm = true
		h.expectLines(t, task, lines...)
	}
}

// expandChecks returns the steps of checks, and the lines that they print for a user.
func expandChecks(checks []profileCheck, user string) (steps, lines []string) {
	home := map[string]string{"root": "/root", "runner": "/home/runner"}[user]
	for _, check := range checks {
		steps = append(steps, check.script)
		lines = append(lines, strings.NewReplacer("~", home, "USER", user).Replace(check.want))
	}
	return steps, lines
}

func TestRunnerUserAvoidsTheImagesIDs(t *testing.T) {
	t.Parallel()
	h := newDocker(t)
	task := h.workflowTask(t, `echo "$(id -u):$(id -g) $(id -un app) $HOME $(/usr/bin/sudo id -u)"`)
	task.Work.Spec.Workflow.AsRunner = true
	task.Work.Spec.Image = deriveWithFiles(t, map[string]string{
		"etc/passwd": "root:x:0:0::/root:/bin/sh\napp:x:1001:1002::/app:/bin/sh", "etc/group": "root:x:0:\napp:x:1002:",
		"usr/bin/sudo": "the image's own",
	}, "USER app", "ENV HOME=/app")
	h.expectLines(t, task, "1003:1003 app /home/runner 0")
}

// Workflows of release 211aa235 create these names themselves, for a tool that refuses root.
func TestJobCreatesRunnerAndDocker(t *testing.T) {
	t.Parallel()
	needs.Docker(t, "debian")
	h := newDocker(t)

	const check = `su runner -c 'mkdir -p ~/.cache/a; [ $(id -u) != 0 ]'; test ! -e /root/.cache/a
		touch f; chown runner:docker f; echo created $(stat -c %U:%G f)`
	for name, script := range map[string]string{
		"in a step":    "getent group docker || groupadd docker\nid runner || useradd -m -G docker runner",
		"in a program": `add=add; user$add -G docker bob; ${add}user bob docker; group$add docker; user$add runner -m -s /bin/sh`,
	} {
		t.Run(name, func(t *testing.T) {
			task := h.workflowTask(t, script, check)
			task.Work.Spec.Image = profileImage
			h.expectLines(t, task, "created runner:docker")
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
