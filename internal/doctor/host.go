package doctor

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/shirou/gopsutil/v4/disk"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/internal/lib/gitversion"
	"github.com/codepr/narwhal/runner"
)

// Host describes how a node runs, or would run, on this host.
type Host struct {
	DataDir    string           // need not exist yet
	DiskHigh   runner.Watermark // --disk-high
	Executor   string           // "docker" or "process"; empty for a witness, which needs neither git nor an engine
	DockerHost string           // empty for the default socket
	Binary     string           // path of the narwhal executable
}

// Check runs the checks that need no cluster.
func (h Host) Check(ctx context.Context) (findings []api.Finding) {
	dir := nearestExisting(h.DataDir)
	if h.Executor != "" {
		findings = append([]api.Finding{checkGit()}, h.checkEngine(ctx, dir)...)
	}
	return slices.Concat(findings, []api.Finding{h.checkDisk(ctx, dir)}, checkClockSync())
}

// nearestExisting returns dir, or the ancestor in which a node would create it.
func nearestExisting(dir string) string {
	for {
		if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) || dir == filepath.Dir(dir) {
			return dir
		}
		dir = filepath.Dir(dir)
	}
}

func checkGit() api.Finding {
	git, err := gitversion.Find()
	if err != nil {
		return failure("git", "install a current git, in the PATH of the node", "%v", err)
	}
	return ok("git", "git %d.%d at %s", git.Major, git.Minor, git.Path)
}

func (h Host) checkEngine(ctx context.Context, dir string) []api.Finding {
	if h.Executor == "process" {
		return []api.Finding{warning("engine", "use --executor docker, unless you trust everyone who can push",
			"steps run as processes on the host, without isolation")}
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	engine, err := executor.Detect(ctx, h.DockerHost)
	if err != nil {
		return []api.Finding{failure("engine",
			"start Docker and let the node's user access its socket, or name another socket with --docker-socket",
			"%v", err)}
	}
	warnings, err := executor.CheckEngine(ctx, h.DockerHost, h.Binary, dir)
	if err != nil {
		return []api.Finding{failure("engine",
			"use an engine on this host that can read the narwhal executable and --data-dir", "%v", err)}
	}
	findings := []api.Finding{ok("engine", "engine %s responds and can mount the data directory", engine.Version)}
	for _, text := range warnings.Texts() {
		message, fix, _ := strings.Cut(text, "; ")
		findings = append(findings, warning("engine", fix, "%s", message))
	}
	return findings
}

// DiskFull reports whether the data directory's file system is beyond DiskHigh.
func (h Host) DiskFull(ctx context.Context) bool {
	usage, err := disk.UsageWithContext(ctx, h.DataDir)
	return err == nil && h.beyondWatermark(usage)
}

func (h Host) beyondWatermark(usage *disk.UsageStat) bool {
	if h.DiskHigh.Percent > 0 {
		return usage.UsedPercent > float64(h.DiskHigh.Percent)
	}
	return float64(usage.Free) < float64(h.DiskHigh.Free)
}

func (h Host) checkDisk(ctx context.Context, dir string) api.Finding {
	usage, err := disk.UsageWithContext(ctx, dir)
	if err != nil {
		return failure("disk", "check --data-dir and its file system", "cannot measure %s: %v", dir, err)
	}
	free := float64(usage.Free) / (1 << 30)
	if h.beyondWatermark(usage) {
		return failure("disk", "free space on that file system, move --data-dir, or change --disk-high",
			"%s is %.0f%% full with %.1f GiB free, which is beyond --disk-high (%s)", dir, usage.UsedPercent, free, h.DiskHigh)
	}
	if err := tryWrite(dir); err != nil {
		return failure("disk", "run the node as a user who can write there, or choose another --data-dir",
			"cannot write to %s: %v", dir, err)
	}
	return ok("disk", "%s is writable and %.0f%% full, with %.1f GiB free", dir, usage.UsedPercent, free)
}

// tryWrite writes, syncs and deletes a temporary file.
func tryWrite(dir string) error {
	f, err := os.CreateTemp(dir, ".doctor-")
	if err != nil {
		return err
	}
	_, err = f.WriteString("narwhal doctor\n")
	return errors.Join(err, f.Sync(), f.Close(), os.Remove(f.Name()))
}
