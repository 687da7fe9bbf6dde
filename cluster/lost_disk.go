package cluster

// This file keeps a node that has lost its disk from serving a second, empty cluster. Such a node has no record of the first
// one. The only sign is that the surviving members still connect to its address.

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/codepr/narwhal/internal/lib/atomicfile"
)

const (
	// survivorWait is more than the time between two connections of a member to a missing one.
	survivorWait = rejoinInterval + 2*time.Second
	// foundingWatch is how long a new cluster looks for survivors. They cannot authenticate, so a later connection must not
	// stop it.
	foundingWatch = 5 * survivorWait
)

// secondClusterFile has the ID of a cluster that has found a survivor. The node does not start while it exists.
const secondClusterFile = "second-cluster"

// watchSurvivors stops a node that has just created its cluster, if a member of another one connects before any node joins.
func (c *Cluster) watchSurvivors(ctx context.Context) error {
	id := c.Identity()
	_, port, _ := net.SplitHostPort(c.cfg.Bind)
	hasNoFixedPort := port == "0" // no member can know its address
	if id.Incarnation > 1 || id.Generation > 1 || len(c.cfg.Join) > 0 || hasNoFixedPort {
		return nil
	}

	select {
	case <-ctx.Done():
	case <-time.After(foundingWatch):
	case host := <-c.mux.strangers:
		if c.KnowsPeers() {
			return nil
		}

		err := atomicfile.Write(filepath.Join(c.cfg.DataDir, secondClusterFile), []byte(id.ClusterID))
		return errors.Join(c.secondClusterError("a node at "+host), err)
	}
	return nil
}

func (c *Cluster) secondClusterError(survivor string) error {
	return fmt.Errorf("%w: this node has created a new cluster, but %s expects a member of another one here; "+
		"if the node has lost its disk, start it with --join and that cluster's token; to keep the new cluster, delete %s",
		ErrWrongCluster, survivor, filepath.Join(c.cfg.DataDir, secondClusterFile))
}

// leaveSecondCluster returns id, unless watchSurvivors has stopped its cluster. It then deletes the identity if the node has
// a cluster to join, and otherwise fails.
func (c *Cluster) leaveSecondCluster(id *Identity) (*Identity, error) {
	if !isSecondCluster(c.cfg.DataDir, id) {
		return id, nil
	}
	if len(c.cfg.Join) == 0 {
		return nil, c.secondClusterError("another node")
	}

	if err := validateToken(c.cfg.Token); err != nil {
		return nil, err
	}
	if err := c.deleteIdentity(); err != nil {
		return nil, err
	}
	return nil, os.Remove(filepath.Join(c.cfg.DataDir, secondClusterFile))
}

// isSecondCluster reports whether watchSurvivors has stopped the cluster of id, which may be nil.
func isSecondCluster(dir string, id *Identity) bool {
	stopped, err := os.ReadFile(filepath.Join(dir, secondClusterFile))
	return err == nil && id != nil && id.ClusterID == string(stopped)
}

// checkSurvivors returns an error unless the node has listened for survivorWait, and no member has connected.
func (b *bootstrapper) checkSurvivors() error {
	select {
	case b.survivor = <-b.strangers:
		b.quietSince = time.Now()
	default:
	}

	switch {
	case time.Since(b.quietSince) >= survivorWait:
		return nil
	case b.survivor == "":
		return fmt.Errorf("waiting %s for members of an existing cluster that are not in --join", survivorWait)
	}
	return fmt.Errorf("a node at %s expects a member of an existing cluster here; if this node has lost its disk, "+
		"add that node to --join or restore a backup; for a new cluster, stop that node", b.survivor)
}
