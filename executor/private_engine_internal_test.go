package executor

import (
	"slices"
	"strings"
	"testing"
)

func TestParseCgroups(t *testing.T) {
	for text, want := range map[string][]string{
		"0::/system.slice/docker-abc.scope\n": {"/sys/fs/cgroup/system.slice/docker-abc.scope"},
		"5:devices:/docker/abc\n4:cpu,cpuacct:/docker/abc\n3:memory:/docker/abc\n0::/docker/abc\n": {
			"/sys/fs/cgroup/cpu/docker/abc", "/sys/fs/cgroup/memory/docker/abc",
		},
		"0::/system.slice/ssh.service\n": nil, // the PID belongs to another process
		"0::/../docker-abc.scope\n":      nil, // the node has a cgroup namespace of its own
	} {
		if got := parseCgroups(text, "abc"); !slices.Equal(got, want) {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

func TestHostsWithoutPrivateEngines(t *testing.T) {
	for want, e := range map[string]Engine{
		"":             {kernel: "6.1.0-18-amd64"},
		"Linux 5.12":   {kernel: "5.10.0-28-amd64"},
		"rootless":     {kernel: "6.1.0", Rootless: true},
		"userns-remap": {kernel: "6.1.0", UserNS: true},
		"Podman":       {kernel: "6.1.0", podman: true},
	} {
		err := e.checkPrivateEngine()
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: got %v, want %q", e, err, want)
		}
	}
}

func TestBuildErrorHasItsCause(t *testing.T) {
	err := readBuildResult(strings.NewReader(`{"stream":"Step 2/2 : RUN apt-get update\n"}
		{"stream":"\u001b[91mE: Unable to locate package docker.io\n\u001b[0m"}
		{"stream":"Removing intermediate container 0123\n"} {"error":"The command returned a non-zero code: 100"}`))
	if err == nil || !strings.HasSuffix(err.Error(), ": E: Unable to locate package docker.io") {
		t.Errorf("got %v", err)
	}
}
