package e2e

import (
	"context"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// TestSnapshotRestore loses all three nodes and their disks, and restores a snapshot file on a fourth. Earlier
// builds must remain, secrets must decrypt, and the join token must be unchanged.
func TestSnapshotRestore(t *testing.T) {
	t.Parallel()
	tc := cluster(t, testcluster.Options{Args: fastFlags})
	n, c := follower(t, tc), anyNode(t, tc)
	r := repository(t)
	file := smallJob + "secrets: [TOKEN]\nsteps: [{command: 'test \"$TOKEN\" = swordfish'}]\n"
	must(t, c.SetSecret(deadline(t, waitTimeout), "", "TOKEN", "swordfish"))
	sha := commit(t, r, file)
	before := awaitEnd(t, c, trigger(t, c, r, sha).ID)
	wantStatus(t, before, fsm.Passed)

	saved, passphraseFile := saveSnapshot(t, n)
	if info, err := os.Stat(saved); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("want the snapshot file to have mode 0600: %v, %v", info, err)
	}
	stdout, stderr, code := cli(t, nil, "snapshot", "inspect", saved, "--passphrase-file", passphraseFile, "--json")
	var inspected struct {
		Builds, Secrets, Nodes int
		ClusterID              string `json:"cluster_id"`
	}
	if code != 0 || json.Unmarshal([]byte(stdout), &inspected) != nil || inspected.Builds != 1 ||
		inspected.Secrets != 1 || inspected.Nodes != 3 {
		t.Errorf("inspect: exit status %d, %s%s", code, stdout, stderr)
	}

	token, err := os.ReadFile(n.JoinToken())
	must(t, err)
	for _, n := range tc.Nodes {
		must(t, n.Kill())
	}
	checkRejectedRestores(t, saved, passphraseFile)
	restored := tc.NewNode(fastFlags...)
	stdout, stderr, code = cli(t, nil, "snapshot", "restore", saved, "--passphrase-file", passphraseFile,
		"--data-dir", restored.Dir, "--yes")
	if code != 0 || !strings.Contains(stdout, inspected.ClusterID) {
		t.Fatalf("restore: exit status %d, %s%s", code, stdout, stderr)
	}
	must(t, restored.Start(deadline(t, waitTimeout)))
	c = nodeClient(t, restored)
	b, err := c.Build(deadline(t, waitTimeout), before.ID)
	must(t, err)
	wantStatus(t, b, fsm.Passed)
	wantStatus(t, awaitEnd(t, c, trigger(t, c, r, commit(t, r, file+"# again\n")).ID), fsm.Passed)
	auditLog, err := c.Audit(deadline(t, waitTimeout), 0, 200)
	must(t, err)
	if !slices.ContainsFunc(auditLog.Deeds, func(e fsm.AuditEvent) bool { return e.Did == fsm.AuditClusterRestored }) {
		t.Errorf("the audit log lacks the restore: %+v", auditLog.Deeds)
	}
	for i := range auditLog.Deeds[1:] { // newest first
		if newer, older := auditLog.Deeds[i], auditLog.Deeds[i+1]; newer.Term < older.Term || newer.Index <= older.Index {
			t.Errorf("the term or index decreased in the audit log: %+v after %+v", newer, older)
		}
	}
	if newToken, err := os.ReadFile(restored.JoinToken()); err != nil || string(newToken) != string(token) {
		t.Errorf("the join token has changed, %v", err)
	}
	old := tc.Nodes[0]
	old.Args = append(old.Args, "--join", restored.ClusterAddr())
	must(t, old.Launch())
	await(t, "a former voter to rejoin with its identity", func(ctx context.Context) (bool, error) {
		setAside, _ := filepath.Glob(filepath.Join(old.Dir, "raft.old-*"))
		nodes, err := nodeClient(t, old).Nodes(ctx)
		alive := 0
		for _, m := range nodes {
			if m.Alive && (m.ID == old.ID || m.ID == restored.ID && m.Leader) {
				alive++
			}
		}
		return len(setAside) == 1 && alive == 2, err
	})
	corruptRaftSnapshot(t, restored)
}

// TestSnapshotWithFiles restores a backup with files on a new node, after the loss of every disk. The logs and
// artifacts must be readable, and must be replicated to the next node that joins.
func TestSnapshotWithFiles(t *testing.T) {
	t.Parallel()
	tc := cluster(t, testcluster.Options{Args: append([]string{"--repair-after", "1s"}, fastFlags...)})
	c, r := anyNode(t, tc), repository(t)
	created := trigger(t, c, r, commit(t, r, smallJob+`
artifacts: {paths: [result]}
steps: [{command: "echo hello; echo done > result"}]
`))
	wantStatus(t, awaitEnd(t, c, created.ID), fsm.Passed)
	awaitTwoReplicas(t, tc)
	saved, passphraseFile := saveSnapshot(t, follower(t, tc), "--with-files")
	for _, n := range tc.Nodes {
		must(t, n.Kill())
		must(t, os.RemoveAll(n.Dir))
	}

	restored := tc.NewNode()
	stdout, stderr, code := cli(t, nil, "snapshot", "restore", saved, "--passphrase-file", passphraseFile,
		"--data-dir", restored.Dir, "--yes")
	if code != 0 {
		t.Fatalf("restore: exit status %d, %s%s", code, stdout, stderr)
	}
	must(t, restored.Start(deadline(t, waitTimeout)))
	second := tc.NewNode()
	second.Join = restored.Node
	must(t, second.Start(deadline(t, waitTimeout)))
	awaitTwoReplicas(t, tc) // before any read, which would also copy the files

	id := fsm.JobID{Build: created.ID, Seq: 1}
	if text := logText(t, nodeClient(t, second), id); !strings.Contains(text, "hello") {
		t.Errorf("the log lacks the step's output: %q", text)
	}
	file, err := nodeClient(t, second).Artifact(deadline(t, waitTimeout), id, 0, "result")
	must(t, err)
	defer func() { _ = file.Close() }()
	if data, err := io.ReadAll(file); err != nil || string(data) != "done\n" {
		t.Errorf("artifact = %q, %v; want done", data, err)
	}
}

// saveSnapshot saves a snapshot through a running node, and returns the paths of the snapshot and of its passphrase.
func saveSnapshot(t *testing.T, n *testcluster.Node, flags ...string) (file, passphraseFile string) {
	t.Helper()
	dir := t.TempDir()
	file, passphraseFile = filepath.Join(dir, "narwhal.snapshot"), filepath.Join(dir, "phrase")
	must(t, os.WriteFile(passphraseFile, []byte("correct horse battery\n"), 0o600))
	args := []string{"snapshot", "save", file, "--passphrase-file", passphraseFile, "--addr", n.API, "--data-dir", n.Dir}
	_, stderr, code := cli(t, nil, append(args, flags...)...)
	if code != 0 {
		t.Fatalf("save: exit status %d, %s", code, stderr)
	}
	return file, passphraseFile
}

// TestRestoreDiscardsOldLogs restores a snapshot into a node's existing data directory. A build from after the
// snapshot left a log there, and the next build reuses its number. The two logs must not be mixed.
func TestRestoreDiscardsOldLogs(t *testing.T) {
	t.Parallel()
	tc := cluster(t, testcluster.Options{Nodes: 1, Args: fastFlags})
	n, r := tc.Nodes[0], repository(t)
	saved, passphraseFile := saveSnapshot(t, n)
	discarded := trigger(t, nodeClient(t, n), r, commit(t, r, smallJob+"steps: [{command: sleep 60}]\n"))
	awaitRunning(t, nodeClient(t, n), discarded.ID, "build")
	must(t, n.Kill())
	if _, stderr, code := cli(t, nil, "snapshot", "restore", saved, "--passphrase-file", passphraseFile,
		"--data-dir", n.Dir, "--yes"); code != 0 {
		t.Fatalf("restore: exit status %d, %s", code, stderr)
	}
	must(t, n.Start(deadline(t, waitTimeout)))
	c := nodeClient(t, n)
	b := awaitEnd(t, c, trigger(t, c, r, commit(t, r, smallJob+"steps: [{command: echo two}]\n")).ID)
	wantStatus(t, b, fsm.Passed)
	id := b.Jobs[len(b.Jobs)-1].ID
	if text := logText(t, c, id); b.ID != discarded.ID || strings.Count(text, "checked out") != 1 || !strings.Contains(text, "two") {
		t.Errorf("build %d (the discarded build was %d) has the log:\n%s", b.ID, discarded.ID, text)
	}
}

// corruptRaftSnapshot corrupts the Raft snapshot from which a node's log starts. The node must refuse to start, and
// must not treat the snapshot as missing.
func corruptRaftSnapshot(t *testing.T, n *testcluster.Node) {
	must(t, n.Kill())
	for _, name := range []string{"state.bin", "meta.json"} {
		files, err := filepath.Glob(filepath.Join(n.Dir, "raft", "snapshots", "*", name))
		must(t, err)
		if len(files) != 1 {
			t.Fatalf("snapshot files = %q, want one", files)
		}
		original, err := os.ReadFile(files[0])
		must(t, err)
		broken := append([]byte{}, original...)
		broken[len(broken)/2] ^= 0xff
		must(t, os.WriteFile(files[0], broken, 0o600))
		must(t, n.Launch())
		wantExit(t, n, 78, "damaged")
		must(t, os.WriteFile(files[0], original, 0o600))
	}
	must(t, n.Start(deadline(t, waitTimeout)))
}

// checkRejectedRestores checks that each invalid restore explains the problem and writes nothing.
func checkRejectedRestores(t *testing.T, saved, passphraseFile string) {
	dir := t.TempDir()
	wrong := filepath.Join(t.TempDir(), "wrong")
	must(t, os.WriteFile(wrong, []byte("another passphrase\n"), 0o600))
	for name, c := range map[string]struct {
		args []string
		code int
		want string
	}{
		"without --yes":    {[]string{saved, "--passphrase-file", passphraseFile}, 2, "--yes"},
		"wrong passphrase": {[]string{saved, "--passphrase-file", wrong, "--yes"}, 1, "wrong passphrase"},
		"not a snapshot":   {[]string{passphraseFile, "--passphrase-file", passphraseFile, "--yes"}, 1, "not a narwhal snapshot"},
		"missing file":     {[]string{filepath.Join(dir, "none"), "--passphrase-file", passphraseFile, "--yes"}, 1, "no such file"},
	} {
		_, stderr, code := cli(t, nil, append([]string{"snapshot", "restore", "--data-dir", dir}, c.args...)...)
		if code != c.code || !strings.Contains(stderr, c.want) {
			t.Errorf("%s: exit status %d, %s", name, code, stderr)
		}
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) != 0 {
		t.Errorf("the rejected restores left %v, %v", left, err)
	}
}
