package node_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/bucket"
	"github.com/codepr/narwhal/internal/backup"
	"github.com/codepr/narwhal/internal/node"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/s3test"
	"github.com/codepr/narwhal/internal/testing/testnode"
	"github.com/codepr/narwhal/snapshot"
)

// TestDownloadsHaveTheHistory sends the requests of curl and of each release's CLI.
func TestDownloadsHaveTheHistory(t *testing.T) {
	t.Parallel()
	c := testnode.Start(t, 1, func(cfg *node.Config) { cfg.Cluster.HistoryWindow = 1 })
	ctx, nodes := testnode.Context(t), c.Client(t)
	_, err := nodes.Drain(ctx, "n1") // so that the build has no log: sealing one returns its build to the state
	must(t, err)
	b, err := nodes.CreateBuild(ctx, api.NewBuild{
		Repo: "acme/api", CloneURL: "file:///nonexistent/acme/api.git", SHA: strings.Repeat("2", 40),
	}, "first")
	must(t, err)
	_, err = nodes.CancelBuild(ctx, b.ID)
	must(t, err)
	archiveBuild(t, c, b.ID)
	for _, query := range []string{"", "consistent=true", "consistent=true&history=true&files=false", "files", "stale&history"} {
		status, text := getText(t, c.Nodes[0], "/api/v1/snapshot?"+query)
		report, err := backup.Verify(t.Context(), snapshot.Header{}, strings.NewReader(text), t.TempDir())
		if status != http.StatusOK || err != nil || report.Archived != 1 {
			t.Errorf("?%s: status %d, report %+v, error %v", query, status, report, err)
		}
	}
}

// TestScheduledBackupToTheBucket changes the leader, and then restores the cluster from its bucket alone.
func TestScheduledBackupToTheBucket(t *testing.T) {
	needs.Time(t)
	for _, v := range s3test.Environment() {
		name, value, _ := strings.Cut(v, "=")
		t.Setenv(name, value)
	}
	url := s3test.New(t, "ci").URL
	c := testnode.Start(t, 3, func(cfg *node.Config) { cfg.Cluster.HistoryWindow, cfg.Storage.Bucket.URL = 1, url })
	b := runBuild(t, c.Client(t), artifactPipeline)
	archiveBuild(t, c, b.ID)
	var last string
	saveWith := func(passphrase string) {
		must(t, c.Client(t).ChangeSettings(testnode.Context(t), "", api.SettingChanges{Set: map[string]string{
			"backup-passphrase": passphrase, "backup-every": "30000d", "backup-with-files": "true",
		}}))
		testnode.Await(t, "a new backup", func(ctx context.Context) (bool, error) {
			status, err := c.Client(t).Status(ctx)
			if err != nil || status.Backup == nil || status.Backup.Name == last {
				return false, fmt.Errorf("status %+v, error %w", status.Backup, err)
			}
			last = status.Backup.Name
			return true, nil
		})
	}
	saveWith("the first passphrase")
	c.Leader(t).Stop(t)
	c.Leader(t)
	saveWith("the second passphrase")
	c.Stop(t)

	store, err := bucket.OpenBackups(t.Context(), url)
	must(t, err)
	defer func() { must(t, store.Close()) }()
	if entries, err := backup.List(t.Context(), store); err != nil || len(entries) != 2 || entries[0].Name != last {
		t.Fatalf("the bucket has %+v, %v; want two backups", entries, err)
	}
	file, err := store.Get(t.Context(), last)
	must(t, err)
	defer func() { must(t, file.Close()) }()
	header, stream, err := snapshot.Open(file, "the second passphrase")
	must(t, err)
	defer func() { must(t, stream.Close()) }()
	dir := filepath.Join(t.TempDir(), "restored")
	_, _, err = backup.Restore(t.Context(), header, stream, backup.RestoreOptions{DataDir: dir, Log: slog.New(slog.DiscardHandler)})
	must(t, err)
	restored := testnode.Start(t, 1, func(cfg *node.Config) { cfg.DataDir = dir })
	if status, text := getText(t, restored.Nodes[0], "/api/v1/builds/1"); status != http.StatusOK || !strings.Contains(text, b.SHA) {
		t.Errorf("the archived build: status %d, %.300s", status, text)
	}
}
