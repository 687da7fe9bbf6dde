package fsm

import (
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/pipeline"
)

func TestInvalidWorkerTokens(t *testing.T) {
	for name, change := range map[string]func(*WorkerToken){
		"short digest":        func(t *WorkerToken) { t.Digest = t.Digest[:4] },
		"no name":             func(t *WorkerToken) { t.Name = "" },
		"upper case":          func(t *WorkerToken) { t.Name = "Office" },
		"long name":           func(t *WorkerToken) { t.Name = strings.Repeat("a", 51) },
		"no level":            func(t *WorkerToken) { t.Trust = nil },
		"unknown level":       func(t *WorkerToken) { t.Trust = []TrustLevel{"root"} },
		"reusable, two":       func(t *WorkerToken) { t.Trust = []TrustLevel{TrustFork, TrustProtected} },
		"level twice":         func(t *WorkerToken) { t.Trust, t.SingleUse = []TrustLevel{TrustFork, TrustFork}, true },
		"label node":          func(t *WorkerToken) { t.Labels = map[string]string{"node": "n1"} },
		"label without a key": func(t *WorkerToken) { t.Labels = map[string]string{"": "x"} },
		"control character":   func(t *WorkerToken) { t.Labels = map[string]string{"a": "\x1b"} },
		"repository":          func(t *WorkerToken) { t.Repos = []string{""} },
		"capability":          func(t *WorkerToken) { t.Allow = pipeline.Allowlist{"all"} },
	} {
		t.Run(name, func(t *testing.T) {
			token := newWorkerToken("office", TrustFork)
			change(token)
			newWorkerFixture(t).apply(addWorkerToken(token), ErrInvalid)
		})
	}
}

func TestAddWorkerToken(t *testing.T) {
	f, token := newWorkerFixture(t), newWorkerToken("office", TrustFork)
	f.apply(addWorkerToken(token), nil)
	sameName, sameDigest, wider := *token, *token, *token
	sameName.Digest, sameDigest.Name, wider.Trust = tokenDigest("other"), "other", []TrustLevel{TrustProtected}
	f.apply(addWorkerToken(&sameName), ErrTokenConflict)
	f.apply(addWorkerToken(&sameDigest), ErrTokenConflict)
	f.apply(addWorkerToken(&wider), nil)
	if all := slices.Collect(f.WorkerTokens()); len(all) != 1 || all[0].Trust[0] != TrustFork {
		t.Errorf("a repeated command changed the tokens: %+v", all)
	}
	newRemovalFixture(t, stateversion.Outcomes-1, "").apply(addWorkerToken(token), ErrVersionTooNew)
}

func TestSingleUseWorkerToken(t *testing.T) {
	f, token := newWorkerFixture(t), newWorkerToken("vm", TrustFork, TrustRepository)
	f.apply(addWorkerToken(token), nil)
	f.apply(registerWorker(token, "worker_1"), ErrNodeRemoved)
	f.apply(useWorkerToken(token, "n1"), ErrInvalid)
	f.join(token, "worker_1")
	f.join(token, "worker_1") // each command can be repeated
	f.apply(useWorkerToken(token, "worker_2"), ErrInvalid)
	f.apply(registerWorker(token, "worker_2"), ErrNodeRemoved)
	if n, _ := f.Node("worker_1"); n.Name != "vm" {
		t.Errorf("the worker has the name %s, want that of its token", n.Name)
	}
	reusable := newWorkerToken("office", TrustFork)
	f.apply(addWorkerToken(reusable), nil)
	f.apply(useWorkerToken(reusable, "worker_3"), ErrInvalid)
}

// The binding and the one job of an ephemeral worker outlast the worker's record.
func TestFirstJobBindsWorkerToken(t *testing.T) {
	for _, ephemeral := range []bool{false, true} {
		f, token := newWorkerFixture(t), newWorkerToken("vm", TrustRepository, TrustFork)
		token.Ephemeral = ephemeral
		f.join(token, "worker_1")
		first, higher := f.queue("acme/api", TrustFork, ""), f.queue("acme/api", TrustRepository, "")
		f.assign(first, "worker_1", nil)
		f.assign(higher, "worker_1", ErrNodeChanged)
		f.finish(first, Outcome{Status: Passed})
		f.apply(Command{RemoveNode: &RemoveNode{Node: "worker_1"}}, nil)
		f.reload()
		f.join(token, "worker_1")
		f.assign(higher, "worker_1", ErrNodeChanged)
		var want error
		if ephemeral {
			want = ErrNodeChanged
		}
		f.assign(f.queue("acme/api", TrustFork, ""), "worker_1", want)
	}
}

// The backup may be older than the job that has bound a token.
func TestRestoreRevokesUnboundWorkerTokens(t *testing.T) {
	f := newWorkerFixture(t)
	unbound, bound := newWorkerToken("a", TrustFork, TrustRepository), newWorkerToken("b", TrustFork, TrustRepository)
	f.join(unbound, "worker_a")
	f.join(bound, "worker_b")
	f.join(newWorkerToken("c", TrustFork), "worker_c")
	f.assign(f.queue("acme/api", TrustFork, ""), "worker_b", nil)
	f.apply(Command{RaiseEpoch: &RaiseEpoch{Epoch: 2}}, nil)
	if _, kept := f.WorkerToken(unbound.ID()); kept || f.has("worker_a") || !f.has("worker_b") || !f.has("worker_c") {
		t.Errorf("tokens after the restore: %+v", slices.Collect(f.WorkerTokens()))
	}
}

func TestRevokeWorkerToken(t *testing.T) {
	f, token := newWorkerFixture(t), newWorkerToken("office", TrustFork)
	for _, id := range []NodeID{"worker_idle", "worker_busy", "worker_exclusive"} {
		f.join(token, id)
	}
	f.join(newWorkerToken("other", TrustFork), "worker_other")
	moved, exclusive := f.queue("acme/api", TrustFork, ""), f.queue("acme/api", TrustFork, pipeline.NodeLossFail)
	f.assign(moved, "worker_busy", nil)
	f.assign(exclusive, "worker_exclusive", nil)
	late := Command{FinishAttempt: &FinishAttempt{Ref: f.ref(moved), Outcome: Outcome{Status: Passed}}}

	f.apply(revokeWorkerToken(token), nil)
	f.apply(revokeWorkerToken(token), nil)
	if f.has("worker_idle") || f.has("worker_busy") || !f.has("worker_exclusive") || !f.has("worker_other") {
		t.Errorf("nodes after the revocation: %+v", slices.Collect(f.Nodes()))
	}
	if j, _ := f.Job(moved); j.Status != Queued || j.Attempts[0].WorkerName != "office-r_busy" {
		t.Errorf("got %s with the worker %q, want a queued job", jobLine(j), j.Attempts[0].WorkerName)
	}
	if j, _ := f.Job(exclusive); !j.Status.Placed() {
		t.Errorf("got %s, which may run twice at once", jobLine(j))
	}
	f.apply(late, ErrStale)
	f.reload()
	f.assign(moved, "worker_exclusive", ErrNodeChanged)

	successor := *token
	successor.Digest = tokenDigest("successor")
	f.apply(addWorkerToken(&successor), nil)
	f.apply(registerWorker(token, "worker_busy"), ErrNodeRemoved)
	f.assign(moved, "worker_exclusive", ErrNodeChanged)
}

func TestRevocationIsNoLostNode(t *testing.T) {
	f := newWorkerFixture(t)
	id := f.queue("acme/api", TrustFork, "")
	for _, name := range []string{"first", "second"} {
		token, worker := newWorkerToken(name, TrustFork), NodeID(workerPrefix+name)
		f.join(token, worker)
		f.assign(id, worker, nil)
		f.apply(Command{StartAttempt: &StartAttempt{Ref: f.ref(id)}}, nil)
		f.apply(revokeWorkerToken(token), nil)
	}

	if j, _ := f.Job(id); j.Status != Queued || j.Losses() != 0 {
		t.Errorf("got %s with %d lost nodes, want a queued job with none", jobLine(j), j.Losses())
	}
	f.reload()
}

func TestWorkerTokenFollowsRename(t *testing.T) {
	f, token := newWorkerFixture(t), newWorkerToken("office", TrustFork)
	token.Repos = []string{"acme/old", "other/*"}
	f.apply(Command{AddRepo: &AddRepo{Name: "acme/old", CloneURL: "https://git.example/acme/old", By: "alice"}}, nil)
	f.apply(addWorkerToken(token), nil)
	f.apply(Command{RenameRepo: &RenameRepo{From: "acme/old", To: "acme/new", By: "alice"}}, nil)
	if got, _ := f.WorkerToken(token.ID()); !slices.Equal(got.Repos, []string{"acme/new", "other/*"}) {
		t.Errorf("repositories after the rename: %v", got.Repos)
	}
	if token.Repos[0] != "acme/old" {
		t.Error("the rename changed the earlier state")
	}
}
