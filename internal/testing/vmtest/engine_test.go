package vmtest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

// engineImage is made from the files of the guest's own Docker.
const engineImage = "narwhal/engine:test"

const makeEngineImage = `mkdir engine-image; cd engine-image; tar -xf ../busybox.tar; ln -s /run var/run
programs=$(command -v dockerd; command -v containerd; command -v containerd-shim-runc-v2; command -v runc
	command -v docker-proxy; command -v iptables; command -v ip6tables)
modules=$(ls /usr/lib/*/xtables/*.so)
ldd $programs $modules | grep -oE '/[^ :]+' | sort -u | xargs cp --dereference --parents -t .
tar -c . | docker import - ` + engineImage + `
cd ..; rm -r engine-image`

// testPrivateEngine uses a job's own engine under AppArmor, cgroup v2 and systemd.
func testPrivateEngine(t *testing.T, n *node) {
	const base = registry + "/inner:1"
	n.sh(t, makeEngineImage)
	n.sh(t, fmt.Sprintf("docker tag %s %[2]s; docker push -q %[2]s; docker rmi %[2]s", busybox, base))
	n.cli(t, "config", "set", "capabilities", "engine", "--repo", repo)
	defer n.cli(t, "config", "set", "capabilities", hostCapabilities, "--repo", repo)

	job := func(commands ...string) string {
		text := "jobs:\n  test:\n    image: " + tools + "\n    resources: {cpu: 2, memory: 700Mi}\n    " +
			strings.TrimSpace(withService) + "\n    steps:\n"
		for _, command := range commands {
			text += fmt.Sprintf("      - command: %q\n", command)
		}
		return text
	}

	b := n.start(t, job(
		`printf 'FROM `+base+`\nRUN echo built >/index.html\n' | docker build -q -t app -`,
		`echo input >in; docker run --rm -v "$PWD:/w" app sh -c 'cp /w/in /w/out; `+callService+`'; grep -x input out`,
		`docker run -d --name server -p 8080:80 app sh -c 'httpd -h /; exec sleep 1000'; `+untilReleased,
		`wget -qO- http://localhost:8080/ | grep -x built`,
		`docker exec server cat /sys/fs/cgroup/memory.max | grep -x 734003200`,
		fmt.Sprintf(`docker exec server nc %s 5000 -e true; ! docker exec server nc -w 5 %[1]s 9898 -e true`, guestAddress),
	))
	b.awaitLine(t, "up")
	const inner = "$(pgrep -xf 'slee[p] 1000')"
	n.sh(t, "until test -n \""+inner+"\"; do sleep 1; done; test $(stat -c %u /proc/"+inner+") -gt 65535")
	n.sh(t, "systemctl daemon-reload; systemctl restart narwhal")
	b.awaitAdoption(t)
	b.release(t)
	b.expectPass(t)

	n.start(t, job("docker run --rm "+base+" "+allocate(900)+" >/dev/null")).expect(t, fsm.Failed, fsm.CauseOOM)

	b = n.start(t, job("docker run -d "+base+" sleep 1000; "+untilReleased))
	b.awaitLine(t, "up")
	n.cli(t, "cancel", fmt.Sprint(b.id))
	b.expect(t, fsm.Canceled, fsm.CauseCanceled)
	n.awaitNone(t, b.listContainers()+"; pgrep -af 'slee[p] 1000|[-]-rootless' || true")
}
