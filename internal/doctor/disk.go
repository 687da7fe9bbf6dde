package doctor

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/internal/lib/diskusage"
	"github.com/codepr/narwhal/internal/lib/display"
)

// DiskFull reports whether the data directory's file system is beyond DiskHigh, or has too few free inodes.
func (h Host) DiskFull(context.Context) bool {
	usage, err := diskusage.Measure(h.DataDir)
	return err == nil && (h.beyondWatermark(usage) || usage.InodesAbove(diskusage.InodesHigh))
}

func (h Host) beyondWatermark(usage diskusage.Usage) bool {
	if h.DiskHigh.Percent > 0 {
		return usedPercent(usage) > float64(h.DiskHigh.Percent)
	}
	return usage.Size-usage.Used < h.DiskHigh.Free
}

func usedPercent(usage diskusage.Usage) float64 {
	return 100 * float64(usage.Used) / float64(max(1, usage.Size))
}

// checkSpace checks the file system of dir. remedy says how to free space or inodes there.
func (h Host) checkSpace(check, dir, remedy string) api.Finding {
	usage, err := diskusage.Measure(dir)
	if err != nil {
		return failure(check, "check that directory and its file system", "cannot measure %s: %v", dir, err)
	}
	state := fmt.Sprintf("%s is %.0f%% full with %s free", dir, usedPercent(usage), display.Bytes(usage.Size-usage.Used))
	switch {
	case h.beyondWatermark(usage):
		return failure(check, remedy+", or change --disk-high", "%s, which is beyond --disk-high (%s)", state, h.DiskHigh)
	case usage.InodesAbove(diskusage.InodesHigh):
		return failure(check, remedy+"; `du --inodes -x` finds the directories with many files",
			"%s has only %d of %d inodes free, and each new file needs one", dir, usage.Inodes-usage.InodesUsed, usage.Inodes)
	}
	return ok(check, "%s", state)
}

func (h Host) checkDisk(dir string) api.Finding {
	finding := h.checkSpace("disk", dir, "delete files on that file system or move --data-dir")
	if finding.Result != api.CheckOK {
		return finding
	}
	if err := tryWrite(dir); err != nil {
		return failure("disk", "run the node as a user who can write there, or choose another --data-dir",
			"cannot write to %s: %v", dir, err)
	}
	finding.Message += ", and is writable"
	return finding
}

// checkEngineDisks checks the file systems of the engine's directories, except that of dataDir.
func (h Host) checkEngineDisks(engineDirs []string, dataDir string) (findings []api.Finding) {
	checked := []string{dataDir}
	for _, dir := range engineDirs {
		if !slices.ContainsFunc(checked, func(other string) bool { return diskusage.SameDisk(dir, other) }) {
			checked = append(checked, dir)
			findings = append(findings, h.checkSpace("images", dir,
				"remove the unused images and volumes that `docker system df -v` lists, or enlarge that file system"))
		}
	}
	return findings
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
