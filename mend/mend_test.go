package mend

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// stateWithCaches returns a state with one cache for each string of the form "KEY HOLDER…".
func stateWithCaches(t *testing.T, caches ...string) *fsm.State {
	t.Helper()
	var commands []fsm.Command
	for _, text := range caches {
		f := strings.Fields(text)
		var holders []fsm.NodeID
		for _, id := range f[1:] {
			holders = append(holders, fsm.NodeID(id))
		}
		commands = append(commands, fsm.Command{SaveCache: &fsm.SaveCache{Entry: fsm.CacheEntry{
			Repo: "r", Scope: "repo", Key: f[0], Blob: fsm.Blob{Digest: "of-" + f[0], Size: 1, Holders: holders},
		}}})
	}
	s, results := fsm.Apply(fsm.New(), 1, 1, commands)
	for _, r := range results {
		if r.Err != nil {
			t.Fatal(r.Err)
		}
	}
	return s
}

func TestPlan(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	s := stateWithCaches(t, "both n1 n2", "lost n1 gone", "left n1 forever", "soon n1 brief", "alone n1",
		"nobody gone forever", "twice n2 gone forever")
	view := ClusterView{Alive: []fsm.NodeID{"n1", "n2", "n3"},
		Away: map[fsm.NodeID]time.Time{"gone": now.Add(-time.Hour), "brief": now.Add(-time.Minute)}}
	var got []string
	for _, task := range Plan(s, view, 10*time.Minute, now) {
		if task.To == task.From || !slices.Contains(view.Alive, task.To) {
			t.Errorf("%s: from %s to %s", task.Ref.Key, task.From, task.To)
		}
		if held := task.Holders(); len(held) != 2 || !slices.Contains(held, task.From) || !slices.Contains(held, task.To) {
			t.Errorf("%s: wrong holders after the task: %v", task.Ref.Key, held)
		}
		got = append(got, task.Ref.Key)
	}
	if want := []string{"alone", "left", "lost", "twice"}; !slices.Equal(got, want) {
		t.Errorf("planned copies = %v, want %v", got, want)
	}
	view.Alive = view.Alive[:1] // no destination is available
	if tasks := Plan(s, view, 10*time.Minute, now); len(tasks) != 0 {
		t.Errorf("tasks with one node = %v, want none", tasks)
	}
}

// TestPlanWithBucket checks that blobs are uploaded by holders that can reach the bucket. If none can, the blobs get
// two replicas, as without a bucket.
func TestPlanWithBucket(t *testing.T) {
	const bucket, otherBucket = fsm.NodeID("bucket:0123456789ab"), fsm.NodeID("bucket:ba9876543210")
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	s := stateWithCaches(t, "both n1 n2", "in n1 "+string(bucket), "alone n2", "other n3",
		"elsewhere n3 "+string(otherBucket), "lost gone "+string(bucket), "moves n2 "+string(otherBucket))
	bundle := fsm.Command{AddBuild: &fsm.AddBuild{Key: "k",
		Commit: fsm.Commit{Repo: "r", SHA: strings.Repeat("a", 40), Ref: "refs/heads/main", Event: fsm.EventPush, Bundle: "b", Holders: []fsm.NodeID{"n1", "n2"}}}}
	s, results := fsm.Apply(s, 2, 1, []fsm.Command{bundle})
	if results[0].Err != nil {
		t.Fatal(results[0].Err)
	}
	view := ClusterView{Alive: []fsm.NodeID{"n1", "n2", "n3"}, Bucket: bucket, Uploaders: []fsm.NodeID{"n2", "n1"}}
	plan := func() (got []string) {
		for _, task := range Plan(s, view, 10*time.Minute, now) {
			to := string(task.To)
			if !task.To.IsBucket() {
				to = "a node"
			}
			got = append(got, fmt.Sprintf("%s from %s to %s", task.Ref.Key, task.From, to))
			if task.To.IsBucket() && !slices.Equal(task.Holders(), []fsm.NodeID{task.From, bucket}) {
				t.Errorf("%s: wrong holders after the task: %v", task.Ref.Key, task.Holders())
			}
		}
		return got
	}
	toBucket := " to " + string(bucket)
	if got, want := plan(), []string{"alone from n2" + toBucket, "both from n1" + toBucket, "moves from n2" + toBucket,
		"other from n3 to a node"}; !slices.Equal(got, want) {
		t.Errorf("plan = %v, want %v", got, want)
	}
	view.Uploaders = nil
	if got, want := plan(), []string{"alone from n2 to a node", "other from n3 to a node"}; !slices.Equal(got, want) {
		t.Errorf("plan while the bucket is down = %v, want %v", got, want)
	}
}

// twoNodes implements Members.
type twoNodes struct{}

func (twoNodes) Watch() (alive, left []fsm.NodeID, changed <-chan struct{}) {
	return []fsm.NodeID{"n1", "n2"}, []fsm.NodeID{"gone"}, nil
}

func (twoNodes) Full() []fsm.NodeID { return nil }

func TestRepairerRecordsTheNewHolder(t *testing.T) {
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	s := stateWithCaches(t, "a n1 gone")
	var copied Task
	var recorded []fsm.NodeID
	err := New(Config{
		State: func() *fsm.State { return s }, Members: twoNodes{}, Log: slog.New(slog.DiscardHandler),
		Ask: func(_ context.Context, t Task) error {
			copied = t
			return nil
		},
		Propose: func(_ context.Context, commands []fsm.Command) error {
			recorded = commands[0].RehomeBlob.Holders
			stop()
			return nil
		},
	}).Run(ctx)
	if err != nil || copied.From != "n1" || copied.To != "n2" || !slices.Equal(recorded, []fsm.NodeID{"n1", "n2"}) {
		t.Errorf("copied %+v and recorded %v, with error %v", copied, recorded, err)
	}
}
