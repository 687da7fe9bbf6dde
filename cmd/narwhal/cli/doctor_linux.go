package cli

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/internal/doctor"
	"github.com/codepr/narwhal/runner"
)

// hostChecker returns the checks that the host flags describe.
func (d *doctorRun) hostChecker() (hostChecker, error) {
	host, err := d.host()
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context, first ...api.Finding) api.HealthChecks {
		checks := api.NewHealthChecks(
			slices.Concat(first, host.Check(ctx), doctor.CheckFreePorts(ctx, d.listen, d.clusterListen)))
		checks.HostOnly = true
		return checks
	}, nil
}

// host validates the host flags.
func (d *doctorRun) host() (h doctor.Host, err error) {
	if h.Executor = d.executor; h.Executor != "docker" && h.Executor != "process" {
		return h, exit.Misuse("--executor %q: want docker or process", h.Executor)
	}
	if d.dockerSocket != "" {
		if !filepath.IsAbs(d.dockerSocket) {
			return h, exit.Misuse("--docker-socket %q: want an absolute path", d.dockerSocket)
		}
		h.DockerHost = "unix://" + d.dockerSocket
	}
	if h.DiskHigh, err = runner.ParseWatermark(d.diskHigh); err != nil {
		return h, exit.Misuse("--disk-high %q: %w", d.diskHigh, err)
	}
	if h.DataDir, err = filepath.Abs(d.dataDir); err != nil {
		return h, fmt.Errorf("--data-dir %s: %w", d.dataDir, err)
	}
	if h.Binary, err = os.Executable(); err != nil {
		return h, fmt.Errorf("find the narwhal executable: %w", err)
	}
	return h, nil
}
