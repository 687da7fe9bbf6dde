package storage

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/bucket"
	"github.com/codepr/narwhal/fsm"
)

// backupOf returns the files of a backup with one entry.
func backupOf(t *testing.T, name, content string) []byte {
	t.Helper()
	var buf bytes.Buffer
	archive := tar.NewWriter(&buf)
	err := writeEntry(archive, name, io.NewSectionReader(strings.NewReader(content), 0, int64(len(content))))
	if err = errors.Join(err, writeSummary(archive, BackupSummary{Files: 1})); err != nil {
		t.Fatal(err)
	}
	return buf.Bytes()
}

func TestRestoreBackup(t *testing.T) {
	digest := fmt.Sprintf("%x", sha256.Sum256([]byte("text")))
	intact, dir := backupOf(t, "log/"+digest, "text"), t.TempDir()
	summary, err := RestoreBackup(t.Context(), bytes.NewReader(intact), dir, slog.New(slog.DiscardHandler))
	if err != nil || summary == nil || summary.Files != 1 {
		t.Fatalf("summary = %+v, %v; want one file", summary, err)
	}
	if data, err := os.ReadFile(filepath.Join(dir, logDir, digest+logSuffix)); string(data) != "text" {
		t.Errorf("restored log = %q, %v", data, err)
	}
	if summary, err := VerifyBackup(strings.NewReader("")); summary != nil || err != nil {
		t.Errorf("without files: summary = %+v, %v; want neither", summary, err)
	}
	for name, data := range map[string][]byte{
		"changed content":    backupOf(t, "log/"+digest, "test"),
		"unknown kind":       backupOf(t, "../"+digest, "text"),
		"name without a sum": backupOf(t, "other", "text"),
		"no summary":         intact[:1024],
	} {
		if _, err := VerifyBackup(bytes.NewReader(data)); err == nil {
			t.Errorf("%s: the backup was accepted", name)
		}
	}
}

// A file that an offline node may have must not be reported as deleted.
func TestBackupOfMissingFile(t *testing.T) {
	files, err := blob.Open(blob.Config{Dir: t.TempDir()}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	buffer, err := os.Create(filepath.Join(t.TempDir(), "buffer"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = buffer.Close() }()
	store := Store{Store: files, self: "self", kind: fsm.BlobLog}
	for holder, want := range map[fsm.NodeID]error{"self": blob.ErrGone, "offline": blob.ErrUnreachable} {
		b := fsm.Blob{Digest: strings.Repeat("0", 64), Holders: []fsm.NodeID{holder}}
		if _, err := store.readVerified(t.Context(), b, nil, buffer); !errors.Is(err, want) {
			t.Errorf("held by %s: got %v, want %v", holder, err, want)
		}
	}
}

// The builds of a lost segment can return, so the bucket must keep every object that they might refer to.
func TestBucketKeepsObjectsWhileSegmentIsLost(t *testing.T) {
	data, err := os.ReadFile("../../fsm/testdata/v8.snapshot")
	if err != nil {
		t.Fatal(err)
	}
	withLostSegment, err := fsm.Restore(bytes.NewReader(data))
	if err != nil {
		t.Fatal(err)
	}
	for state, want := range map[*fsm.State]bool{fsm.New(): false, withLostSegment: true} {
		referenced, err := new(Storage).archivedReferences(t.Context(), state)
		if err != nil || referenced(bucket.ObjectOf(fsm.BlobLog, strings.Repeat("0", 64))) != want {
			t.Errorf("with %d lost builds: want referenced = %v; error: %v", state.Manifest().LostBuilds(), want, err)
		}
	}
}
