package api_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
)

// bundleOf returns a bundle of commit number n, with a pack of about the given size in KiB.
func bundleOf(n, kib int) string {
	return fmt.Sprintf("# v2 git bundle\n%040d refs/heads/push\n%040[1]d refs/ancestors/0\n\nPACK%s", n,
		strings.Repeat("x", kib<<10))
}

func pushWithBases(n *apitest.Node, repo, body string, bases []string) *apitest.Response {
	n.World.T.Helper()
	q := pushQuery()
	q["repo"], q["base"] = []string{repo}, bases
	return push(n, q, body)
}

// offeredBases returns the digests of the first chain that the node offers.
func offeredBases(n *apitest.Node, repo string) (digests []string) {
	n.World.T.Helper()
	var offered api.PushBases
	n.Call("GET", "/api/v1/push/bases?repo="+repo, "").Want(200).Decode(&offered)
	if len(offered.Chains) > 0 {
		for _, base := range offered.Chains[0].Bases {
			digests = append(digests, base.Bundle)
		}
	}
	return digests
}

// pushAndPlan pushes a bundle with the offered bases, and plans its build.
func pushAndPlan(n *apitest.Node, body string) (p api.PushResult) {
	n.World.T.Helper()
	pushWithBases(n, "acme/api", body, offeredBases(n, "acme/api")).Want(201).Decode(&p)
	n.World.Plan(p.Build.ID, "test")
	return p
}

func worldWithBases(t *testing.T, version uint) *apitest.World {
	t.Helper()
	w := newWorld(t, nil, "a", "b", "c")
	w.Must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: version}})
	return w
}

func TestOfferedBases(t *testing.T) {
	w := worldWithBases(t, fsm.StateVersion)
	n := w.Nodes["b"]
	want := func(when string, digests ...string) {
		t.Helper()
		if got := offeredBases(n, "acme/api"); !slices.Equal(got, digests) {
			t.Errorf("%s: offered %.8q, want %.8q", when, got, digests)
		}
	}
	pushAndPlan(n, bundle)
	want("after the push of an old client")
	var first api.PushResult
	pushWithBases(n, "acme/api", bundleOf(1, 200), nil).Want(201).Decode(&first)
	want("before the plan")
	w.Plan(first.Build.ID, "test")
	want("after the plan", first.Bundle)
	pushAndPlan(n, bundleOf(2, 1))
	want("after a small push", first.Bundle)
	pushAndPlan(n, bundleOf(1, 100))
	want("after large uncommitted changes", first.Bundle)
	large := pushAndPlan(n, bundleOf(3, 100))
	want("after a large commit", first.Bundle, large.Bundle)

	var failed api.PushResult
	pushWithBases(n, "acme/api", bundleOf(4, 1), []string{first.Bundle}).Want(201).Decode(&failed)
	w.Assign(job(failed.Build.ID, 0), "a")
	w.Finish(job(failed.Build.ID, 0), fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseCheckout, Permanent: true})
	want("after a failed import")
}

func TestRetryOffersBasesOfDeletedPush(t *testing.T) {
	w := worldWithBases(t, fsm.StateVersion)
	n := w.Nodes["a"]
	first := pushAndPlan(n, bundleOf(1, 1))
	w.Assign(job(first.Build.ID, 1), "a")
	w.Finish(job(first.Build.ID, 1), fsm.Outcome{Status: fsm.Passed})
	var retry api.Build
	n.Call("POST", "/api/v1/builds/"+itoa(first.Build.ID)+"/retry", "").Want(201).Decode(&retry)
	w.Plan(retry.ID, "test")
	w.Must(fsm.Command{ChangeHistory: &fsm.ChangeHistory{Expire: &fsm.ExpireBuilds{Builds: []fsm.BuildID{first.Build.ID}}}})
	if _, exists := n.State().Build(first.Build.ID); exists {
		t.Fatal("the first build was not deleted")
	}
	if got := offeredBases(n, "acme/api"); !slices.Equal(got, []string{first.Bundle}) {
		t.Errorf("offered %q, want the bundle of the retry", got)
	}
}

func TestNoBasesBeforeUpgrade(t *testing.T) {
	n := worldWithBases(t, 9).Nodes["a"]
	first := pushAndPlan(n, bundleOf(1, 1))
	if got := offeredBases(n, "acme/api"); len(got) > 0 {
		t.Errorf("offered %q", got)
	}
	pushWithBases(n, "acme/api", bundleOf(2, 1), []string{first.Bundle}).WantProblem(409, api.CodeBaseMissing)
}

func TestChainOfBasesIsBounded(t *testing.T) {
	n := worldWithBases(t, fsm.StateVersion).Nodes["a"]
	large := []string{pushAndPlan(n, bundleOf(1, 1000)).Bundle, pushAndPlan(n, bundleOf(2, 500)).Bundle}
	longest := 0
	for i := range 20 {
		pushAndPlan(n, bundleOf(3+i, 40))
		bases := offeredBases(n, "acme/api")
		if longest = max(longest, len(bases)); len(bases) < 2 || !slices.Equal(bases[:2], large) {
			t.Fatalf("push %d: the chain %.8q lacks the large bundles", i, bases)
		}
	}
	if longest != 8 {
		t.Errorf("the longest chain has %d bases, want 8", longest)
	}
	pushWithBases(n, "acme/api", bundle, slices.Repeat(large[:1], 9)).WantProblem(422, api.CodeInvalid)
}

// The response must not reveal whether another repository has a bundle.
func TestBasesBelongToOneRepository(t *testing.T) {
	n := worldWithBases(t, fsm.StateVersion).Nodes["a"]
	private := pushAndPlan(n, bundleOf(1, 1)).Bundle
	if got := offeredBases(n, "other/api"); len(got) > 0 {
		t.Errorf("another repository is offered %q", got)
	}
	rejection := func(digest string) string {
		resp := pushWithBases(n, "other/api", bundleOf(2, 1), []string{digest}).WantProblem(409, api.CodeBaseMissing)
		return strings.ReplaceAll(string(resp.Body), digest, "DIGEST")
	}
	if existing, unknown := rejection(private), rejection(strings.Repeat("0", 64)); existing != unknown {
		t.Errorf("the responses differ:\n%s\n%s", existing, unknown)
	}
	rejection("../../etc/passwd")
}

func TestPushDoesNotSendItsBasesAgain(t *testing.T) {
	w := worldWithBases(t, fsm.StateVersion)
	for i := range 3 {
		pushAndPlan(w.Nodes["a"], bundleOf(i+1, 1))
	}
	var puts int32
	for _, n := range w.Nodes {
		puts += n.Bundles.Puts.Load()
	}
	if puts != 6 {
		t.Errorf("three bundles were stored %d times, want twice each", puts)
	}
}

func TestPushReplicatesItsBases(t *testing.T) {
	for name, lost := range map[string][]int{"on the leader": {0}, "on the follower": {1}, "on both": {0, 1}} {
		t.Run("lost "+name, func(t *testing.T) {
			w := worldWithBases(t, fsm.StateVersion)
			n := w.Nodes["a"]
			first := pushAndPlan(n, bundleOf(1, 1))
			for _, i := range lost {
				w.Nodes[first.Nodes[i]].Bundles.Delete(first.Bundle)
			}
			offered := offeredBases(n, "acme/api")
			resp := pushWithBases(n, "acme/api", bundleOf(2, 1), []string{first.Bundle})
			if len(lost) == 2 {
				resp.WantProblem(409, api.CodeBaseMissing)
				if len(offered) > 0 || n.State().BuildCount() != 1 {
					t.Errorf("offered %q, and there are %d builds", offered, n.State().BuildCount())
				}
				return
			}
			var second api.PushResult
			resp.Want(201).Decode(&second)
			b, _ := n.State().Build(second.Build.ID)
			if bases := b.Commit.BundleBases; len(offered) != 1 || len(bases) != 1 || len(bases[0].Holders) != 2 {
				t.Fatalf("offered %q, and the build has the bases %+v", offered, bases)
			}
			for _, id := range b.Commit.BundleBases[0].Holders {
				if !slices.Contains(w.Nodes[id].Bundles.Digests(), first.Bundle) {
					t.Errorf("holder %s lacks the base", id)
				}
			}
		})
	}
}
