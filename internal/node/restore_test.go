package node_test

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/backup"
	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/internal/node"
	"github.com/codepr/narwhal/internal/node/autoscale"
	"github.com/codepr/narwhal/internal/testing/testnode"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/snapshot"
)

// TestRestoreAwaitsConfirmation restores a backup of an earlier release, with a machine and a backup that is due. Nodes
// join, and one of them becomes the leader.
func TestRestoreAwaitsConfirmation(t *testing.T) {
	t.Parallel()
	machine := filepath.Join(t.TempDir(), "machine")
	must(t, os.WriteFile(machine, nil, 0o600))
	pool := autoscale.Pool{
		PoolSpec: fsm.PoolSpec{
			Name: "mock", Trust: []fsm.TrustLevel{fsm.TrustFork}, Executor: "process", Max: 1,
			Size: pipeline.Resources{CPU: 1000, Memory: 1 << 30},
		},
		CommandTimeout: time.Minute, Parallel: 1, Create: "false", List: "true", Destroy: "rm " + machine,
	}
	dir := restoreState(t,
		fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: stateversion.Outcomes}},
		fsm.Command{SetPools: &fsm.SetPools{Pools: []fsm.PoolSpec{pool.PoolSpec}}},
		fsm.Command{ChangePool: &fsm.ChangePool{Pool: pool.Name, Add: "machine"}},
		// Without a passphrase, each attempt leaves an error in the status.
		fsm.Command{ChangeSettings: &fsm.ChangeSettings{Set: []fsm.SettingValue{{Name: "backup-every", Value: "1h"}}}},
	)

	c := testnode.Start(t, 3, func(cfg *node.Config) {
		cfg.Pools = []autoscale.Pool{pool}
		if cfg.Name == "n1" {
			cfg.DataDir = dir
		}
	})
	c.Nodes[0].Stop(t)
	leader := c.Leader(t)

	for _, path := range []string{"/api/v1/status", "/api/v1/pools", "/api/v1/doctor", "/nodes"} {
		if _, text := getText(t, leader, path); !strings.Contains(text, "narwhal snapshot confirm") {
			t.Errorf("%s does not ask for the confirmation: %.300s", path, text)
		}
	}
	status, err := c.Client(t).Status(testnode.Context(t))
	must(t, err)
	if _, err := os.Stat(machine); err != nil || status.Backup.Error != "" {
		t.Fatalf("before the confirmation: machine: %v; backup: %+v", err, status.Backup)
	}

	must(t, c.Client(t).ConfirmRestore(testnode.Context(t)))
	testnode.Await(t, "the pool and the backups to resume", func(ctx context.Context) (bool, error) {
		status, err := c.Client(t).Status(ctx)
		_, statErr := os.Stat(machine)
		return err == nil && status.Backup.Error != "" && errors.Is(statErr, fs.ErrNotExist), err
	})
	wantAudited(t, c, fsm.AuditRestoreConfirmed, "admin: ")
}

// restoreState restores the state that commands create, and returns the data directory.
func restoreState(t *testing.T, commands ...fsm.Command) string {
	t.Helper()
	state, results := fsm.Apply(fsm.New(), 1, 1, commands)
	for _, result := range results {
		must(t, result.Err)
	}

	var saved bytes.Buffer
	_, err := state.WriteTo(&saved)
	must(t, err)

	opts := backup.RestoreOptions{DataDir: filepath.Join(t.TempDir(), "restored"), Log: slog.New(slog.DiscardHandler)}
	_, _, err = backup.Restore(t.Context(), snapshot.Header{}, &saved, opts)
	must(t, err)
	return opts.DataDir
}
