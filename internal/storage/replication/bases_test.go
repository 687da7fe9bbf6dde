package replication

import (
	"slices"
	"strconv"
	"testing"
	"testing/synctest"

	"github.com/codepr/narwhal/fsm"
)

// A base is repaired although the build that uploaded it is gone, and is copied once for all builds that need it.
func TestSharedBaseIsCopiedOnce(t *testing.T) {
	var commands []fsm.Command
	for i := range 100 {
		commands = append(commands, fsm.Command{AddBuild: &fsm.AddBuild{Key: strconv.Itoa(i), Commit: fsm.Commit{
			Repo: "r", SHA: "a", Bundle: strconv.Itoa(i), Holders: []fsm.NodeID{"n1", "n2"},
			BundleBases: []fsm.Blob{{Digest: "base", Holders: []fsm.NodeID{"n1", "gone"}}},
		}}})
	}
	before, _ := fsm.Apply(fsm.New(), 1, 1, commands)
	cluster := &fakeCluster{state: before, alive: []fsm.NodeID{"n1", "n2"}, left: []fsm.NodeID{"gone"}}
	withRepairer(t, cluster, func() {
		synctest.Wait()
		if n := cluster.requestCount(); n != 1 {
			t.Errorf("requested %d copies, want 1", n)
		}
		for b := range cluster.currentState().Builds(0) {
			old, _ := before.Build(b.ID)
			now, then := b.Commit.BundleBases[0].Holders, old.Commit.BundleBases[0].Holders
			if !slices.Equal(now, []fsm.NodeID{"n1", "n2"}) || !slices.Contains(then, "gone") {
				t.Fatalf("build %d: the base is on %v, and on %v in the earlier state", b.ID, now, then)
			}
		}
	})
}
