package executor_test

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/joblog"
	"github.com/codepr/narwhal/supervise"
)

// measureMedian benchmarks op and also reports the median, because the engine's latency has outliers.
func measureMedian(b *testing.B, op func() error) {
	var durations []time.Duration
	for b.Loop() {
		startTime := time.Now()
		if err := op(); err != nil {
			b.Fatal(err)
		}
		durations = append(durations, time.Since(startTime))
	}
	slices.Sort(durations)
	b.ReportMetric(float64(durations[len(durations)/2].Microseconds())/1e3, "p50-ms")
}

func runOnce(b *testing.B, h *harness, t *testing.T) error {
	task := h.task(t, "true")
	run, err := h.ex.Start(b.Context(), task)
	if err != nil {
		return err
	}
	o, err := run.Wait(b.Context())
	if err == nil && o.Status != fsm.Passed {
		b.Fatalf("%+v", o)
	}
	return err
}

// BenchmarkProcess measures a one-step job on the process executor, including the creation of its directories.
func BenchmarkProcess(b *testing.B) {
	h := &harness{node: newNode(), attempts: b.TempDir()}
	p := executor.NewProcess(executor.ProcessConfig{Node: h.node}, slog.New(slog.DiscardHandler))
	defer func() { _ = p.Close() }()
	h.ex = p
	measureMedian(b, func() error { return runOnce(b, h, new(testing.T)) })
}

// BenchmarkDocker compares a one-step job with a plain container that runs the same command.
func BenchmarkDocker(b *testing.B) {
	needs.Docker(b)
	b.Run("bare", func(b *testing.B) {
		c, err := client.New()
		if err != nil {
			b.Fatal(err)
		}
		defer func() { _ = c.Close() }()
		measureMedian(b, func() error { return runBareContainer(b.Context(), c) })
	})
	b.Run("job", func(b *testing.B) {
		h := &harness{node: newNode(), attempts: b.TempDir()}
		cfg := executor.DockerConfig{Binary: supervisor, Cluster: cluster, Node: h.node}
		d, err := executor.NewDocker(cfg, slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn})))
		if err != nil {
			b.Fatal(err)
		}
		h.ex = d
		measureMedian(b, func() error { return runOnce(b, h, new(testing.T)) })
		if err := d.RemoveNetwork(context.Background()); err != nil {
			b.Error(err)
		}
		if err := d.Close(); err != nil {
			b.Error(err)
		}
	})
}

// runBareContainer runs a container on the engine's default bridge, with none of narwhal's settings.
func runBareContainer(ctx context.Context, c *client.Client) error {
	created, err := c.ContainerCreate(ctx, client.ContainerCreateOptions{
		Config: &container.Config{Image: busybox, Cmd: []string{"sh", "-c", "true"}},
	})
	if err != nil {
		return err
	}
	if _, err := c.ContainerStart(ctx, created.ID, client.ContainerStartOptions{}); err != nil {
		return err
	}
	wait := c.ContainerWait(ctx, created.ID, client.ContainerWaitOptions{Condition: container.WaitConditionNotRunning})
	select {
	case <-wait.Result:
	case err := <-wait.Error:
		return err
	}
	_, err = c.ContainerRemove(ctx, created.ID, client.ContainerRemoveOptions{})
	return err
}

// BenchmarkDockerStart alternates between warm and cold containers. It measures the time from Start to the first
// step's first output, and to the end of the job including the container's removal.
func BenchmarkDockerStart(b *testing.B) {
	dir, t := b.TempDir(), new(testing.T)
	h := &harness{node: newNode(), attempts: filepath.Join(dir, "attempts")}
	d, err := executor.NewDocker(executor.DockerConfig{Binary: supervisor, Cluster: cluster, Node: h.node, Warm: 1,
		WarmDir: filepath.Join(dir, "warm")}, slog.New(slog.DiscardHandler))
	if err != nil {
		b.Fatal(err)
	}
	h.ex = d
	defer func() {
		if err := errors.Join(d.RemoveNetwork(context.Background()), d.Close()); err != nil {
			b.Error(err)
		}
	}()
	if err := runOnce(b, h, t); err != nil {
		b.Fatal(err)
	}
	starts, totals := make(map[bool][]time.Duration), make(map[bool][]time.Duration)
	for b.Loop() {
		for _, h.warm = range []bool{true, false} {
			task := h.task(t, "echo up")
			if !h.warm { // claim the warm container, so the pool is idle in both cases
				other := h.task(t, "true")
				_ = os.RemoveAll(other.Dir)
				release := h.prepare(t, other)
				start, total := startOnce(b, h, task)
				starts[false], totals[false] = append(starts[false], start), append(totals[false], total)
				release()
				continue
			}
			start, total := startOnce(b, h, task)
			starts[true], totals[true] = append(starts[true], start), append(totals[true], total)
		}
	}
	for warm, label := range map[bool]string{true: "warm", false: "cold"} {
		b.ReportMetric(median(starts[warm]), label+"-start-p50-ms")
		b.ReportMetric(median(totals[warm]), label+"-job-p50-ms")
	}
}

func startOnce(b *testing.B, h *harness, task executor.Task) (start, total time.Duration) {
	startTime := time.Now()
	run, err := h.ex.Start(b.Context(), task)
	if err != nil {
		b.Fatal(err)
	}
	for line, err := range joblog.Follow(b.Context(), filepath.Join(task.Dir, supervise.LogFile), 0, nil) {
		if err != nil {
			b.Fatal(err)
		}
		if line.Step >= 0 && line.Text == "up" {
			break
		}
	}
	start = time.Since(startTime)
	o, err := run.Wait(b.Context())
	if err != nil || o.Status != fsm.Passed {
		b.Fatalf("%+v, %v", o, err)
	}
	return start, time.Since(startTime)
}

func median(durations []time.Duration) float64 {
	slices.Sort(durations)
	return float64(durations[len(durations)/2].Microseconds()) / 1e3
}
