package runnertools

import (
	"crypto/rand"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/testing/needs"
)

// TestRunnerImage builds the recipe on Debian, and so also checks the table against Debian's real packages.
func TestRunnerImage(t *testing.T) {
	needs.Docker(t, "debian")
	const release, chosen = "debian12", "gofmt"
	image := "narwhal/runner:test-" + strings.ToLower(rand.Text())
	docker := func(args ...string) string {
		t.Helper()
		out, err := exec.Command("docker", args...).CombinedOutput()
		if err != nil {
			t.Fatalf("docker %s: %v\n%s", args[0], err, out[max(0, len(out)-4000):])
		}
		return string(out)
	}

	// The engine may have no NAT; see engine_flags in scripts/deps.sh.
	docker("build", "--force-rm", "--network", "host", "--tag", image, "--file", "../../../scripts/package/runner.Dockerfile",
		"--build-arg", "BASE=narwhal/debian:local", "--build-arg", "LARGE="+chosen, "--build-arg", "http_proxy", ".")
	t.Cleanup(func() { docker("rmi", image) })

	var commands, largePackages []string
	for _, tool := range All() {
		if tool.large && !slices.Contains(tool.Commands, chosen) {
			largePackages = append(largePackages, tool.Packages(release)...)
		} else if tool.Packages(release) != nil {
			commands = append(commands, tool.Commands...)
		}
	}

	run := func(script string, args ...string) string {
		t.Helper()
		flags := []string{"run", "--rm", "--network", "host", "--env", "http_proxy", image, "sh", "-ec", script, "sh"}
		return docker(append(flags, args...)...)
	}
	if missing := run(`for name; do command -v "$name" >/dev/null || echo "$name"; done`, commands...); missing != "" {
		t.Errorf("the image lacks:\n%s", missing)
	}
	if found := run(`command -v mvn || true`); found != "" {
		t.Errorf("the image has a large tool that was not chosen: %s", found)
	}
	run(`apt-get -qq update; apt-get -qq install --simulate --no-install-recommends --no-remove "$@"`, largePackages...)
}
