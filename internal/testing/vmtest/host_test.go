package vmtest

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/internal/testing/forgetest"
	"github.com/codepr/narwhal/internal/testing/needs"
)

const registry = guestAddress + ":5000"

// hostCapabilities is the grant of the repository, except in testPrivateEngine.
const hostCapabilities = "image-build,docker,privileged"

// scenarios run in this order on one node. Each also works alone.
var scenarios = []struct {
	name string
	run  func(*testing.T, *node)
}{
	{"quick_start", testQuickStart},
	{"limits", testLimits},
	{"cancel", testCancel},
	{"narwhal_restart", testNarwhalRestart},
	{"views", testViews},
	{"views_of_checkouts", testViewOfCheckout},
	{"docker_restart", testDockerRestart},
	{"reboot", testReboot},
	{"isolation", testIsolation},
	{"image_build", testImageBuild}, // after the reboot, which must load the AppArmor profile again
	{"docker_socket", testDockerSocket},
	{"privileged", testPrivileged},
	{"private_engine", testPrivateEngine},
	{"leftovers", testLeftovers},
	{"process_executor", testProcessExecutor}, // last, because it removes the package
}

// TestHost runs the scenarios in a new guest for each of Docker's image stores.
func TestHost(t *testing.T) {
	needs.Packages(t, "qemu")
	for _, store := range []string{"overlay2", "containerd"} {
		t.Run(store, func(t *testing.T) {
			g := newGuest(t)
			t.Cleanup(func() {
				if t.Failed() {
					journal, err := g.try("journalctl --no-pager -o short -n 200 -u narwhal; dmesg | grep DENIED | tail")
					t.Logf("the guest's journal (%v):\n%s", err, journal)
				}
			})
			prepareDocker(t, g, store)
			n := install(t, g)
			for _, s := range scenarios {
				t.Run(s.name, func(t *testing.T) { s.run(t, n) })
			}
		})
	}
}

// prepareDocker selects the image store and imports the images.
func prepareDocker(t *testing.T, g *guest, store string) {
	g.write(t, "/etc/docker/daemon.json", fmt.Sprintf(
		`{"live-restore": false, "insecure-registries": [%q], "features": {"containerd-snapshotter": %t}}`,
		registry, store == "containerd"))
	g.sh(t, "systemctl restart docker; docker import busybox.tar "+busybox+"; docker import tools.tar "+tools)
	want := map[string]string{"overlay2": "overlay2", "containerd": "overlayfs"}[store] + " systemd 2 [name=apparmor"
	got := g.sh(t, "docker info --format '{{.Driver}} {{.CgroupDriver}} {{.CgroupVersion}} {{.SecurityOptions}}'")
	if !strings.HasPrefix(got, want) {
		t.Fatalf("the engine has %q, want %q", got, want)
	}
}

// install installs the package. Its flags only allow capabilities and replace the public registries.
func install(t *testing.T, g *guest) *node {
	g.write(t, "/etc/narwhal/narwhal.env", "NARWHAL_ALLOW=engine,"+hostCapabilities+"\nNARWHAL_DEFAULT_IMAGE="+busybox+
		"\nNARWHAL_BUILDER_IMAGE="+tools+"\nNARWHAL_ENGINE_IMAGE="+engineImage+"\nNARWHAL_INSECURE_REGISTRY="+registry+"\n")
	deb := releaseFile(t, ".deb")
	g.upload(t, deb)
	if out := g.sh(t, "apt-get -qy install ./"+filepath.Base(deb)); !strings.Contains(out, "the node is running") {
		t.Fatalf("the installation left no running node:\n%s", out)
	}
	n := connect(t, g)
	n.cli(t, "config", "set", "capabilities", hostCapabilities, "--repo", repo)
	return n
}

// Warnings of `narwhal doctor` that are true of any guest: it is one node, and has no time server.
var expectedWarnings = []string{"not fault tolerant", "not synchronized"}

// testQuickStart follows the README and docs/tutorial.md in the guest, with a fake forge on the host.
func testQuickStart(t *testing.T, n *node) {
	n.doctor(t, expectedWarnings...)
	n.sh(t, "narwhal doctor --build")
	if journal := n.sh(t, "journalctl -u narwhal"); strings.Contains(journal, "NARWHAL_ARGS") {
		t.Errorf("systemd reports a problem with the unit:\n%s", journal)
	}

	const project = "acme/api"
	pipeline := "image: " + busybox + "\nsteps: [{name: greet, command: 'echo \"building $NARWHAL_REPO\"'}]\n"
	n.write(t, "/root/api/narwhal.yml", pipeline)
	n.sh(t, "cd api; git init -q; narwhal lint; narwhal run")

	fake := (&forgetest.Forge{Kind: "gitea", Token: "token-of-the-forge", Projects: []string{project}}).Start(t)
	fake.Commit(t, project, "main", map[string]string{"narwhal.yml": pipeline})
	address := strings.TrimPrefix(fake.URL, "http://")
	n.control(t, "tunnel", "-R", address+":"+address)
	n.write(t, "/root/token", fake.Token+"\n")
	n.sh(t, fmt.Sprintf("narwhal forge connect %s --public-url http://%s <token; narwhal repo add %s", fake.URL, n.apiAddress, project))
	if log := n.sh(t, "narwhal start "+project+" --follow"); !strings.Contains(log, "building "+project) {
		t.Errorf("the log lacks the step's output:\n%s", log)
	}
	sha := fake.Commit(t, project, "feature", map[string]string{"feature": "new"})
	fake.OpenPullRequest(t, project, "feature", 1)
	await(t, waitLimit, func() error {
		for _, s := range fake.Statuses(sha) {
			if s.Context == "narwhal/pull_request" && s.State == "success" {
				return nil
			}
		}
		return fmt.Errorf("the pull request has the statuses %+v", fake.Statuses(sha))
	})
	n.doctor(t, expectedWarnings...)
	n.cli(t, "repo", "rm", project, "--yes")
	n.cli(t, "forge", "rm", fake.URL)
}

// leftoverLimit is how long narwhal may take to remove a job's leftovers.
const leftoverLimit = time.Minute

// awaitNone waits until shell commands print nothing.
func (n *node) awaitNone(t *testing.T, commands string) {
	t.Helper()
	await(t, leftoverLimit, func() error {
		left, err := n.try(commands)
		if err == nil && left != "" {
			err = fmt.Errorf("%s\nprinted:\n%s", commands, left)
		}
		return err
	})
}

// testLeftovers checks the leftovers of the earlier scenarios and of one more job. A running node keeps one network,
// its pre-warmed containers and its mounter. It removes those when it stops, but gives the engine less time than the guest may need.
func testLeftovers(t *testing.T, n *node) {
	n.start(t, withService+"steps: [{command: 'sleep 1000 & echo done'}]").expectPass(t)
	n.awaitNone(t, `docker ps -a --format '{{.Names}}' | grep -v -e warm -e netns -e mounter || true
		docker network ls --format '{{.Name}}' --filter label=narwhal.node | tail -n +2
		docker volume ls -q
		find /var/lib/narwhal/attempts -mindepth 2 -maxdepth 2 -name src
		pgrep -af 'slee[p] 1000' || true
		grep /var/lib/narwhal /proc/mounts || true
		find /sys/fs/cgroup -type d -name '*narwhal*' ! -name narwhal.service
		find /run/systemd /etc/systemd -name '*narwhal*.slice*'
		systemctl list-units --all --no-legend '*narwhal*.slice'
		systemctl list-units --failed --no-legend`)
}
