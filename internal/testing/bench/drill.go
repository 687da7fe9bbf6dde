package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"strconv"

	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// drill runs `narwhal drill` on five nodes. It kills the leader N times and another node RUNNERS times. The nodes
// use the process executor; see rerun for container jobs.
func drill(ctx context.Context, b *bench) error {
	logf("building narwhal")
	if err := testcluster.Build(ctx, ".", b.binary()); err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, b.binary(), "drill", "--local", "5", "--json",
		"--kills", strconv.Itoa(envInt("N", 50)), "--runner-kills", strconv.Itoa(envInt("RUNNERS", 10)))
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) } // let it stop its nodes
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, os.Stderr
	if err := cmd.Run(); err != nil && out.Len() == 0 {
		return fmt.Errorf("narwhal drill: %w", err)
	}
	type percentiles struct {
		P50 float64 `json:"p50_s"`
		P95 float64 `json:"p95_s"`
		Max float64 `json:"max_s"`
	}
	var report struct {
		Leader struct{ Detected, Dispatch percentiles }
		Runner struct{ Detected, Rerun percentiles }

		Lost, Doubled, Disturbed, Diverged float64
	}
	if err := json.Unmarshal(out.Bytes(), &report); err != nil {
		return fmt.Errorf("narwhal drill: %w", err)
	}
	printMetric("elected_p50_s", report.Leader.Detected.P50)
	printMetric("dispatch_p50_s", report.Leader.Dispatch.P50)
	printMetric("dispatch_p95_s", report.Leader.Dispatch.P95)
	printMetric("dispatch_max_s", report.Leader.Dispatch.Max)
	printMetric("node_lost_p95_s", report.Runner.Detected.P95)
	printMetric("rerun_p50_s", report.Runner.Rerun.P50)
	printMetric("rerun_p95_s", report.Runner.Rerun.P95)
	printMetric("lost", report.Lost)
	printMetric("doubled", report.Doubled)
	printMetric("disturbed", report.Disturbed)
	printMetric("diverged", report.Diverged)
	return nil
}
