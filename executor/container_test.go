package executor

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"

	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// TestServicesAreProbedAtOnce: newer engines wait 5 s for the first look unless they are told,
// and older ones refuse to be.
func TestServicesAreProbedAtOnce(t *testing.T) {
	asked := service(pipeline.Service{Name: "db", Ready: &pipeline.Ready{Command: []string{"pg_isready"}, Timeout: time.Minute}}).config.Healthcheck
	for version, want := range map[string]time.Duration{"1.41": 0, "1.43": 0, "1.44": healthEvery, "1.51": healthEvery} {
		if got := (&Engine{API: version}).probing(asked).StartInterval; got != want {
			t.Errorf("API %s is told to look every %s, want %s", version, got, want)
		}
	}
}

// TestLimitsThatTheEngineHas: some refuse a container with a limit that they don't have.
func TestLimitsThatTheEngineHas(t *testing.T) {
	spec := &pipeline.Job{Resources: pipeline.Resources{CPU: 1000, Memory: 1 << 30, Disk: 5 << 30}}
	for can, want := range map[bool]string{true: "5368709120", false: ""} {
		s := &setting{t: Task{Work: link.Work{Spec: spec}}, engine: Engine{CPU: 2000, CPULimit: can, DiskLimit: can}}
		host := new(Docker).hostConfig(s)
		if got := host.StorageOpt["size"]; got != want {
			t.Errorf("an engine that can (%t) is told %q, want %q", can, got, want)
		}
		if limited := host.NanoCPUs == 1e9; limited != can {
			t.Errorf("an engine that can (%t) is told %d nano-CPUs", can, host.NanoCPUs)
		}
	}
}

func TestInstalledBinaryKeepsItsSELinuxLabel(t *testing.T) {
	for binary, want := range map[string]bool{"/usr/local/bin/narwhal": false, "/home/ann/go/bin/narwhal": true} {
		if got := needsLabel(mount.Mount{Type: mount.TypeBind, Source: binary, Target: binaryIn}); got != want {
			t.Errorf("%s: relabelled %t, want %t", binary, got, want)
		}
	}
}
