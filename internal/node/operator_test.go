package node_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/backup"
	"github.com/codepr/narwhal/internal/testing/testnode"
	"github.com/codepr/narwhal/replica"
	"github.com/codepr/narwhal/snapshot"
)

// operator performs the procedures of the manual on a cluster. After each, the running nodes are the whole cluster.
type operator struct {
	*testnode.Cluster
	t   *testing.T
	dir string

	savedKeys, savedState []byte // the last backup
	rotatedSinceSave      bool
}

var operatorActions = map[string]func(*operator){
	"rotate": (*operator).rotate, "add": (*operator).add, "remove": (*operator).remove,
	"replace-all": (*operator).replaceAll, "fail-over": (*operator).failOver, "recover": (*operator).recover,
	"save": (*operator).save, "restore": (*operator).restore, "restore-empty": (*operator).restoreEmpty,
}

func newOperator(t *testing.T) *operator {
	dir := t.TempDir() // first, so that it outlasts the nodes
	return &operator{Cluster: testnode.Start(t, 1, nil), t: t, dir: dir}
}

func (o *operator) readToken(n *testnode.Node, file string) string {
	text, err := os.ReadFile(filepath.Join(n.Config.DataDir, file))
	must(o.t, err)
	return strings.TrimSpace(string(text))
}

func (o *operator) rotate() {
	leader := o.Leader(o.t)
	before := leader.Token
	_, err := leader.Client(o.t).RotateKeys(testnode.Context(o.t), client.NewKey())
	must(o.t, err)
	o.rotatedSinceSave = true

	for _, n := range o.Running() {
		testnode.Await(o.t, "the rotation to finish", func(ctx context.Context) (bool, error) {
			n.Token = o.readToken(n, "api-token")
			keys, err := n.Client(o.t).Keys(ctx)
			return err == nil && n.Token != before && keys.Rotation.Phase == fsm.RotationFinished, err
		})
	}
}

func (o *operator) newNode() *testnode.Node {
	name := fmt.Sprint("n", len(o.Nodes)+1)
	n := &testnode.Node{Config: testnode.DefaultConfig(name, filepath.Join(o.dir, name))}
	o.Nodes = append(o.Nodes, n)
	return n
}

func (o *operator) join(n, host *testnode.Node) {
	n.Config.Cluster.Join = []string{host.Config.Cluster.Listen}
	n.Config.Cluster.Token = o.readToken(host, "join-token")
	n.Start(o.t)
}

func (o *operator) add() {
	o.join(o.newNode(), o.Leader(o.t))
	o.WaitReady(o.t)
}

func (o *operator) growTo(size int) {
	for len(o.Running()) < size {
		o.add()
	}
}

// remove makes the oldest node leave.
func (o *operator) remove() {
	o.growTo(2)

	n := o.Running()[0]
	_, err := n.Client(o.t).Leave(testnode.Context(o.t))
	must(o.t, err)
	n.Stop(o.t)
	o.WaitReady(o.t)
}

// replaceAll leaves one new node, at a new address.
func (o *operator) replaceAll() {
	o.add()
	for len(o.Running()) > 1 {
		o.remove()
	}
}

func (o *operator) failOver() {
	o.growTo(3)

	old := o.Leader(o.t)
	old.Stop(o.t)
	o.join(old, o.Leader(o.t))
	o.WaitReady(o.t)
}

// recover loses all nodes except the leader.
func (o *operator) recover() {
	n := o.Leader(o.t)
	o.Stop(o.t)

	_, err := cluster.Recover(cluster.Config{DataDir: n.Config.DataDir}, replica.New(), slog.New(slog.DiscardHandler))
	must(o.t, err)
	n.Start(o.t)
	o.WaitReady(o.t)
}

// save makes a backup on the newest node.
func (o *operator) save() {
	nodes := o.Running()
	n := nodes[len(nodes)-1]
	keys, err := cluster.ReadKeys(n.Config.DataDir)
	must(o.t, err)
	o.savedKeys, err = keys.Marshal()
	must(o.t, err)
	o.rotatedSinceSave = false

	_, body, err := n.Client(o.t).Backup(testnode.Context(o.t), false)
	must(o.t, err)
	o.savedState, err = io.ReadAll(body)
	must(o.t, errors.Join(err, body.Close()))
}

// restore rolls the state back. All nodes keep their disks.
func (o *operator) restore() {
	first := o.Leader(o.t)
	others := slices.DeleteFunc(o.Running(), func(n *testnode.Node) bool { return n == first })

	o.restoreOn(first)
	for _, n := range others {
		o.join(n, first)
	}
	o.WaitReady(o.t)
}

// restoreEmpty loses all disks, and restores the backup at the API address of the leader.
// TestResetWorkerJoinsAfterNewerKeysAreLost covers a backup that lacks the current keys.
func (o *operator) restoreEmpty() {
	if o.rotatedSinceSave {
		o.save()
	}
	o.restoreOnNewDisk()
}

func (o *operator) restoreOnNewDisk() {
	n := o.newNode()
	n.Config.API.Listen = o.Leader(o.t).Config.API.Listen

	o.restoreOn(n)
	o.WaitReady(o.t)
}

func (o *operator) restoreOn(n *testnode.Node) {
	o.Stop(o.t)

	opts := backup.RestoreOptions{DataDir: n.Config.DataDir, Log: slog.New(slog.DiscardHandler)}
	_, _, err := backup.Restore(o.t.Context(), snapshot.Header{Keys: o.savedKeys}, bytes.NewReader(o.savedState), opts)
	must(o.t, err)
	n.Start(o.t)
}
