// Package diskusage measures file systems and directories, for the disk monitor, the health checks and the limits of jobs.
//
// Invariant: space that is reserved for root counts as neither used nor free.
//
// Start reading at Measure.
package diskusage

import (
	"fmt"
	"os"
	"syscall"
	"time"

	"github.com/shirou/gopsutil/v4/disk"
)

// The watermarks for inodes, in percent in use. No flag sets them.
const (
	InodesHigh = 95
	InodesLow  = 90
)

// EvictLast returns the time of last use that the disk monitor gets for data that cannot be fetched or built again. Such
// data keeps its order, and follows all other data.
func EvictLast(used time.Time) time.Time { return used.AddDate(100, 0, 0) }

// Usage describes a file system.
type Usage struct {
	Size, Used int64 // bytes
	// Inodes is 0 if the file system has no fixed number, as with Btrfs.
	Inodes, InodesUsed int64
}

// Measure returns the usage of the file system that holds path.
func Measure(path string) (Usage, error) {
	u, err := disk.Usage(path)
	if err != nil {
		return Usage{}, fmt.Errorf("measure disk: %w", err)
	}
	return Usage{ // cannot overflow below 8 EiB
		Size: int64(u.Used + u.Free), Used: int64(u.Used), Inodes: int64(u.InodesTotal), InodesUsed: int64(u.InodesUsed),
	}, nil
}

// InodeMark returns a percentage of the number of inodes.
func (u Usage) InodeMark(percent int) int64 { return int64(float64(u.Inodes) * float64(percent) / 100) }

// InodesAbove reports whether more than a percentage of the inodes is in use.
func (u Usage) InodesAbove(percent int) bool {
	return u.Inodes > 0 && u.InodesUsed > u.InodeMark(percent)
}

// SameDisk reports whether two directories are on the same file system.
func SameDisk(a, b string) bool {
	device := func(path string) (uint64, bool) {
		info, err := os.Stat(path)
		if err != nil {
			return 0, false
		}
		s, ok := info.Sys().(*syscall.Stat_t)
		if !ok {
			return 0, false
		}
		return uint64(s.Dev), true //nolint:unconvert // the type of Dev differs between platforms
	}
	x, known := device(a)
	y, ok := device(b)
	return known && ok && x == y
}
