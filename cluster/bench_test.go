package cluster

import (
	"bytes"
	"context"
	"runtime"
	"syscall"
	"testing"
	"time"
)

// BenchmarkApply applies 256-byte entries from 128 proposers to three voters on loopback, with TLS and fsync.
func BenchmarkApply(b *testing.B) {
	leader := waitForLeader(b, waitTimeout, benchNodes(b)...)
	entry := bytes.Repeat([]byte("x"), 256)
	b.SetParallelism(64)
	b.ResetTimer() // cluster formation takes seconds
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			if _, _, err := leader.Apply(context.Background(), entry); err != nil {
				b.Error(err)
				return
			}
		}
	})
}

// BenchmarkApplyOne is like BenchmarkApply with a single proposer.
func BenchmarkApplyOne(b *testing.B) {
	leader := waitForLeader(b, waitTimeout, benchNodes(b)...)
	entry := bytes.Repeat([]byte("x"), 256)
	for b.Loop() {
		if _, _, err := leader.Apply(context.Background(), entry); err != nil {
			b.Fatal(err)
		}
	}
}

// BenchmarkIdle measures an idle three-node cluster with default timeouts. It reports CPU milliseconds per second
// and heap bytes, both per node.
func BenchmarkIdle(b *testing.B) {
	benchNodes(b)
	cpuTime := func() time.Duration {
		var u syscall.Rusage
		if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
			b.Fatal(err)
		}
		return time.Duration(u.Utime.Nano() + u.Stime.Nano())
	}
	before, startTime := cpuTime(), time.Now()
	for b.Loop() {
		time.Sleep(time.Second)
	}
	b.ReportMetric(float64((cpuTime()-before).Milliseconds())/time.Since(startTime).Seconds()/3, "cpu-ms/s")
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	b.ReportMetric(float64(m.HeapInuse)/3, "heap-B")
}

func benchNodes(b *testing.B) []*node {
	cfg := func(name string, join ...*node) Config {
		c := loopbackConfig(b, name, join...)
		c.HeartbeatTimeout, c.ProbeInterval, c.ProbeTimeout, c.Reconcile = 0, 0, 0, 0
		return c
	}
	a := start(b, cfg("a"))
	nodes := []*node{a, start(b, cfg("b", a)), start(b, cfg("c", a))}
	a.waitForVoters(3, waitTimeout)
	return nodes
}
