package node_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testnode"
	"github.com/codepr/narwhal/joblog"
)

// TestCorruptReplicaIsRepairedOnRead corrupts a node's replica of a log and of an archive. It reads each through that
// node, and through a node that must fetch it from there. Every read must return the original data, and the replica must
// be repaired. The scrub cannot do that, because its interval is a day.
func TestCorruptReplicaIsRepairedOnRead(t *testing.T) {
	t.Parallel()
	needs.Time(t)
	cluster := testnode.Start(t, 3, nil)
	b := runBuild(t, cluster.Client(t), artifactPipeline)
	wantStatus(t, b, fsm.Passed)
	job := findJob(t, b, "build")
	ranOn := nodeByID(cluster, job.Attempts[0].Node)
	for _, tt := range []struct {
		name string
		file string // relative to the data directory
		read func(*testing.T, *client.Client)
	}{
		{"log", waitSealedLog(t, ranOn, "hello"), func(t *testing.T, c *client.Client) {
			if !logHasLine(t, c, job.ID, "hello") {
				t.Error("the log lacks the step's output")
			}
		}},
		{"artifacts", onlyArchive(t, ranOn), func(t *testing.T, c *client.Client) {
			f, err := c.Artifact(testnode.Context(t), job.ID, 0, "result")
			must(t, err)
			data, err := io.ReadAll(f)
			must(t, errors.Join(err, f.Close()))
			if want := "an artifact\n"; string(data) != want {
				t.Errorf("the artifact is %q, want %q", data, want)
			}
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			holder, nonHolder := waitHolders(t, cluster, tt.file)
			path := filepath.Join(holder.Config.DataDir, tt.file)
			for _, via := range []*testnode.Node{nonHolder, holder} {
				original := corrupt(t, path)
				// One read may not be enough: just after a job has ended, its log is still read from the unsealed file.
				condition := "a read through " + via.Config.Name + " to repair the replica"
				testnode.Await(t, condition, func(ctx context.Context) (bool, error) {
					if via == nonHolder { // it caches what it has fetched, and would not contact the holder again
						err := os.Remove(filepath.Join(via.Config.DataDir, tt.file))
						if err != nil && !errors.Is(err, fs.ErrNotExist) {
							return false, err
						}
					}
					c := via.Client(t)
					_, err := c.BuildConsistent(ctx, b.ID) // makes this client's later reads see the leader's state
					must(t, err)
					tt.read(t, c)
					return hasContent(path, original)
				})
			}
		})
	}
}

func nodeByID(c *testnode.Cluster, id fsm.NodeID) *testnode.Node {
	return c.Nodes[slices.IndexFunc(c.Nodes, func(n *testnode.Node) bool { return n.ID == id })]
}

// waitHolders waits until the state lists two holders of a blob. It returns the holder that other nodes try first, and the
// node that is not a holder.
func waitHolders(t *testing.T, c *testnode.Cluster, file string) (first, nonHolder *testnode.Node) {
	t.Helper()
	digest, _, _ := strings.Cut(filepath.Base(file), ".")
	api := c.Client(t)
	testnode.Await(t, "two holders of "+file, func(ctx context.Context) (bool, error) {
		_, snapshot, err := api.Snapshot(ctx)
		if err != nil {
			return false, err
		}
		defer snapshot.Close()
		state, err := fsm.Restore(snapshot)
		if err != nil {
			return false, err
		}
		for _, b := range state.Blobs() {
			if b.Digest == digest && len(b.Holders) == 2 {
				i := slices.IndexFunc(c.Nodes, func(n *testnode.Node) bool { return !slices.Contains(b.Holders, n.ID) })
				first, nonHolder = nodeByID(c, b.Holders[0]), c.Nodes[i]
				return true, nil
			}
		}
		return false, nil
	})
	return first, nonHolder
}

// waitSealedLog waits until a node has a sealed log in which a step printed text. It returns the path relative to the data
// directory.
func waitSealedLog(t *testing.T, n *testnode.Node, text string) (file string) {
	t.Helper()
	testnode.Await(t, "the log to be sealed", func(context.Context) (bool, error) {
		paths := sealedLogs(t, n)
		for _, path := range paths {
			r, err := joblog.OpenSealed(path, 0)
			must(t, err)
			for err == nil && file == "" {
				var line joblog.Line
				if line, err = r.Next(); line.Step >= 0 && strings.Contains(line.Text, text) {
					file = filepath.Join("logs", filepath.Base(path))
				}
			}
			must(t, r.Close())
		}
		return file != "", fmt.Errorf("sealed logs: %v", paths)
	})
	return file
}

// onlyArchive returns the path of a node's only archive, relative to the data directory.
func onlyArchive(t *testing.T, n *testnode.Node) string {
	t.Helper()
	paths := archives(t, n)
	if len(paths) != 1 {
		t.Fatalf("%s has the archives %v, want exactly one", n.Config.Name, paths)
	}
	return filepath.Join("blobs", filepath.Base(paths[0]))
}

// corrupt inverts one byte in the middle of a file, in place. It returns the original content.
func corrupt(t *testing.T, path string) []byte {
	t.Helper()
	original, err := os.ReadFile(path)
	must(t, err)
	must(t, os.Chmod(path, 0o600))
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	must(t, err)
	middle := len(original) / 2
	_, err = f.WriteAt([]byte{original[middle] ^ 0xff}, int64(middle))
	must(t, errors.Join(err, f.Close()))
	return original
}

// hasContent is a condition for testnode.Await.
func hasContent(path string, want []byte) (bool, error) {
	got, err := os.ReadFile(path)
	return bytes.Equal(got, want), errors.Join(fmt.Errorf("%s differs from the original", path), err)
}
