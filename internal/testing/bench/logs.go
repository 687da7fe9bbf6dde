package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
)

// errFound stops following a log or a build when the awaited event has arrived.
var errFound = errors.New("seen")

// waitLine waits until a job has printed the given line.
func (b *bench) waitLine(ctx context.Context, build fsm.BuildID, job fsm.JobID, line string) error {
	if err := b.waitRunning(ctx, build); err != nil {
		return err
	}
	err := b.client.FollowLog(ctx, job, 0, func(e client.LogEvent) error {
		if e.Line != nil && e.Line.Text == line {
			return errFound
		}
		return nil
	})
	if errors.Is(err, errFound) {
		return nil
	}
	if err == nil {
		err = fmt.Errorf("job %s ended without %q", job, line)
	}
	return err
}

// waitRunning waits until the build's first job is running.
func (b *bench) waitRunning(ctx context.Context, build fsm.BuildID) error {
	err := b.client.FollowBuild(ctx, build, func(current api.Build) error {
		for _, j := range current.Jobs {
			if j.Kind == fsm.KindRun && len(j.Attempts) > 0 && j.Status == fsm.Running {
				return errFound
			}
		}
		return nil
	})
	if errors.Is(err, errFound) {
		return nil
	}
	if err == nil {
		err = fmt.Errorf("build %d ended before it was seen running", build)
	}
	return err
}

// logs measures the latency of following a log from another node, the memory that 1 GB of output costs a node, and
// the time that 100 MB of output costs a job.
//
// The baseline copies the 100 MB to a file in the workspace, which is on the log's file system.
func logs(ctx context.Context, b *bench) error {
	if err := b.followLatency(ctx); err != nil {
		return err
	}
	if err := b.floodMemory(ctx); err != nil {
		return err
	}
	return b.outputRatio(ctx)
}

// followLatency runs a job that prints the time. It measures when each line reaches a client of a node that does not
// run the job. The shell's EPOCHREALTIME has microseconds, and reading it starts no process.
func (b *bench) followLatency(ctx context.Context) error {
	n := envInt("N", 200)
	logf("following %d lines from another node", n)
	yml := containerHeader + fmt.Sprintf("steps: [{command: 'echo ready; i=0; while [ $i -lt %d ]; do "+
		"echo $EPOCHREALTIME; sleep 0.05; i=$((i+1)); done'}]\n", n)
	sha, err := b.repo.Commit("follow", map[string]string{"narwhal.yml": yml})
	if err != nil {
		return err
	}
	build, err := b.trigger(ctx, sha, "follow")
	if err != nil {
		return err
	}
	if err := b.waitRunning(ctx, build.ID); err != nil {
		return err
	}
	job := fsm.JobID{Build: build.ID, Seq: 1}
	other, err := b.otherNodeClient(ctx, job)
	if err != nil {
		return err
	}
	var took []float64
	err = other.FollowLog(ctx, job, 0, func(e client.LogEvent) error {
		if e.Line == nil || e.Line.Step < 0 || e.Line.Text == "ready" {
			return nil
		}
		printed, err := strconv.ParseFloat(e.Line.Text, 64)
		took = append(took, milliseconds(time.Since(time.UnixMicro(int64(printed*1e6)))))
		return err
	})
	if err != nil {
		return err
	}
	if len(took) != n {
		return fmt.Errorf("received %d of %d lines", len(took), n)
	}
	printMetric("follow_p50_ms", percentile(took, 50))
	printMetric("follow_p99_ms", percentile(took, 99))
	return nil
}

// otherNodeClient returns a client for a node that does not run the job.
func (b *bench) otherNodeClient(ctx context.Context, job fsm.JobID) (*client.Client, error) {
	j, err := b.client.Job(ctx, job)
	if err != nil {
		return nil, err
	}
	for _, n := range b.cluster.Nodes {
		if n.ID != j.Node {
			return n.Client()
		}
	}
	return nil, fmt.Errorf("the cluster has no node other than %s", j.Node)
}

// outputRatio compares a step that prints 100 MB with a step that writes the same data to a file. The file is in the
// workspace, which is in the node's data directory like the log; the container's own file system can be much slower.
// Each of the two runs in its own job, so that neither waits for the other's data to reach the disk.
func (b *bench) outputRatio(ctx context.Context) error {
	logf("writing 100 MB to the log and to a file")
	var toFile, toLog []float64
	for i := range envInt("ROUNDS", 5) {
		file, err := b.timeOutput(ctx, fmt.Sprint("file-", i), "cat lines > copy")
		if err != nil {
			return err
		}
		log, err := b.timeOutput(ctx, fmt.Sprint("log-", i), "cat lines")
		if err != nil {
			return err
		}
		toFile, toLog = append(toFile, milliseconds(file)), append(toLog, milliseconds(log))
	}
	printMetric("output_file_ms", percentile(toFile, 50))
	printMetric("output_ms", percentile(toLog, 50))
	printMetric("output_ratio", percentile(toLog, 50)/percentile(toFile, 50))
	return nil
}

// timeOutput returns the duration of a step that can read 100 MB of compiler output from the file "lines".
func (b *bench) timeOutput(ctx context.Context, key, command string) (time.Duration, error) {
	const line = "main.c:42:17: warning: unused variable of this program, which is as long as lines are"
	generate := fmt.Sprintf("yes %q | head -c 100000000 > lines", line)
	done, err := b.build(ctx, containerHeader+fmt.Sprintf("steps: [{command: %q}, {command: %q}]\n", generate, command), key)
	if err != nil {
		return 0, err
	}
	_, a, err := lastAttempt(done)
	if err != nil {
		return 0, err
	}
	return a.Steps[1].EndedAt.Sub(a.Steps[1].StartedAt), nil
}

// floodMemory runs a job that prints 1 GB, and measures the growth of the nodes' memory.
func (b *bench) floodMemory(ctx context.Context) error {
	logf("printing 1 GB")
	before, err := b.memory("VmRSS")
	if err != nil {
		return err
	}
	yml := containerHeader + "steps: [{command: 'yes 0123456789abcdef0123456789abcdef0123456789abcdef | head -c 1000000000'}]\n"
	done, err := b.build(ctx, yml, "flood")
	if err != nil {
		return err
	}
	peaks, err := b.memory("VmHWM")
	if err != nil {
		return err
	}
	growth := 0
	for i := range peaks {
		growth = max(growth, peaks[i]-before[i])
	}
	job, _, err := lastAttempt(done)
	if err != nil {
		return err
	}
	var text strings.Builder
	if err := b.client.ReadLog(ctx, job, 0, &text); err != nil {
		return err
	}
	printMetric("flood_rss_mb", float64(growth)/1024)
	printMetric("flood_log_mb", float64(text.Len())/1e6)
	lines := strings.Split(strings.TrimSpace(text.String()), "\n")
	for _, line := range lines[max(0, len(lines)-3):] {
		logf("end of the log: %s", line)
	}
	return nil
}

// memory returns a field of /proc/PID/status for each node, in KiB. "VmRSS" is the current memory, and reading it
// resets the peak. "VmHWM" is the peak since the last reset.
func (b *bench) memory(field string) (all []int, err error) {
	for _, n := range b.cluster.Nodes {
		dir := filepath.Join("/proc", strconv.Itoa(n.PID()))
		data, err := os.ReadFile(filepath.Join(dir, "status"))
		if err != nil {
			return nil, err
		}
		_, text, _ := strings.Cut(string(data), field+":")
		kb, err := strconv.Atoi(strings.Fields(text + " ?")[0])
		if err != nil {
			return nil, fmt.Errorf("%s of node %s: %w", field, n.Name, err)
		}
		all = append(all, kb)
		if field == "VmRSS" { // reset the peak; see clear_refs in proc(5)
			if err := os.WriteFile(filepath.Join(dir, "clear_refs"), []byte("5"), 0); err != nil {
				return nil, err
			}
		}
	}
	return all, nil
}
