package fsm

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/pipeline"
)

// workerFixture is a state with the member n1, which plans the builds.
type workerFixture struct{ *removalFixture }

func newWorkerFixture(t *testing.T) workerFixture {
	f := workerFixture{&removalFixture{t, newCurrentState()}}
	f.apply(registerN1, nil)
	return f
}

func newWorkerToken(name string, trust ...TrustLevel) *WorkerToken {
	return &WorkerToken{Digest: tokenDigest(name), Name: name, Trust: trust, SingleUse: len(trust) > 1, By: "alice"}
}

func addWorkerToken(t *WorkerToken) Command {
	return Command{ChangeWorkerToken: &ChangeWorkerToken{Add: t}}
}

func useWorkerToken(t *WorkerToken, id NodeID) Command {
	return Command{ChangeWorkerToken: &ChangeWorkerToken{Use: t.ID(), Worker: id}}
}

func revokeWorkerToken(t *WorkerToken) Command {
	return Command{ChangeWorkerToken: &ChangeWorkerToken{Revoke: t.ID(), By: "alice"}}
}

func registerWorker(t *WorkerToken, id NodeID) Command {
	return Command{UpsertNode: &UpsertNode{Node: Node{
		ID: id, Incarnation: 1, Capacity: pipeline.Resources{CPU: 4000, Memory: 8 << 30}, Worker: &Worker{Token: t.ID()},
	}}}
}

// join adds a token, and a worker that uses it.
func (f workerFixture) join(t *WorkerToken, id NodeID) {
	f.t.Helper()
	f.apply(addWorkerToken(t), nil)
	if t.SingleUse {
		f.apply(useWorkerToken(t, id), nil)
	}
	f.apply(registerWorker(t, id), nil)
}

// queue adds a build of the level fork or repository, and returns its queued job.
func (f workerFixture) queue(repo string, level TrustLevel, loss pipeline.NodeLoss) JobID {
	f.t.Helper()
	key := fmt.Sprint(f.Index())
	commit := Commit{Repo: repo, SHA: key, Ref: "refs/heads/" + key, Event: EventPush, Fork: level == TrustFork}
	f.apply(Command{AddBuild: &AddBuild{Key: key, Commit: commit}}, nil)
	b, _ := f.BuildByKey(key)
	f.assign(JobID{Build: b.ID}, "n1", nil)
	f.finish(JobID{Build: b.ID}, Outcome{Status: Passed, Plan: plan("test", 1000, loss)})
	return JobID{Build: b.ID, Seq: 1}
}

func (f workerFixture) assign(id JobID, to NodeID, want error) {
	f.t.Helper()
	j, _ := f.Job(id)
	f.apply(Command{AssignJob: &AssignJob{Job: id, N: len(j.Attempts) + 1, Node: to, Incarnation: 1}}, want)
}

func (f workerFixture) ref(id JobID) AttemptRef {
	j, _ := f.Job(id)
	a, _ := j.Current()
	return j.Ref(a)
}

func (f workerFixture) finish(id JobID, o Outcome) {
	f.t.Helper()
	f.apply(Command{FinishAttempt: &FinishAttempt{Ref: f.ref(id), Outcome: o}}, nil)
}

func (f workerFixture) has(id NodeID) bool {
	_, ok := f.Node(id)
	return ok
}

// reload replaces the state with a copy from its snapshot.
func (f workerFixture) reload() {
	f.t.Helper()
	var snapshot bytes.Buffer
	_, err := f.WriteTo(&snapshot)
	if err == nil {
		f.State, err = Restore(&snapshot)
	}
	if err != nil {
		f.t.Fatal(err)
	}
}

func TestWorkerClaims(t *testing.T) {
	f, token := newWorkerFixture(t), newWorkerToken("office", TrustFork)
	token.Labels, token.Allow = map[string]string{"disk": "ssd", "arch": "arm64"}, pipeline.Allowlist{"docker", "gpus"}
	f.apply(addWorkerToken(token), nil)
	f.apply(Command{UpsertNode: &UpsertNode{Node: Node{
		ID: "worker_0123456789", Name: "rack-1", Executor: "root", Version: "v1\x1b[2J", PlanOnly: true, Placed: 7,
		Labels:      map[string]string{"os": "linux", "arch": "amd64", "node": "rack-1", "disk": "hdd", "zone": "dmz"},
		ReservedFor: []string{"acme/api:production"}, Allow: pipeline.Allowlist{"privileged", "gpus"},
		Worker: &Worker{Token: token.ID(), HadJob: true},
	}}}, nil)
	n, _ := f.Node("worker_0123456789")
	want := map[string]string{"os": "linux", "arch": "arm64", "node": "office-456789", "disk": "ssd"}
	if n.Name != "office-456789" || !maps.Equal(n.Labels, want) || !slices.Equal(n.Allow, pipeline.Allowlist{"gpus"}) {
		t.Errorf("got the name %s, the labels %v and the capabilities %v", n.Name, n.Labels, n.Allow)
	}
	if n.Executor != "docker" || n.Version != "unknown" || n.PlanOnly || n.ReservedFor != nil || n.Worker.HadJob {
		t.Errorf("a claim was kept: %+v, %+v", n, n.Worker)
	}
	if again := token.Registration(*n); !n.SameRegistration(&again) {
		t.Errorf("the same claims give another registration: %+v", again)
	}
}

func TestWorkerGetsTheCapabilitiesThatBothSidesAllow(t *testing.T) {
	for _, c := range []struct{ token, worker, want string }{
		{"volumes=/srv/cache/:rw", "volumes=/srv/cache", "volumes=/srv/cache"},
		{"volumes=/srv", "volumes=/srv/a volumes=/srv/b:ro volumes=/srv2", "volumes=/srv/a volumes=/srv/b:ro"},
		{"volumes=/srv/a docker", "volumes=/srv gpus", "volumes=/srv/a"},
		{"volumes=/srv:ro", "volumes=/srv volumes=/srv/a", "volumes=/srv/a:ro volumes=/srv:ro"},
		{"volumes=/srv", "volumes=/srv/../etc devices=/dev/kvm", ""},
	} {
		token := newWorkerToken("office", TrustFork)
		token.Allow = strings.Fields(c.token)
		n := token.Registration(Node{ID: "worker_1", Allow: strings.Fields(c.worker)})
		if got := strings.Join(n.Allow, " "); got != c.want {
			t.Errorf("token %q, worker %q: got %q, want %q", c.token, c.worker, got, c.want)
		}
	}
}

func TestWorkerRegistrationIsRejected(t *testing.T) {
	f, token, other := newWorkerFixture(t), newWorkerToken("a", TrustFork), newWorkerToken("b", TrustProtected)
	f.apply(registerWorker(token, "worker_1"), ErrNodeRemoved)
	f.join(token, "worker_1")
	f.apply(addWorkerToken(other), nil)
	f.apply(registerWorker(other, "worker_1"), ErrNodeRemoved)
	f.apply(registerWorker(token, "n1"), ErrInvalid)
	f.apply(Command{UpsertNode: &UpsertNode{Node: Node{ID: "worker_1", Incarnation: 1}}}, ErrInvalid)
	f.apply(Command{RemoveDeadNode: &RemoveDeadNode{Node: "worker_1"}}, nil)
	f.apply(registerWorker(token, "worker_1"), ErrNodeRemoved)
}

func TestWorkerGetsOnlyTheJobsOfItsToken(t *testing.T) {
	f, token := newWorkerFixture(t), newWorkerToken("office", TrustRepository)
	token.Repos = []string{"acme/*"}
	f.join(token, "worker_1")
	f.assign(f.queue("acme/api", TrustFork, ""), "worker_1", ErrNodeChanged)
	f.assign(f.queue("other/api", TrustRepository, ""), "worker_1", ErrNodeChanged)
	f.apply(Command{AddBuild: &AddBuild{Key: "k", Commit: Commit{Repo: "acme/api", SHA: "a"}}}, nil)
	f.assign(JobID{Build: 3}, "worker_1", ErrNodeChanged) // a plan job
	for range 2 {
		f.assign(f.queue("acme/api", TrustRepository, ""), "worker_1", nil)
	}
}

func TestPlanOnlyNode(t *testing.T) {
	f := newWorkerFixture(t)
	planOnly := *registerN1.UpsertNode
	planOnly.Node.PlanOnly = true
	f.apply(Command{UpsertNode: &planOnly}, nil)
	f.assign(f.queue("acme/api", TrustRepository, ""), "n1", ErrNodeChanged)
}

func TestEphemeralWorker(t *testing.T) {
	for _, byToken := range []bool{true, false} {
		f, token := newWorkerFixture(t), newWorkerToken("once", TrustFork)
		token.Ephemeral = byToken
		hello := registerWorker(token, "worker_1")
		hello.UpsertNode.Node.Worker.Ephemeral = !byToken
		f.apply(addWorkerToken(token), nil)
		f.apply(hello, nil)
		first, second := f.queue("acme/api", TrustFork, ""), f.queue("acme/api", TrustFork, "")
		f.assign(first, "worker_1", nil)
		f.assign(second, "worker_1", ErrNodeChanged)
		if j, _ := f.Job(first); f.WorkerRefusal(token, j) != "" {
			t.Error("the worker may not run its own job")
		}
		f.finish(first, Outcome{Status: Passed})
		f.reload()
		f.apply(hello, nil)
		f.assign(second, "worker_1", ErrNodeChanged)
	}
}

func TestWorkerIdleTime(t *testing.T) {
	f, now := newWorkerFixture(t), time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	wait := func() {
		now = now.Add(time.Minute)
		f.apply(Command{At: now, AckEvents: &AckEvents{}}, nil)
	}
	wantIdleSince := func(want time.Time) {
		t.Helper()
		if n, _ := f.Node("worker_1"); !n.Worker.IdleSince.Equal(want) {
			t.Errorf("idle since %v, want %v", n.Worker.IdleSince, want)
		}
	}
	token := newWorkerToken("office", TrustFork)
	wait()
	f.join(token, "worker_1")
	wait()
	f.apply(registerWorker(token, "worker_1"), nil)
	wantIdleSince(now.Add(-time.Minute))
	first, second := f.queue("acme/api", TrustFork, ""), f.queue("acme/api", TrustFork, "")
	f.assign(first, "worker_1", nil)
	f.assign(second, "worker_1", nil)
	f.finish(first, Outcome{Status: Passed})
	wantIdleSince(time.Time{})
	wait()
	f.finish(second, Outcome{Status: Passed})
	wantIdleSince(now)
}

// Workers come and go all the time, so only the actions of admins are audited.
func TestWorkerAuditEvents(t *testing.T) {
	f, token := newWorkerFixture(t), newWorkerToken("office", TrustFork)
	f.join(token, "worker_000001")
	f.apply(Command{DrainNode: &DrainNode{Node: "worker_000001", Drain: true, By: ByCluster}}, nil)
	f.apply(Command{DrainNode: &DrainNode{Node: "worker_000001", By: "alice"}}, nil)
	f.apply(Command{RemoveNode: &RemoveNode{Node: "worker_000001"}}, nil)
	f.apply(revokeWorkerToken(token), nil)
	var got []string
	for e := range f.AuditEvents(0) {
		got = append(got, fmt.Sprint(e.By, " ", e.Did, " ", e.On))
	}
	const want = "alice worker_token_revoked office; alice node_resumed office-000001 (worker_000001); " +
		"alice worker_token_created office"
	if strings.Join(got, "; ") != want {
		t.Errorf("got %q, want %s", got, want)
	}
}

// A removed member still has the cluster's keys, so its record matters more than that of a worker.
func TestRemovedWorkersDoNotEvictRemovedMembers(t *testing.T) {
	f := newWorkerFixture(t)
	f.apply(Command{RemoveDeadNode: &RemoveDeadNode{Node: "n1"}}, nil)
	for i := range maxRemovedNodes {
		f.apply(Command{RemoveDeadNode: &RemoveDeadNode{Node: NodeID(fmt.Sprint("worker_", i))}}, nil)
	}
	if !f.NodeRemoved("n1") || f.NodeRemoved("worker_0") || len(f.RemovedNodes()) != maxRemovedNodes {
		t.Errorf("the oldest removed nodes are %v", f.RemovedNodes()[:2])
	}
}
