package executor

import (
	"testing"
	"time"

	"github.com/moby/moby/api/types/mount"

	"github.com/moby/moby/api/types/container"

	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

var checkedService = pipeline.Service{
	Name: "db", Image: "postgres", Ready: &pipeline.Ready{Command: []string{"pg_isready"}, Timeout: 2 * time.Minute},
}

func TestWorkflowServiceIsCheckedAtItsInterval(t *testing.T) {
	for _, tt := range []struct {
		option time.Duration
		image  *container.HealthConfig
		want   time.Duration
	}{
		{want: 30 * time.Second},
		{option: 10 * time.Second, image: &container.HealthConfig{Interval: time.Second}, want: 10 * time.Second},
		{image: &container.HealthConfig{Interval: 7 * time.Second}, want: 7 * time.Second},
		{image: &container.HealthConfig{StartPeriod: time.Minute}, want: 5 * time.Second},
		{option: time.Hour, want: time.Minute},
	} {
		spec := &jobspec.Spec{HealthIntervals: map[string]time.Duration{"db": tt.option}}
		s := &attemptSetup{
			t:      Task{Work: link.Work{Spec: &pipeline.Job{Workflow: spec}}},
			images: map[string]imageInfo{"postgres": {checkInterval: intervalOf(tt.image)}},
		}
		if got := s.serviceSpec(checkedService).config.Healthcheck.Interval; got != tt.want {
			t.Errorf("option %s, image %+v: got %s, want %s", tt.option, tt.image, got, tt.want)
		}
	}
}

// TestHealthCheckStartInterval checks that StartInterval is set only for engines that support it. Newer engines
// otherwise wait 5 s before the first probe, and older ones reject the field.
func TestHealthCheckStartInterval(t *testing.T) {
	s := &attemptSetup{t: Task{Work: link.Work{Spec: new(pipeline.Job)}}}
	probe := s.serviceSpec(checkedService).config.Healthcheck
	for version, want := range map[string]time.Duration{"1.41": 0, "1.43": 0, "1.44": healthInterval, "1.51": healthInterval} {
		if got := (&Engine{API: version}).healthCheck(probe).StartInterval; got != want {
			t.Errorf("API %s: StartInterval = %s, want %s", version, got, want)
		}
	}
}

// TestOnlySupportedLimitsAreSet checks that hostConfig omits the limits that the engine does not support. Some
// engines reject a container that has such a limit.
func TestOnlySupportedLimitsAreSet(t *testing.T) {
	spec := &pipeline.Job{Resources: pipeline.Resources{CPU: 1000, Memory: 1 << 30, Disk: 5 << 30}}
	for supported, want := range map[bool]string{true: "5368709120", false: ""} {
		s := &attemptSetup{t: Task{Work: link.Work{Spec: spec}}, engine: Engine{CPU: 2000, CPULimit: supported, DiskLimit: supported}}
		host := new(Docker).hostConfig(s)
		if got := host.StorageOpt["size"]; got != want {
			t.Errorf("supported=%t: size = %q, want %q", supported, got, want)
		}
		if limited := host.NanoCPUs == 1e9; limited != supported {
			t.Errorf("supported=%t: NanoCPUs = %d", supported, host.NanoCPUs)
		}
	}
}

func TestInstalledBinaryKeepsItsSELinuxLabel(t *testing.T) {
	for binary, want := range map[string]bool{"/usr/local/bin/narwhal": false, "/home/ann/go/bin/narwhal": true} {
		if got := needsLabel(mount.Mount{Type: mount.TypeBind, Source: binary, Target: containerBinary}); got != want {
			t.Errorf("%s: relabelled %t, want %t", binary, got, want)
		}
	}
}

func TestHasQuota(t *testing.T) {
	mounts := "/dev/a / ext4 rw,relatime 0 0\n/dev/b /var/lib xfs rw,prjquota 0 0\n/dev/c /var/lib/docker2 xfs rw 0 0\n"
	for dir, want := range map[string]bool{"/var/lib/docker": true, "/var/lib": true, "/var/lib/docker2": false, "/data": false} {
		if got := hasQuota(mounts, dir); got != want {
			t.Errorf("%s: %t", dir, got)
		}
	}
}
