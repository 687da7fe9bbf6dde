package fsm

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// No number of builds evicts a result of a more trusted kind of build, and each kind still stores its own.
func TestResultsOfOtherPoolsAreNotEvicted(t *testing.T) {
	env := &scriptEnv{t: t, state: newCurrentState()}
	env.block("node n1\nprotect acme/api")
	var kept []*JobResult
	for _, push := range []string{"", "branch=topic%d", "pr=1%d", "pr=2%d fork=1"} {
		var last *JobResult
		for i := range 90 {
			id, options := env.state.nextBuild, push
			if push != "" {
				options = fmt.Sprintf(push, i)
			}
			env.block(fmt.Sprintf("pass 1s\nreusable acme/api %04d %s\nran %[1]d.1 passed k%[1]d summary=100000", id, options))
			b, _ := env.state.Build(id)
			last, _ = env.state.JobResult("acme/api", env.state.ResultScopes(b), "a", fmt.Sprintf("k%d", id))
			if last == nil || last.Job.Build != id {
				t.Fatalf("the result of build %d (%s) was not stored", id, options)
			}
		}
		kept = append(kept, last)
		for _, r := range kept {
			if _, ok := env.state.results.Get(r.key()); !ok {
				t.Fatalf("builds with %q evicted the result in %s", push, r.Scope)
			}
		}
	}
}

// fillCaches returns s with n more caches of a repository, each in a scope of its own.
func fillCaches(s *State, repo, scopeFormat string, n int) *State {
	tx := begin(s, s.Index()+1)
	for i := range n {
		tx.setTime(tx.now.Add(time.Millisecond))
		tx.putCache(&CacheEntry{
			Repo: repo, Scope: fmt.Sprintf(scopeFormat, i), Key: "k", Blob: Blob{Digest: "d"}, SavedAt: tx.now, UsedAt: tx.now,
		})
	}
	return tx.commit()
}

func (env *scriptEnv) saveCache(repo, scope string) {
	entry := CacheEntry{Repo: repo, Scope: scope, Key: "k", Blob: Blob{Digest: "d"}}
	env.apply([]Command{{At: env.at, SaveCache: &SaveCache{Entry: entry}}})
}

func (env *scriptEnv) wantCache(repo, scope string, want bool) {
	env.t.Helper()
	if _, ok := env.state.Cache(repo, []string{scope}, "k", nil); ok != want {
		env.t.Errorf("%s has a cache in %s: %v, want %v", repo, scope, ok, want)
	}
}

func TestCachesOfOtherPoolsAreNotEvicted(t *testing.T) {
	env := &scriptEnv{t: t, state: newCurrentState()}
	env.block("protect acme/api")
	kept := []string{"refs/heads/main"}
	env.saveCache("acme/api", kept[0])
	for _, format := range []string{"refs/heads/topic%d", "bundle/refs/heads/topic%d", "pull/fork/refs/pull/%d/head"} {
		env.state = fillCaches(env.state, "acme/api", format, maxRepoCaches)
		kept = append(kept, fmt.Sprintf(format, maxRepoCaches))
		env.saveCache("acme/api", kept[len(kept)-1])
		env.wantCache("acme/api", fmt.Sprintf(format, 0), false)
		for _, scope := range kept {
			env.wantCache("acme/api", scope, true)
		}
	}
}

// A full cluster evicts idle caches, and then those of the repository that has the most.
func TestFullClusterEvictsFromLargestRepository(t *testing.T) {
	env := &scriptEnv{t: t, state: newCurrentState()}
	env.saveCache("idle", "refs/heads/main")
	env.block("pass 200h")
	env.saveCache("small", "refs/heads/main")
	for i := range maxCaches / maxRepoCaches {
		env.state = fillCaches(env.state, fmt.Sprint("large", i), "refs/heads/topic%d", maxRepoCaches)
	}
	env.saveCache("new", "refs/heads/main")
	env.wantCache("idle", "refs/heads/main", false)
	env.wantCache("small", "refs/heads/main", true)
	env.wantCache("new", "refs/heads/main", true)
	env.wantCache("large0", "refs/heads/topic0", false)
	env.wantCache("large0", "refs/heads/topic1", true)
	if n := env.state.caches.Len(); n != maxCaches {
		t.Errorf("%d caches remain, want %d", n, maxCaches)
	}
}

func TestClearRepo(t *testing.T) {
	for _, c := range []ClearRepo{{Caches: true}, {Results: true}, {Caches: true, Results: true}} {
		env := &scriptEnv{t: t, state: newCurrentState()}
		env.block("node n1")
		for i, repo := range []string{"acme/api", "acme/api2"} {
			env.block(fmt.Sprintf("reusable %s aaaa\nran %d.1 passed k", repo, i+1))
			env.saveCache(repo, "refs/heads/main")
		}
		c.Name = "acme/api"
		env.apply([]Command{{At: env.at, ClearRepo: &c}})
		env.wantCache("acme/api", "refs/heads/main", !c.Caches)
		env.wantCache("acme/api2", "refs/heads/main", true)
		results := env.block("results")
		if strings.Contains(results, "acme/api ") == c.Results || !strings.Contains(results, "acme/api2 ") {
			t.Errorf("results after %+v:\n%s", c, results)
		}
	}
}

func TestEvictionRanks(t *testing.T) {
	env := &scriptEnv{t: t, state: newCurrentState()}
	env.block("node n1\nprotect acme/api\nreusable acme/api aaaa\nreusable acme/api bbbb pr=7 fork=1")
	tx := begin(env.state, env.state.Index()+1)
	for build, digest := range []string{"main checkpoint", "fork checkpoint"} {
		old, _ := env.state.Job(JobID{Build: BuildID(build + 1), Seq: 1})
		j := *old
		j.Checkpoints = []Checkpoint{{Blob: Blob{Digest: digest}}}
		tx.putJob(&j)
	}
	for digest, scope := range map[string]string{
		"old main": "refs/heads/main", "main": "refs/heads/main", "topic": "refs/heads/topic",
		"fork": "pull/fork/refs/pull/7/head",
	} {
		tx.putCache(&CacheEntry{Repo: "acme/api", Scope: scope, Key: digest, Blob: Blob{Digest: digest}})
	}
	var stored []Blob
	for digest := range strings.SplitSeq("main checkpoint,old main,main,topic,fork checkpoint,fork,unknown", ",") {
		stored = append(stored, Blob{Digest: digest, Size: 25})
	}
	stored[2].Size = 30 // leaves no room for "old main" in the share of protected refs
	ranks := tx.commit().EvictionRanks(stored, 100)
	slices.SortStableFunc(stored, func(a, b Blob) int { return ranks[a.Digest] - ranks[b.Digest] })
	var order []string
	for _, b := range stored {
		order = append(order, b.Digest)
	}
	const want = "old main,fork,unknown,fork checkpoint,topic,main,main checkpoint"
	if got := strings.Join(order, ","); got != want {
		t.Errorf("eviction order %s, want %s", got, want)
	}
}
