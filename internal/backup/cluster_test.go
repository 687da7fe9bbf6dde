package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history"
	"github.com/codepr/narwhal/secret"
	"github.com/codepr/narwhal/snapshot"
)

var discard = slog.New(slog.DiscardHandler)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// testCluster has a secret and four builds. Each of the first three is in a segment of its own.
type testCluster struct {
	t       *testing.T
	dir     string
	keys    cluster.Keys
	secrets *secret.Box
	history *history.Store

	mu      sync.Mutex
	state   *fsm.State
	changed chan struct{}
}

func newTestCluster(t *testing.T) *testCluster {
	c := &testCluster{t: t, dir: t.TempDir(), state: fsm.New(), changed: make(chan struct{})}
	var err error
	c.keys, err = restoredKeys(snapshot.Header{}, c.dir)
	check(t, err)
	c.secrets, err = secret.New(c.keys.APISecret)
	check(t, err)
	c.history, err = history.Open(c.dir, nil, discard)
	check(t, err)
	archiver := history.NewArchiver(history.ArchiverConfig{
		Store: c.history, State: c.current, Window: 1, Now: time.Now, Log: discard,
		Replicate: func(context.Context, *fsm.Segment) error { return nil },
		Propose:   func(_ context.Context, command fsm.Command) error { return c.apply(command).Err },
	})
	c.must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	c.must(fsm.Command{SetSecret: &fsm.SetSecret{Secret: fsm.Secret{Name: "KEY", Sealed: c.seal("KEY", "value")}}})
	for i := range 4 {
		commit := fsm.Commit{Repo: "acme/api", CloneURL: "https://git.example.com/acme/api.git", SHA: fmt.Sprintf("%040x", i+1)}
		id := c.must(fsm.Command{AddBuild: &fsm.AddBuild{Key: commit.SHA, Commit: commit}}).Build
		c.must(fsm.Command{CancelBuild: &fsm.CancelBuild{Build: id}})
		_, err := archiver.Archive(t.Context())
		check(t, err)
	}
	if n := len(c.state.Manifest().Segments); n != 3 {
		t.Fatalf("the cluster has %d segments, want 3", n)
	}
	return c
}

func (c *testCluster) seal(name, value string) []byte {
	sealed, err := c.secrets.Seal("", name, value)
	check(c.t, err)
	return sealed
}

func (c *testCluster) watch() (*fsm.State, <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.state, c.changed
}

func (c *testCluster) current() *fsm.State {
	state, _ := c.watch()
	return state
}

func (c *testCluster) apply(command fsm.Command) fsm.Result {
	c.mu.Lock()
	defer c.mu.Unlock()
	command.At = time.Now()
	var results []fsm.Result
	c.state, results = fsm.Apply(c.state, c.state.Index()+1, 1, []fsm.Command{command})
	close(c.changed)
	c.changed = make(chan struct{})
	return results[0]
}

func (c *testCluster) must(command fsm.Command) fsm.Result {
	c.t.Helper()
	result := c.apply(command)
	check(c.t, result.Err)
	return result
}

func (c *testCluster) markLost(segment int) {
	mark := &fsm.MarkSegment{Digest: c.current().Manifest().Segments[segment].Digest, Lost: true}
	c.must(fsm.Command{ChangeHistory: &fsm.ChangeHistory{Mark: mark}})
}

func (c *testCluster) header() snapshot.Header {
	keys, err := c.keys.Marshal()
	check(c.t, err)
	return snapshot.Header{ClusterID: c.keys.ClusterID, Generation: c.keys.Generation, SavedAt: time.Now().UTC(), Keys: keys}
}

func (c *testCluster) writeStream(ctx context.Context, w io.Writer, state *fsm.State) error {
	_, err := state.WriteTo(w)
	return errors.Join(err, c.history.WriteBackup(ctx, w, state))
}

// stream returns a plain backup, and the length of the state in it.
func (c *testCluster) stream() (data []byte, stateLen int) {
	var buf bytes.Buffer
	check(c.t, c.writeStream(c.t.Context(), &buf, c.current()))
	n, err := c.current().WriteTo(io.Discard)
	check(c.t, err)
	return buf.Bytes(), int(n)
}
