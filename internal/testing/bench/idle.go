package main

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
)

var runningJobs = client.Filter{Status: fsm.Running, Limit: 200}

// clockTicks is USER_HZ, the unit of the times in /proc. Linux fixes it at 100.
const clockTicks = 100

// idle measures the highest memory and CPU usage of any node in an idle cluster, over SECONDS.
//
// anon_mb is the part of the resident memory that belongs to the node alone. The rest is pages of files, mostly of the
// binary, which all narwhal processes on a host share and the kernel can evict.
//
// An idle leader sends about 40 small messages a second, mostly Raft heartbeats.
func idle(ctx context.Context, b *bench) error {
	seconds := envInt("SECONDS", 30)
	if !backoff.Sleep(ctx, 15*time.Second) { // let the voters settle and the caches fill
		return ctx.Err()
	}
	before, err := b.cpuSeconds()
	if err != nil {
		return err
	}
	start := time.Now()
	logf("watching an idle cluster for %d s", seconds)
	if !backoff.Sleep(ctx, time.Duration(seconds)*time.Second) {
		return ctx.Err()
	}
	after, err := b.cpuSeconds()
	if err != nil {
		return err
	}
	var maxRSS, maxAnon, maxCPU float64
	for i, n := range b.cluster.Nodes {
		rss, err := residentMB(n.PID())
		if err != nil {
			return err
		}
		anon, err := memoryMB(n.PID(), "RssAnon:")
		if err != nil {
			return err
		}
		cpu := 100 * (after[i].own - before[i].own) / time.Since(start).Seconds()
		logf("%s: %.1f MB, %.1f MB anonymous, %.2f %% of a core", n.Name, rss, anon, cpu)
		maxRSS, maxAnon, maxCPU = max(maxRSS, rss), max(maxAnon, anon), max(maxCPU, cpu)
	}
	printMetric("rss_mb", maxRSS)
	printMetric("anon_mb", maxAnon)
	printMetric("cpu_pct", maxCPU)
	return nil
}

// cpuTime is the CPU time, in seconds, of a process and of its children that have exited.
type cpuTime struct{ own, children float64 }

// cpuSeconds returns the CPU time that each node has used so far.
func (b *bench) cpuSeconds() ([]cpuTime, error) {
	var out []cpuTime
	for _, n := range b.cluster.Nodes {
		data, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", n.PID()))
		if err != nil {
			return nil, err
		}
		// The process name in parentheses may contain spaces. utime, stime, cutime and cstime are fields 14 to 17; see
		// proc(5).
		_, rest, _ := strings.Cut(string(data), ") ")
		var user, system, childUser, childSystem float64
		times := strings.Join(strings.Fields(rest)[11:], " ")
		if _, err := fmt.Sscan(times, &user, &system, &childUser, &childSystem); err != nil {
			return nil, fmt.Errorf("read /proc/%d/stat: %w", n.PID(), err)
		}
		out = append(out, cpuTime{own: (user + system) / clockTicks, children: (childUser + childSystem) / clockTicks})
	}
	return out, nil
}

func residentMB(pid int) (float64, error) { return memoryMB(pid, "VmRSS:") }

// memoryMB returns a field of /proc/PID/status.
func memoryMB(pid int, field string) (float64, error) {
	data, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0, err
	}
	for _, line := range strings.Split(string(data), "\n") {
		if rest, ok := strings.CutPrefix(line, field); ok {
			kb, err := strconv.ParseFloat(strings.Fields(rest)[0], 64)
			return kb / 1024, err
		}
	}
	return 0, fmt.Errorf("process %d has no %s", pid, field)
}
