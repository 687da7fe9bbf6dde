package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/internal/lib/backoff"
)

// downUntilFile, in the data directory, holds the time until which a drill keeps the node down.
const downUntilFile = "drill-down-until"

// crash kills the process for a drill, without notifying other nodes. It returns only if that fails.
func (n *node) crash(downtime time.Duration) error {
	if downtime > 0 {
		until := time.Now().Add(downtime).Format(time.RFC3339Nano)
		if err := os.WriteFile(filepath.Join(n.cfg.DataDir, downUntilFile), []byte(until+"\n"), 0o600); err != nil {
			return fmt.Errorf("crash for a drill: %w", err)
		}
	}
	return fmt.Errorf("crash for a drill: %w", n.process.Kill())
}

// waitForDrill delays the start until the downtime of a drill is over, because the service manager restarts a crashed
// node immediately. It ignores a time that is malformed or further away than any drill may request.
func waitForDrill(ctx context.Context, cfg Config, log *slog.Logger) error {
	path := filepath.Join(cfg.DataDir, downUntilFile)
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("check for a running drill: %w", err)
	}
	until, err := time.Parse(time.RFC3339Nano, strings.TrimSpace(string(text)))
	if err == nil && time.Until(until) <= api.MaxCrashDowntime {
		log.Warn("a drill crashed this node; delaying the start", "until", until)
		if !simulateDeadHost(ctx, cfg.Cluster.Listen, until) {
			return nil // keep the file, because the drill may still be running at the next start
		}
	}
	if err := os.Remove(path); err != nil {
		return fmt.Errorf("end the drill: %w", err)
	}
	return nil
}

// refusePeriod is how long the cluster port stays closed, so that other nodes notice that the process has died.
const refusePeriod = 2 * time.Second

// simulateDeadHost waits until the given time, and returns false if ctx is canceled first.
//
// After refusePeriod it listens on the cluster port without responding, because a dead host does not refuse connections.
// If the port kept refusing them, the leader would expect narwhal to restart soon and would not reschedule its jobs.
func simulateDeadHost(ctx context.Context, clusterAddr string, until time.Time) bool {
	ctx, cancel := context.WithDeadline(ctx, until)
	defer cancel()
	if backoff.Sleep(ctx, refusePeriod) {
		if ln, err := new(net.ListenConfig).Listen(ctx, "tcp", clusterAddr); err == nil {
			defer func() { _ = ln.Close() }()
		}
		<-ctx.Done()
	}
	return errors.Is(ctx.Err(), context.DeadlineExceeded)
}
