package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
	"github.com/codepr/narwhal/joblog"
)

// TestRottenCopyIsFoundOnRead turns bytes in a node's copies of a log and of artifacts, and
// reads them through that node, and through one that has to ask it: both show what the job
// left, and the copy is made good. Nothing else looks at it: the next scrub is a day off.
func TestRottenCopyIsFoundOnRead(t *testing.T) {
	t.Parallel()
	l := cluster(t, testcluster.Options{Args: fastFlags})
	c, r := anyNode(t, l), repository(t)
	created := awaitEnd(t, c, trigger(t, c, r, commit(t, r, smallJob+`
artifacts: {paths: [left]}
steps: [{command: "echo spoken; echo left behind > left"}]
`)).ID)
	wantStatus(t, created, fsm.Passed)
	j := job(t, created, "build")
	at := slices.IndexFunc(l.Nodes, func(n *testcluster.Node) bool { return n.ID == j.Attempts[0].Node })
	for _, tt := range []struct {
		name, file string // below the node's folder
		read       func(*testing.T, *client.Client)
	}{
		{"log", sealedLog(t, l.Nodes[at], "spoken"), func(t *testing.T, c *client.Client) {
			if text := logText(t, c, j.ID); !strings.Contains(text, "spoken") {
				t.Errorf("the log is %q", text)
			}
		}},
		{"artifacts", archiveOf(t, l.Nodes[at]), func(t *testing.T, c *client.Client) {
			f, err := c.Artifact(deadline(t, waitTimeout), j.ID, 0, "left")
			must(t, err)
			data, err := io.ReadAll(f)
			must(t, errors.Join(err, f.Close()))
			if string(data) != "left behind\n" {
				t.Errorf("the artifact is %q", data)
			}
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			asked, other := holderAndOther(t, l, tt.file)
			for _, reader := range []*testcluster.Node{other, asked} {
				path := filepath.Join(asked.Dir, tt.file)
				whole := rot(t, path)
				await(t, "the copy that is read through "+reader.Name+" to be made good", func(context.Context) (bool, error) {
					if reader == other { // it keeps what it has read, and would not ask again
						if err := os.Remove(filepath.Join(other.Dir, tt.file)); err != nil && !errors.Is(err, os.ErrNotExist) {
							return false, err
						}
					}
					tt.read(t, caughtUpClient(t, reader, created.ID)) // more than once: a log that has just ended is read from where it was written
					now, err := os.ReadFile(path)
					return string(now) == whole, fmt.Errorf("%s has %d bytes: %w", path, len(now), err)
				})
			}
		})
	}
}

// holderAndOther waits until two nodes have a blob, and gives the one that others ask first,
// and the node that has none.
func holderAndOther(t *testing.T, l *testcluster.Lab, file string) (holder, other *testcluster.Node) {
	t.Helper()
	digest, _, _ := strings.Cut(filepath.Base(file), ".")
	await(t, "two nodes to have "+file, func(ctx context.Context) (bool, error) {
		_, data, err := stateOf(ctx, l.Nodes[0])
		if err != nil {
			return false, err
		}
		s, err := fsm.Restore(bytes.NewReader(data))
		if err != nil {
			return false, err
		}
		for _, b := range s.Blobs() {
			if b.Digest != digest || len(b.Holders) != 2 {
				continue
			}
			holder = nodeByID(t, l, b.Holders[0])
			at := slices.IndexFunc(l.Nodes, func(n *testcluster.Node) bool { return !slices.Contains(b.Holders, n.ID) })
			other = l.Nodes[at]
			return true, nil
		}
		return false, nil
	})
	return holder, other
}

// sealedLog waits until a node has a sealed log with that word in it.
func sealedLog(t *testing.T, n *testcluster.Node, word string) (file string) {
	t.Helper()
	await(t, "the log to be sealed", func(context.Context) (bool, error) {
		logs, err := filepath.Glob(filepath.Join(n.Dir, "logs", "*.log.zst"))
		for _, path := range logs {
			r, err := joblog.OpenSealed(path, 0)
			must(t, err)
			for err == nil && file == "" {
				var line joblog.Line
				if line, err = r.Next(); line.Step >= 0 && strings.Contains(line.Text, word) {
					file = filepath.Join("logs", filepath.Base(path))
				}
			}
			must(t, r.Close())
		}
		return file != "", fmt.Errorf("it has the logs %v, %w", logs, err)
	})
	return file
}

// archiveOf is the only archive that a node has.
func archiveOf(t *testing.T, n *testcluster.Node) string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(n.Dir, "blobs", strings.Repeat("[0-9a-f]", 64)))
	must(t, err)
	if len(files) != 1 {
		t.Fatalf("%s has the archives %v", n.Name, files)
	}
	return filepath.Join("blobs", filepath.Base(files[0]))
}

// rot turns the bits of a byte in the middle of a file, as a disk does, and gives what the
// file was.
func rot(t *testing.T, path string) string {
	t.Helper()
	whole, err := os.ReadFile(path)
	must(t, err)
	must(t, os.Chmod(path, 0o600))
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	must(t, err)
	at := len(whole) / 2
	_, err = f.WriteAt([]byte{whole[at] ^ 0xff}, int64(at))
	must(t, errors.Join(err, f.Close()))
	return string(whole)
}
