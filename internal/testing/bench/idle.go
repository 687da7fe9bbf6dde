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
// An idle leader sends about 40 small messages a second, mostly Raft heartbeats. --heartbeat 1s halves its CPU use,
// and doubles the time to replace a leader that hangs.
func idle(ctx context.Context, b *bench) error {
	const settle = 15 * time.Second // let the voters settle and the caches fill
	usage, err := b.idleUsage(ctx, settle, time.Duration(envInt("SECONDS", 30))*time.Second)
	if err != nil {
		return err
	}
	var maxRSS, maxAnon, maxCPU float64
	for i, u := range usage {
		logf("%s: %.1f MB, %.1f MB anonymous, %.2f %% of a core", b.cluster.Nodes[i].Name, u.rssMB, u.anonMB, u.cpuPercent)
		maxRSS, maxAnon, maxCPU = max(maxRSS, u.rssMB), max(maxAnon, u.anonMB), max(maxCPU, u.cpuPercent)
	}
	printMetric("rss_mb", maxRSS)
	printMetric("anon_mb", maxAnon)
	printMetric("cpu_pct", maxCPU)
	return nil
}

// nodeUsage is a node's share of a core during a period, and its memory at the end.
type nodeUsage struct{ cpuPercent, rssMB, anonMB float64 }

// idleUsage waits for settle, and then measures each node for period.
func (b *bench) idleUsage(ctx context.Context, settle, period time.Duration) ([]nodeUsage, error) {
	if !backoff.Sleep(ctx, settle) {
		return nil, ctx.Err()
	}
	before, err := b.cpuSeconds()
	if err != nil {
		return nil, err
	}
	start := time.Now()
	logf("watching an idle cluster for %.0f s", period.Seconds())
	if !backoff.Sleep(ctx, period) {
		return nil, ctx.Err()
	}
	after, err := b.cpuSeconds()
	if err != nil {
		return nil, err
	}
	elapsed := time.Since(start).Seconds()
	usage := make([]nodeUsage, len(b.cluster.Nodes))
	for i, n := range b.cluster.Nodes {
		usage[i].cpuPercent = 100 * (after[i].own - before[i].own) / elapsed
		if usage[i].rssMB, err = residentMB(n.PID()); err != nil {
			return nil, err
		}
		if usage[i].anonMB, err = memoryMB(n.PID(), "RssAnon:"); err != nil {
			return nil, err
		}
	}
	return usage, nil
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
	for line := range strings.SplitSeq(string(data), "\n") {
		if rest, ok := strings.CutPrefix(line, field); ok {
			kb, err := strconv.ParseFloat(strings.Fields(rest)[0], 64)
			return kb / 1024, err
		}
	}
	return 0, fmt.Errorf("process %d has no %s", pid, field)
}
