package backup

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"syscall"

	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history"
	"github.com/codepr/narwhal/internal/storage"
	"github.com/codepr/narwhal/snapshot"
)

// ErrNoKeys is returned when a download from the API has encrypted values, and the data directory has no keys for them.
var ErrNoKeys = errors.New("the file is a download from the API, which has no keys to decrypt its secrets; " +
	"restore it into the data directory of a node of that cluster, or add --accept-lost-secrets and set them again")

// ConfirmationNotice tells the operator of a restore or recovery about fsm.ConfirmRestore.
const ConfirmationNotice = "pools, scheduled backups and deletions in the bucket are paused, " +
	"and deployments from schedules, polls and catch-up need an approval; " +
	"unless this is a test copy, run `narwhal snapshot confirm --yes` after the node has started"

// LostBuildsError is returned when a backup lacks archived builds that the caller has not accepted to lose.
type LostBuildsError struct{ Report Report }

func (e *LostBuildsError) Error() string {
	return fmt.Sprintf("the snapshot lacks %s; to keep them, restore it into the data directory of a former voter; "+
		"to restore everything else, add --accept-lost-builds %d", e.Report.DescribeLostBuilds(), e.Report.LostBuilds)
}

// RestoreOptions configures Restore.
type RestoreOptions struct {
	DataDir string
	// AcceptLostBuilds is the number of archived builds that may be in neither the backup nor DataDir. They are deleted
	// from the history. If it is 0, the builds that were already lost when the backup was saved stay hidden instead.
	AcceptLostBuilds uint
	// AcceptLostSecrets allows a backup without keys to be restored with keys that do not decrypt it.
	AcceptLostSecrets bool
	Log               *slog.Logger
}

// Restore makes a data directory the only node of a new generation of the saved cluster; see cluster.Restore. header is
// zero for a download from the API. The report counts the builds that the restored node has.
func Restore(
	ctx context.Context, header snapshot.Header, stream io.Reader, opts RestoreOptions,
) (cluster.Identity, Report, error) {
	state, rest, err := fsm.RestorePrefix(stream)
	if err != nil {
		return cluster.Identity{}, Report{}, err
	}
	if state.Version() > fsm.StateVersion { // see fsm.State.SnapshotFor
		return cluster.Identity{}, Report{}, snapshot.ErrNewer
	}

	keys, err := restoredKeys(header, opts.DataDir)
	if err != nil {
		return cluster.Identity{}, Report{}, err
	}
	report, err := newReport(header, state, keys)
	if err == nil && header.Keys == nil && len(report.Undecryptable) > 0 && !opts.AcceptLostSecrets {
		err = ErrNoKeys
	}
	if err != nil {
		return cluster.Identity{}, Report{}, err
	}
	id, err := cluster.Restore(cluster.Config{DataDir: opts.DataDir}, cluster.SavedState{
		Keys: keys, Index: state.Index(), Term: max(state.LastTerm(), 1),
		Removed: func(id string) bool { return state.NodeRemoved(fsm.NodeID(id)) },
		State: func(w io.Writer) error { // runs while the directory is locked, and before the restore is committed
			restored, err := restoreHistory(ctx, rest, state, &report, opts)
			if err != nil {
				return err
			}
			if report.Files, err = storage.RestoreBackup(ctx, rest, opts.DataDir, opts.Log); err != nil {
				return err
			}
			_, err = restored.WriteTo(w)
			return errors.Join(err, ctx.Err())
		},
	}, opts.Log)
	return id, report, err
}

// OwnerWarning returns a warning if a node that runs as the owner of dataDir could not read the files that this process
// has written there, or "". The owner is not changed, because a node can also run as root in another user's directory.
func OwnerWarning(dataDir string) string {
	var dir syscall.Stat_t
	if err := syscall.Stat(dataDir, &dir); err != nil || dir.Uid == 0 || int(dir.Uid) == os.Geteuid() {
		return ""
	}
	return fmt.Sprintf("%s belongs to another user than the new files in it; if the node runs as that user, "+
		"run `chown -R %d:%d %[1]s` before you start it", dataDir, dir.Uid, dir.Gid)
}

// restoredKeys returns the keys in a backup. If it has none, they are those of the node in dir, or of a new cluster.
func restoredKeys(header snapshot.Header, dir string) (cluster.Keys, error) {
	if header.Keys != nil {
		return cluster.UnmarshalKeys(header.Keys)
	}
	if keys, err := cluster.ReadKeys(dir); !errors.Is(err, cluster.ErrNotRunning) {
		return keys, err
	}
	var random [16]byte
	_, _ = rand.Read(random[:]) // never fails
	id := hex.EncodeToString(random[:])
	k, err := cluster.NewKeySet(id)
	return cluster.Keys{
		ClusterID: id, CACert: k.CACert, CAKey: k.CAKey, GossipKey: k.GossipKey, JoinSecret: k.JoinSecret,
		APISecret: k.APISecret,
	}, err
}

// restoreHistory stores the segments of a backup, adds the lost builds to report, and returns the state to restore.
func restoreHistory(
	ctx context.Context, r io.Reader, state *fsm.State, report *Report, opts RestoreOptions,
) (*fsm.State, error) {
	store, err := history.Open(opts.DataDir, nil, opts.Log)
	if err != nil {
		return nil, err
	}
	absent, err := absentSegments(state, store.RestoreBackup(ctx, r, state))
	if err != nil {
		return nil, err
	}
	absent = slices.DeleteFunc(absent, func(s *fsm.Segment) bool { return store.Holds(ctx, s) })
	report.subtract(absent)
	if err := checkAbsent(absent, *report, opts.AcceptLostBuilds); err != nil {
		return nil, err
	}
	if opts.AcceptLostBuilds > 0 && len(absent) > 0 {
		if state, err = withoutSegments(state, absent); err != nil {
			return nil, err
		}
	}
	return state, store.Load(ctx, state.Manifest()) // reads the index of each segment, as the node will
}

// checkAbsent returns a *LostBuildsError if a restore must not go on without some segments. Without a limit from the
// caller, it accepts the segments that were already lost when the backup was saved.
func checkAbsent(absent []*fsm.Segment, report Report, accept uint) error {
	alreadyLost := !slices.ContainsFunc(absent, func(s *fsm.Segment) bool { return !s.Lost })
	if uint(report.LostBuilds) <= accept || accept == 0 && alreadyLost {
		return nil
	}
	return &LostBuildsError{report}
}

// withoutSegments returns a state at the same index, in which all builds of some segments have expired.
func withoutSegments(state *fsm.State, segments []*fsm.Segment) (*fsm.State, error) {
	var expire fsm.ExpireBuilds
	for _, s := range segments {
		all := fsm.SegmentBuilds{Digest: s.Digest}
		for position := range s.Builds {
			all.Positions.Set(position)
		}
		expire.Archived = append(expire.Archived, all)
	}
	command := fsm.Command{At: state.Now(), ChangeHistory: &fsm.ChangeHistory{Expire: &expire}}
	state, results := fsm.Apply(state, state.Index(), state.LastTerm(), []fsm.Command{command})
	return state, results[0].Err
}
