package cluster

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/hashicorp/raft"

	"github.com/codepr/narwhal/internal/lib/atomicfile"
)

// supersededFile holds the generation that made the node stop with ErrSuperseded. Rejoin requires it, because a voter
// that dropped its Raft log within one generation could vote twice in a term.
const supersededFile = "superseded"

// followGeneration makes this node follow a cluster that was recovered or restored. A node without a Raft log adopts
// the new generation and keeps running. A node with a log stops; see supersede.
func (c *Cluster) followGeneration(ctx context.Context) error {
	startIndex := c.raft.Load().LastIndex()
	marker := filepath.Join(c.cfg.DataDir, supersededFile)
	if _, err := os.Stat(marker); err == nil {
		startIndex = 0 // a restart does not replace the operator's decision
	}
	if err := removeIfExists(marker); err != nil {
		return err
	}

	for {
		snap, changed := c.Watch()
		hasLog := c.raft.Load().LastIndex() > 0
		var newest uint64
		for _, m := range snap.Members {
			if m.State == Alive && (m.InLog || !hasLog) { // a log is given up only if another node has the new one
				newest = max(newest, m.Generation)
			}
		}
		switch {
		case newest <= c.Identity().Generation:
		case hasLog:
			c.fence.raise(newest)
		default:
			c.log.Warn("the cluster was recovered; adopting its new generation", "generation", newest)
			c.members.forgetRemovals()
			if err := c.updateIdentity(func(id *Identity) { id.Generation = newest }); err != nil {
				return err
			}
			c.gossip.announceLater()
		}
		select {
		case <-changed:
		case <-c.fence.raised:
			return c.supersede(c.fence.newer.Load(), startIndex)
		case <-ctx.Done():
			return nil
		}
	}
}

// supersede returns the error that stops a node whose Raft log belongs to an earlier generation. It is ErrRejoining if
// the log can be set aside automatically, and ErrSuperseded if the operator must decide.
func (c *Cluster) supersede(generation, startIndex uint64) error {
	conflict, err := c.generationConflict(generation, startIndex)
	if err != nil {
		return err
	}
	if conflict == "" {
		c.nextGeneration = generation
		return fmt.Errorf("%w in generation %d", ErrRejoining, generation)
	}
	dir, id := c.cfg.DataDir, c.Identity()
	if err := atomicfile.Write(filepath.Join(dir, supersededFile), strconv.AppendUint(nil, generation, 10)); err != nil {
		return err
	}
	return fmt.Errorf("%w: generation %d was started at %s, but node %s has a Raft log of generation %d and %s; "+
		"to discard its changes and rejoin with its files, run `narwhal recover --rejoin --data-dir %s --yes`; "+
		"to keep its changes, stop the nodes of the other generation and run `narwhal recover` here",
		ErrSuperseded, generation, generationTime(generation).UTC().Format(time.RFC3339), id.NodeID, id.Generation,
		conflict, dir)
}

// generationTime returns a time within a second after a generation was created; see nextGeneration.
func generationTime(generation uint64) time.Time { return time.Unix(int64(generation), 0) }

// isFuture reports whether t is further ahead than the usual skew between clocks.
func isFuture(t time.Time) bool { return time.Until(t) > time.Minute }

// generationConflict returns the reason why this node's log may have changes that the operator did not intend to give
// up when starting the given generation, or "" if there is none. startIndex is the end of the log at the node's start.
func (c *Cluster) generationConflict(generation, startIndex uint64) (string, error) {
	created, r := generationTime(generation), c.raft.Load()
	isNonvoter := func(s raft.Server) bool { return s.Suffrage != raft.Voter }
	voters := slices.DeleteFunc(slices.Clone(r.GetConfiguration().Configuration().Servers), isNonvoter)
	if c.Identity().Generation > 1 && len(voters) == 1 && string(voters[0].ID) == c.nodeID {
		return "is its only voter, so the cluster may have been recovered twice", nil
	}
	if c.members.raftView().Leader != "" && c.startedAt.Before(created.Add(-time.Second)) {
		return "was still running with a leader", nil
	}
	if isFuture(created) {
		return "cannot date its changes, because that time is in the future", nil
	}

	for index := r.LastIndex(); index > 0; index-- {
		var entry raft.Log
		switch err := c.store.cache.GetLog(index, &entry); {
		case errors.Is(err, raft.ErrLogNotFound): // compacted
			return "", nil
		case err != nil:
			return "", err
		case isFuture(entry.AppendedAt): // its leader's clock was wrong
			mayBeLater := index > startIndex || c.store.writtenAt.After(created)
			if mayBeLater && entry.Type == raft.LogCommand {
				return "accepted changes that a wrong clock makes impossible to date", nil
			}
		case !entry.AppendedAt.After(created):
			return "", nil
		case entry.Type == raft.LogCommand:
			return "accepted changes after that time, the last dated " + entry.AppendedAt.UTC().Format(time.RFC3339), nil
		}
	}
	return "", nil
}

// setAsideLog atomically renames the Raft log to raft.old-TIME and moves the node to a new generation. The caller must
// hold the directory lock, and Raft must not be running.
func setAsideLog(dir string, id Identity, generation uint64, log *slog.Logger) error {
	peers := loadPeers(dir, log)
	empty := filepath.Join(dir, raftDir+".new")
	if err := errors.Join(os.RemoveAll(empty), os.Mkdir(empty, 0o700)); err != nil {
		return fmt.Errorf("set aside the Raft log: %w", err)
	}
	id.Generation, id.Founding, id.Logged = generation, false, false
	if err := commitRestore(dir, empty, &id); err != nil {
		return fmt.Errorf("set aside the Raft log: %w", err)
	}
	log.Warn("set aside the Raft log of an earlier generation", "generation", generation,
		"path", filepath.Join(dir, raftDir+".old-*"))
	return savePeers(dir, peers) // commitRestore deletes them
}

// Rejoin sets aside the Raft log of a node that has stopped with ErrSuperseded. The node keeps its identity and other
// files, and joins the newer generation at its next start. Rejoin returns ErrLocked if the directory is in use.
func Rejoin(dir string, log *slog.Logger) (Identity, error) {
	lock, err := lockDir(dir)
	if err != nil {
		return Identity{}, err
	}
	defer lock.Close()
	if err := finishRestore(dir); err != nil {
		return Identity{}, err
	}
	id, err := loadIdentity(dir)
	if err != nil {
		return Identity{}, err
	}
	text, err := os.ReadFile(filepath.Join(dir, supersededFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return Identity{}, fmt.Errorf("rejoin: %w", err)
	}
	generation, _ := strconv.ParseUint(string(text), 10, 64) // 0 if the file is missing or damaged
	if id == nil || generation <= id.Generation {
		return Identity{}, fmt.Errorf("rejoin: the node in %s has not met a newer generation of its cluster; "+
			"start it, and use --rejoin only if it exits and asks for that", dir)
	}
	if err := setAsideLog(dir, *id, generation, log); err != nil {
		return Identity{}, err
	}
	id.Generation = generation
	return *id, nil
}
