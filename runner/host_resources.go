package runner

import (
	"fmt"
	"maps"
	"runtime"

	"github.com/shirou/gopsutil/v4/cpu"
	"github.com/shirou/gopsutil/v4/disk"
	"github.com/shirou/gopsutil/v4/mem"

	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// Some of the host's memory and disk space is reserved for narwhal and the operating system.
const (
	reserveMemory  = 256 << 20 // minimum, in bytes
	reserveDivisor = 10        // one tenth is reserved
)

// Detect returns the resources that this host can offer to jobs: its logical CPUs, its memory minus a reserve, and
// the free disk space of dataDir minus a reserve.
func Detect(dataDir string) (pipeline.Resources, error) {
	memory, err := mem.VirtualMemory()
	if err != nil {
		return pipeline.Resources{}, fmt.Errorf("measure memory: %w", err)
	}
	usage, err := disk.Usage(dataDir)
	if err != nil {
		return pipeline.Resources{}, fmt.Errorf("measure disk space of %s: %w", dataDir, err)
	}
	cpus, err := cpu.Counts(true)
	if err != nil || cpus == 0 {
		cpus = runtime.NumCPU()
	}
	return pipeline.Resources{
		CPU:    int64(cpus) * 1000,
		Memory: subtractReserve(memory.Total, reserveMemory),
		Disk:   subtractReserve(usage.Free, 0),
	}, nil
}

func subtractReserve(total uint64, minReserve int64) int64 {
	size := int64(total) // cannot overflow below 8 EiB
	return max(0, size-max(minReserve, size/reserveDivisor))
}

// Labels merges the operator's labels with the built-in labels. The built-in labels take precedence.
func Labels(name string, custom map[string]string) map[string]string {
	labels := maps.Clone(custom)
	if labels == nil {
		labels = map[string]string{}
	}
	labels["os"], labels["arch"], labels["node"] = runtime.GOOS, runtime.GOARCH, name
	return labels
}

// Sampler returns a function that measures the host's load since the previous call. The function is not safe for
// concurrent use.
func Sampler(dataDir string) func() link.Load {
	cpus := float64(runtime.NumCPU())
	return func() link.Load {
		var load link.Load
		if used, err := cpu.Percent(0, false); err == nil && len(used) == 1 {
			load.CPU = used[0] / 100 * cpus
		}
		if m, err := mem.VirtualMemory(); err == nil {
			load.Memory = int64(m.Used) // cannot overflow below 8 EiB
		}
		if d, err := disk.Usage(dataDir); err == nil {
			load.Disk = int64(d.Free) // cannot overflow below 8 EiB
		}
		return load
	}
}
