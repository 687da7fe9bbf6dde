package sched

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

var allowsEngine = pipeline.Allowlist{"engine"}

func addNode(name string, change func(*fsm.Node)) fsm.Command {
	n := hello(name, 1).Node
	n.Labels = map[string]string{"node": name}
	change(&n)
	return fsm.Command{UpsertNode: &fsm.UpsertNode{Node: n}}
}

// engineWorker returns the commands that add the worker "worker_w", which allows engine.
func engineWorker(level fsm.TrustLevel, ephemeral bool) []fsm.Command {
	token := workerToken("ci", level)
	token.Allow = allowsEngine
	token.Ephemeral = ephemeral

	n := hello("worker_w", 1).Node
	n.Allow = allowsEngine
	return []fsm.Command{addToken(token), {UpsertNode: &fsm.UpsertNode{Node: token.Registration(n)}}}
}

func connectedFleet(s *fsm.State) Fleet {
	fleet := make(Fleet)
	for n := range s.Nodes() {
		fleet[n.ID] = Presence{Incarnation: 1, Connected: true}
	}
	return fleet
}

func TestPrivateEngine(t *testing.T) {
	engineNode := []fsm.Command{addNode("x", func(n *fsm.Node) { n.Allow = allowsEngine })}
	drained := append(slices.Clone(engineNode), fsm.Command{DrainNode: &fsm.DrainNode{Node: "x", Drain: true}})
	small := []fsm.Command{addNode("x", func(n *fsm.Node) { n.Allow, n.Capacity.Memory = allowsEngine, 1<<20 })}
	reserved := []fsm.Command{addNode("x", func(n *fsm.Node) { n.Allow, n.ReservedFor = allowsEngine, []string{"acme/web"} })}
	process := append(slices.Clone(engineNode), addNode("p", func(n *fsm.Node) { n.Executor = "process" }))
	expired := workerToken("ci", fsm.TrustProtected)
	expired.Allow = allowsEngine
	expired.Expires = time.Unix(1, 0)
	pool := []fsm.Command{{SetPools: &fsm.SetPools{Pools: []fsm.PoolSpec{{
		Name: "vm", Trust: []fsm.TrustLevel{fsm.TrustProtected}, Executor: "docker", Max: 1, Allow: allowsEngine,
		Size: pipeline.Resources{CPU: 1000, Memory: 1 << 30},
	}}}}}

	for _, c := range []struct {
		name, grant string
		hosts       []fsm.Command // in addition to the node "n", which allows nothing
		change      func(*fsm.Commit)
		label       string
		node        fsm.NodeID // empty if the job waits
		noHost      bool       // it waits for a host to join
		engine      bool
		notice      string
	}{
		{name: "granted", grant: "engine", hosts: engineNode, change: onTopic, node: "x", engine: true},
		{name: "not granted", grant: "docker", hosts: engineNode, label: "x", node: "x"},
		{name: "not granted, so it does not wait", grant: "none", hosts: drained, node: "n"},
		{name: "protected ref", grant: "engine:protected", hosts: engineNode, node: "x", engine: true},
		{name: "other ref", grant: "engine:protected", hosts: engineNode, change: onTopic, label: "x", node: "x",
			notice: "restricted to refs/heads/main"},
		{name: "drained host", grant: "engine", hosts: drained},
		{name: "pool", grant: "engine", hosts: pool},
		{name: "worker", grant: "engine", hosts: engineWorker(fsm.TrustProtected, false), node: "worker_w", engine: true},
		{name: "worker of another level", grant: "engine", hosts: engineWorker(fsm.TrustFork, true), node: "n", notice: "--allow engine"},
		{name: "between two ephemeral workers", grant: "engine", hosts: engineWorker(fsm.TrustProtected, true)[:1], noHost: true},
		{name: "token without the label", grant: "engine", hosts: append(engineWorker(fsm.TrustProtected, true)[:1], process[1]),
			label: "p", node: "p", notice: "without containers"},
		{name: "expired token", grant: "engine", hosts: []fsm.Command{addToken(expired)}, node: "n", notice: "--allow engine"},
		{name: "no host", grant: "engine", node: "n", notice: "--allow engine"},
		{name: "small host", grant: "engine", hosts: small, node: "n", notice: "--allow engine"},
		{name: "reserved host", grant: "engine", hosts: reserved, node: "n", notice: "--allow engine"},
		{name: "process host", grant: "engine", hosts: process, label: "p", node: "p", notice: "without containers"},
		{name: "fork on a node", grant: "engine", hosts: engineNode, change: asFork, label: "x", node: "x", notice: "ephemeral"},
		{name: "fork on a lasting worker", grant: "engine", hosts: engineWorker(fsm.TrustFork, false), change: asFork,
			label: "ci-rker_w", node: "worker_w", notice: "ephemeral"},
		{name: "fork on an ephemeral worker", grant: "engine", hosts: engineWorker(fsm.TrustFork, true), change: asFork,
			node: "worker_w", engine: true},
		{name: "fork with a protected grant", grant: "engine:protected", hosts: engineWorker(fsm.TrustFork, true), change: asFork,
			label: "ci-rker_w", node: "worker_w", notice: "without :protected"},
	} {
		t.Run(c.name, func(t *testing.T) {
			spec := pipeline.Job{Resources: pipeline.Resources{Memory: 1 << 28}}
			if c.label != "" {
				spec.Labels = map[string]string{"node": c.label}
			}
			l := planWithGrants(t, spec, nil, c.change, append(slices.Clone(c.hosts), grantCapabilities("", c.grant))...)
			s, _ := l.Watch()
			placed, _ := Plan(s, connectedFleet(s), time.Now())

			if c.node == "" {
				j, _ := s.Job(firstJob)
				reasons := Why(s, connectedFleet(s), time.Now(), j)[0]
				explains := func(r fsm.Reason) bool { return r.Node == "n" && strings.Contains(r.Message, "--allow engine") }
				noHost := reasons[len(reasons)-1].Code == fsm.ReasonNoNodes
				if len(placed) > 0 || !slices.ContainsFunc(reasons, explains) || noHost != c.noHost {
					t.Fatalf("placements %+v, reasons %+v", placed, reasons)
				}
				return
			}
			if len(placed) != 1 || placed[0].Node != c.node {
				t.Fatalf("placements %+v, want one on %s", placed, c.node)
			}

			l.mustPropose(t, fsm.Command{AssignJob: &placed[0]})
			s, _ = l.Watch()
			w := Work(s, fsm.AttemptRef{Job: firstJob, N: 1})
			notice := strings.Join(w.Notices, "\n")
			if w.Engine != c.engine || w.Refusal != "" || !strings.Contains(notice, c.notice) || (notice == "") != (c.notice == "") {
				t.Errorf("engine %t, refusal %q, notice %q", w.Engine, w.Refusal, notice)
			}
		})
	}
}

// Both builds have the trust level protected, but only the cluster's protected refs count for its grant.
func TestPlacementKeyHasTheEngine(t *testing.T) {
	widen := []fsm.SettingValue{{Name: fsm.ProtectedRefsSetting, Value: "refs/heads/*", AdminOf: "acme/api"}}
	grants := []fsm.Command{
		grantCapabilities("", "engine:protected"), {ChangeSettings: &fsm.ChangeSettings{Repo: "acme/api", Set: widen, By: "bob"}},
	}

	var keys []string
	for _, change := range []func(*fsm.Commit){nil, onTopic} {
		s, _ := planWithGrants(t, pipeline.Job{}, nil, change, grants...).Watch()
		b, _ := s.Build(1)
		j, _ := s.Job(firstJob)
		if s.Trust(b) != fsm.TrustProtected || (s.EngineHosts(j) != nil) != (change == nil) {
			t.Fatalf("%s has the level %s and the wrong grant", b.Commit.Ref, s.Trust(b))
		}
		keys = append(keys, s.PlacementKey(j))
	}
	if keys[0] == keys[1] {
		t.Error("the jobs have the same key")
	}
}

func TestAutomaticSizeFitsAHostWithAnEngine(t *testing.T) {
	small := addNode("x", func(n *fsm.Node) { n.Allow, n.Capacity.Memory = allowsEngine, 256<<20 })
	spec := pipeline.Job{AutoMemory: true, Resources: pipeline.Resources{Memory: 1 << 30}}
	s, _ := planWithGrants(t, spec, nil, nil, small, grantCapabilities("", "engine")).Watch()

	if placed, _ := Plan(s, connectedFleet(s), time.Now()); len(placed) != 1 || placed[0].Node != "x" {
		t.Errorf("placements %+v", placed)
	}
}

func TestPlanJobLearnsOfThePrivateEngine(t *testing.T) {
	for _, c := range []struct {
		grant, allow string
		want         bool
		noBuilder    bool
	}{
		{"engine", "engine", true, true},
		{"engine:protected", "engine", true, true},
		{"engine,image-build", "engine", true, true},
		{"engine,image-build", "engine,image-build", true, false},
		{"engine,image-build", "image-build", false, false},
		{"image-build:protected", "image-build", false, false},
		{"docker", "engine", false, true},
	} {
		l := planWithGrants(t, pipeline.Job{}, commaList(c.allow), nil, grantCapabilities("", c.grant))
		commit := fsm.Commit{SHA: "bbbb", Ref: "refs/heads/main", Event: fsm.EventPush}
		inRepo("acme/api")(&commit)
		if err := l.push(t.Context(), commit); err != nil {
			t.Fatal(err)
		}

		s, _ := l.Watch()
		w := Work(s, fsm.AttemptRef{Job: fsm.JobID{Build: 2}})
		a := w.Workflow.Actions
		if w.Engine || a.PrivateEngine != c.want || (a.Refused.PrivateEngine == "") != c.want || (a.Refused.Builder != "") != c.noBuilder {
			t.Errorf("%+v: engine %t, settings %+v", c, w.Engine, a)
		}
	}
}

func TestDenialOfDockerNamesThePrivateEngine(t *testing.T) {
	for grant, want := range map[string]bool{"engine": true, "gpus": false} {
		s, _ := planWithGrants(t, usesDocker, nil, nil, grantCapabilities("", grant)).Watch()
		j, _ := s.Job(firstJob)
		if j.Cause != fsm.CauseDenied || strings.Contains(j.Message, `remove "docker: true"`) != want {
			t.Errorf("%s: the job is %s: %s", grant, j.Status, j.Message)
		}
	}
}

func TestEarlierStateVersionRejectsNewPermissions(t *testing.T) {
	for _, entry := range []string{"engine", "docker=shared"} {
		token := workerToken("ci", fsm.TrustRepository)
		token.Allow = pipeline.Allowlist{entry}
		pool := fsm.PoolSpec{
			Name: "vm", Trust: token.Trust, Executor: "docker", Max: 1, Allow: token.Allow, Size: pipeline.Resources{CPU: 1, Memory: 1},
		}

		for _, version := range []uint{11, fsm.StateVersion} {
			_, results := fsm.Apply(fsm.New(), 1, 1, []fsm.Command{
				{RaiseVersion: &fsm.RaiseVersion{Version: version}}, addToken(token), {SetPools: &fsm.SetPools{Pools: []fsm.PoolSpec{pool}}},
			})
			if old := version == 11; (results[1].Err != nil) != old || (results[2].Err != nil) != old {
				t.Errorf("%s at version %d: %v, %v", entry, version, results[1].Err, results[2].Err)
			}
		}
	}
}

func TestWorkflowJobsTakeTurnsOnTheHostsEngine(t *testing.T) {
	ofWorkflow := func(docker *jobspec.Docker) pipeline.Job {
		return pipeline.Job{Workflow: &jobspec.Spec{File: "ci.yml", RunsIf: jobspec.Succeeded, Docker: docker}}
	}
	onHost := ofWorkflow(&jobspec.Docker{Engine: true})
	mountsSocket := ofWorkflow(nil)
	mountsSocket.Host = usesDocker.Host

	for allow, want := range map[string][]int{"docker": {1, 2, 4, 5}, "docker=shared": {1, 2, 3, 4, 5}} {
		list, _ := pipeline.ParseAllowlist([]string{allow})
		jobs := []pipeline.Job{usesDocker, onHost, mountsSocket, usesDocker, ofWorkflow(nil)}
		for i := range jobs {
			jobs[i].Name = fmt.Sprint(i)
		}
		l := planJobsWithGrants(t, jobs, list, nil, grantCapabilities("", "docker"))

		// A job that waits for its turn reserves no node, however long it has waited.
		round := func() (started []int) {
			s, _ := l.Watch()
			j, _ := s.Job(firstJob)
			placed, _ := Plan(s, connectedFleet(s), j.QueuedAt.Add(time.Hour))
			for _, p := range placed {
				l.mustPropose(t, fsm.Command{AssignJob: &p})
				started = append(started, int(p.Job.Seq))
			}
			return started
		}
		if first, second := round(), round(); !slices.Equal(first, want) || second != nil {
			t.Fatalf("%s: jobs %v started, and then %v", allow, first, second)
		}
		if allow != "docker" {
			continue
		}

		s, _ := l.Watch()
		holder, _ := s.Job(fsm.JobID{Build: 1, Seq: 2})
		waiting, _ := s.Job(fsm.JobID{Build: 1, Seq: 3})
		if why := Why(s, connectedFleet(s), time.Now(), waiting)[0][0]; why.Code != fsm.ReasonBusy || !strings.Contains(why.Message, "job 1.2") {
			t.Errorf("reason %+v", why)
		}

		l.mustPropose(t, fsm.Command{FinishAttempt: &fsm.FinishAttempt{
			Ref: holder.Ref(holder.Attempts[0]), Outcome: fsm.Outcome{Status: fsm.Passed},
		}})
		if started := round(); !slices.Equal(started, []int{3}) {
			t.Errorf("jobs %v started after the first turn", started)
		}
	}
}
