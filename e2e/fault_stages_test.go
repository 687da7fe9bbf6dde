package e2e

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
	"github.com/codepr/narwhal/link"
)

// stagesLease is --lost-after in TestFaultAtEveryStage.
const stagesLease = 30 * time.Second

// TestFaultAtEveryStage kills or freezes the leader, a follower or the node that runs the jobs, while there is a
// build at every stage of its life cycle. Every build must pass exactly once.
func TestFaultAtEveryStage(t *testing.T) {
	t.Parallel()
	tc := cluster(t, testcluster.Options{
		Protocol: "file,http",
		Args: []string{
			"--suspect-after", "25s", "--lost-after", stagesLease.String(), "--cpu", "2", "--memory", "2Gi",
			"--stop-grace", "1s",
		},
	})
	for target, role := range []string{"leader", "follower", "runner"} {
		t.Run(role+" is killed", func(t *testing.T) { injectFault(t, tc, syscall.SIGKILL, target) })
		t.Run(role+" is frozen", func(t *testing.T) { injectFault(t, tc, syscall.SIGSTOP, target) })
	}
	wantAgreement(t, tc)
}

// injectFault brings one build to each stage on one node, the runner. It then sends sig to the leader (target 0), a
// follower (1) or the runner (2).
func injectFault(t *testing.T, tc *testcluster.Cluster, sig syscall.Signal, target int) {
	leaderNode := leader(t, tc)
	others := slices.DeleteFunc(slices.Clone(tc.Nodes), func(n *testcluster.Node) bool { return n == leaderNode })
	runner, victim := others[1], []*testcluster.Node{leaderNode, others[0], others[1]}[target]
	healthy := others[0] // serves the test's requests
	if victim == healthy {
		healthy = leaderNode
	}
	before := buildsAtLeader(t, tc)
	sb := &stagedBuilds{client: nodeClient(t, healthy), repo: repository(t), ran: newLedger(t), gateDir: t.TempDir()}
	longestPause := measurePauses(t, runner)
	sb.arrange(t, runner, leaderNode, others[0])

	if sig == syscall.SIGKILL {
		must(t, victim.Kill())
	} else {
		must(t, victim.Signal(sig))
	}
	if victim != runner {
		must(t, runner.Signal(syscall.SIGCONT))
	}
	if victim == leaderNode {
		awaitNewLeader(t, tc, leaderNode)
	}
	for _, n := range tc.Nodes {
		_, err := sb.client.Resume(deadline(t, waitTimeout), string(n.ID))
		must(t, err)
	}
	for _, stage := range sb.builds {
		sb.release(t, stage.name)
	}
	for _, stage := range sb.builds {
		sb.finish(t, stage)
	}
	if sig == syscall.SIGKILL {
		must(t, victim.Start(deadline(t, waitTimeout)))
	} else {
		must(t, victim.Signal(syscall.SIGCONT))
	}
	settle(t, tc)
	// arrange freezes the runner briefly. The runner's lease counts from its last heartbeat before the freeze.
	lost := []*testcluster.Node{victim}
	if pause := longestPause(); victim != runner && link.DefaultBeat+pause > stagesLease {
		t.Logf("%s was paused for %s, so its lease may have expired", runner.Name, pause)
		lost = append(lost, runner)
	}
	for _, stage := range sb.builds {
		before = append(before, stage.build)
		sb.check(t, stage, lost)
	}
	wantBuilds(t, tc, before)
}

// stagedBuilds is a set of builds that each wait at a different stage.
type stagedBuilds struct {
	client  *client.Client
	repo    *testcluster.Repository
	ran     ledger // "BUILD ATTEMPT" when a step starts, "STAGE over" when it ends
	gateDir string // holds the files that the steps wait for
	builds  []stage
}

type stage struct {
	name  string
	build fsm.BuildID
}

// arrange brings one build to each stage on runner, and returns with the runner frozen. The runner has then not
// confirmed one assigned job, and has not reported the results of two other jobs.
func (sb *stagedBuilds) arrange(t *testing.T, runner *testcluster.Node, others ...*testcluster.Node) {
	t.Helper()
	for _, n := range others {
		sb.drain(t, n)
	}
	const group = "concurrency: {group: parade}\n"
	inStep := sb.start(t, "in a step", group, "")
	sb.awaitStep(t, inStep)
	planned := sb.start(t, "planned", group, "")
	between := sb.start(t, "between steps", "", "  - {name: deploy, when: manual, command: 'true'}\n")
	assigned := sb.start(t, "assigned", "when: manual\n", "")
	uploads := sb.start(t, "uploading", "artifacts: {paths: [big]}\n", "  - command: head -c 5000000 /dev/urandom > big\n")
	finishes := sb.start(t, "finishing", "", "")
	ends := sb.start(t, "sealing the log", "", "")
	sb.awaitJob(t, planned, func(j api.Job) bool { return j.Status == fsm.Queued })
	sb.awaitJob(t, assigned, func(j api.Job) bool { return j.Status == fsm.Held })
	sb.release(t, "between steps")
	sb.awaitJob(t, between, func(j api.Job) bool { return len(j.Waiting) == 1 })
	sb.awaitStep(t, uploads)
	sb.awaitStep(t, finishes)
	sb.release(t, "sealing the log")
	wantStatus(t, awaitEnd(t, sb.client, ends), fsm.Passed)
	sb.startFetching(t, "fetching")

	must(t, runner.Signal(syscall.SIGSTOP))
	_, err := sb.client.Approve(deadline(t, waitTimeout), fsm.JobID{Build: assigned, Seq: 1})
	must(t, err)
	sb.awaitJob(t, assigned, func(j api.Job) bool { return j.Status == fsm.Assigned })
	for _, name := range []string{"uploading", "finishing"} {
		sb.release(t, name)
		await(t, name, func(context.Context) (bool, error) { return sb.ran.count(t, name+" over") == 1, nil })
	}
	sb.drain(t, runner)
	sb.start(t, "accepted", "", "")
}

// startFetching starts a build whose git server does not respond until the stage is released. It returns once a node
// has requested the repository.
func (sb *stagedBuilds) startFetching(t *testing.T, name string) {
	t.Helper()
	requested := make(chan struct{})
	once := sync.OnceFunc(func() { close(requested) })
	server := newForgeWithMiddleware(t, func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			once()
			if testcluster.Await(t.Context(), "the stage to be released", func(context.Context) (bool, error) {
				_, err := os.Stat(filepath.Join(sb.gateDir, name))
				return err == nil, nil
			}) == nil {
				next.ServeHTTP(w, r)
			}
		})
	})
	r := server.repository(t, sb.repo.Name+"-slow") // each server needs its own name
	b, err := sb.client.CreateBuild(deadline(t, waitTimeout), api.NewBuild{
		Repo: r.Name, CloneURL: server.url + "/" + r.Name + ".git", SHA: commit(t, r, sb.file(name, "", "")), Ref: "refs/heads/main",
	}, client.NewKey())
	must(t, err)
	sb.builds = append(sb.builds, stage{name, b.ID})
	select {
	case <-requested:
	case <-deadline(t, waitTimeout).Done():
		t.Fatal("no node requested the repository for " + name)
	}
}

func (sb *stagedBuilds) drain(t *testing.T, n *testcluster.Node) {
	t.Helper()
	_, err := sb.client.Drain(deadline(t, waitTimeout), string(n.ID))
	must(t, err)
}

// start creates a build whose step prints some lines, waits until the stage is released, and prints some more.
func (sb *stagedBuilds) start(t *testing.T, name, jobFields, extraSteps string) fsm.BuildID {
	t.Helper()
	b := trigger(t, sb.client, sb.repo, commit(t, sb.repo, sb.file(name, jobFields, extraSteps)))
	sb.builds = append(sb.builds, stage{name, b.ID})
	return b.ID
}

func (sb *stagedBuilds) file(name, jobFields, extraSteps string) string {
	return strings.NewReplacer("SIGN", filepath.Join(sb.gateDir, name), "STAGE", name).Replace(sb.ran.file(smallJob + jobFields + `
steps:
  - command: |
      echo "$NARWHAL_BUILD $NARWHAL_ATTEMPT" >> LEDGER
      for i in 1 2 3 4 5; do echo "line $i"; done
      while [ ! -e "SIGN" ]; do sleep 0.05; done
      for i in 6 7 8 9; do echo "line $i"; done
      echo "STAGE over" >> LEDGER
` + extraSteps))
}

func (sb *stagedBuilds) release(t *testing.T, name string) {
	t.Helper()
	must(t, os.WriteFile(filepath.Join(sb.gateDir, name), nil, 0o600))
}

// awaitStep waits until a build's step is running.
func (sb *stagedBuilds) awaitStep(t *testing.T, id fsm.BuildID) {
	t.Helper()
	await(t, "a step to start", func(context.Context) (bool, error) { return sb.ran.count(t, fmt.Sprintf("%d 1", id)) == 1, nil })
}

// awaitJob waits until done returns true for the build's job.
func (sb *stagedBuilds) awaitJob(t *testing.T, id fsm.BuildID, done func(api.Job) bool) {
	t.Helper()
	awaitBuild(t, sb.client, id, "it reaches its stage", func(b api.Build) bool {
		j, ok := findJob(b, "build")
		return ok && done(j)
	})
}

// finish follows a build to its end, and approves its manual step.
func (sb *stagedBuilds) finish(t *testing.T, s stage) {
	t.Helper()
	var last api.Build
	err := sb.client.FollowBuild(deadline(t, waitTimeout), s.build, func(b api.Build) error {
		last = b
		j, ok := findJob(b, "build")
		if !ok || len(j.Waiting) == 0 {
			return nil
		}
		_, err := sb.client.DecideStep(deadline(t, waitTimeout), j.ID, len(j.Attempts), "deploy", true)
		var problem *api.Problem
		if errors.As(err, &problem) && problem.Status < 500 { // the attempt was lost, or is already approved
			return nil
		}
		return err
	})
	if err != nil {
		t.Fatalf("%s: %v: %s", s.name, err, summarize(last))
	}
}

// check verifies that a build passed exactly once and has a complete log.
func (sb *stagedBuilds) check(t *testing.T, s stage, lost []*testcluster.Node) {
	t.Helper()
	b, err := sb.client.Build(deadline(t, waitTimeout), s.build)
	must(t, err)
	if b.Status != fsm.Passed {
		t.Errorf("%s: %s", s.name, summarize(b))
		return
	}
	checkAttempts(t, b, lost, sb.ran)
	const wantLog = "line 1\nline 2\nline 3\nline 4\nline 5\nline 6\nline 7\nline 8\nline 9\n"
	if text := logText(t, sb.client, job(t, b, "build").ID); !strings.Contains(text, wantLog) || strings.Count(text, "line ") != 9 {
		t.Errorf("%s: the log of build %d is\n%s", s.name, s.build, text)
	}
}
