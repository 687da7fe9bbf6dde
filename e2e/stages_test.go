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

// stagesLease is --lost-after in TestStages.
const stagesLease = 30 * time.Second

// TestStages kills and stops the leader, a follower and the node that runs jobs, each while
// there is a build at every stage of its life. All end as if nothing had been, once.
func TestStages(t *testing.T) {
	t.Parallel()
	l := cluster(t, testcluster.Options{Protocol: "file,http", Args: []string{"--suspect-after", "25s", "--lost-after", stagesLease.String(), "--cpu", "2", "--memory", "2Gi", "--stop-grace", "1s"}})
	for whom, role := range []string{"the leader", "a follower", "the runner"} {
		t.Run(role+" is killed", func(t *testing.T) { strike(t, l, syscall.SIGKILL, whom) })
		t.Run(role+" is stopped", func(t *testing.T) { strike(t, l, syscall.SIGSTOP, whom) })
	}
	wantAgreement(t, l)
}

// strike brings a build to each stage, on one node, and strikes the leader (0), a follower
// (1) or that node (2).
func strike(t *testing.T, l *testcluster.Lab, s syscall.Signal, whom int) {
	led := leader(t, l)
	others := slices.DeleteFunc(slices.Clone(l.Nodes), func(n *testcluster.Node) bool { return n == led })
	runs, struck := others[1], []*testcluster.Node{led, others[0], others[1]}[whom]
	asked := others[0] // a node that is well
	if struck == asked {
		asked = led
	}
	before := buildsNow(t, l)
	p := &parade{client: nodeClient(t, asked), repo: repository(t), ran: newLedger(t), signs: t.TempDir()}
	longestPause := measurePauses(t, runs)
	p.arrange(t, runs, led, others[0])

	if s == syscall.SIGKILL {
		must(t, struck.Kill())
	} else {
		must(t, struck.Signal(s))
	}
	if struck != runs {
		must(t, runs.Signal(syscall.SIGCONT))
	}
	if struck == led {
		another(t, l, led)
	}
	for _, n := range l.Nodes {
		_, err := p.client.Resume(deadline(t, patience), string(n.ID))
		must(t, err)
	}
	for _, stage := range p.builds {
		p.sign(t, stage.name)
	}
	for _, stage := range p.builds {
		p.finish(t, stage)
	}
	if s == syscall.SIGKILL {
		must(t, struck.Start(deadline(t, patience)))
	} else {
		must(t, struck.Signal(syscall.SIGCONT))
	}
	settle(t, l)
	// arrange stops the runner for a moment. Its lease counts from the last heartbeat before that.
	lost := []*testcluster.Node{struck}
	if pause := longestPause(); struck != runs && link.DefaultBeat+pause > stagesLease {
		t.Logf("%s was paused for %s, so its lease may have expired", runs.Name, pause)
		lost = append(lost, runs)
	}
	for _, stage := range p.builds {
		before = append(before, stage.build)
		p.judge(t, stage, lost)
	}
	wantBuilds(t, l, before)
}

// parade is a row of builds, each of which waits at a stage.
type parade struct {
	client *client.Client
	repo   *testcluster.Repository
	ran    ledger // "BUILD ATTEMPT" for each step that has begun, "STAGE over" for those that have ended
	signs  string // the folder of what steps wait for
	builds []stage
}

type stage struct {
	name  string
	build fsm.BuildID
}

// arrange returns with a node at rest, which has all the builds: it has not confirmed one
// job, and not told what became of others.
func (p *parade) arrange(t *testing.T, runs *testcluster.Node, others ...*testcluster.Node) {
	t.Helper()
	for _, n := range others {
		p.drain(t, n)
	}
	const group = "concurrency: {group: parade}\n"
	inStep := p.begin(t, "in a step", group, "")
	p.begun(t, inStep)
	planned := p.begin(t, "planned", group, "")
	between := p.begin(t, "between steps", "", "  - {name: deploy, when: manual, command: 'true'}\n")
	assigned := p.begin(t, "assigned", "when: manual\n", "")
	uploads := p.begin(t, "uploading", "artifacts: {paths: [big]}\n", "  - command: head -c 5000000 /dev/urandom > big\n")
	finishes := p.begin(t, "finishing", "", "")
	ends := p.begin(t, "sealing the log", "", "")
	p.at(t, planned, func(j api.Job) bool { return j.Status == fsm.Queued })
	p.at(t, assigned, func(j api.Job) bool { return j.Status == fsm.Held })
	p.sign(t, "between steps")
	p.at(t, between, func(j api.Job) bool { return len(j.Waiting) == 1 })
	p.begun(t, uploads)
	p.begun(t, finishes)
	p.sign(t, "sealing the log")
	wantStatus(t, ended(t, p.client, ends), fsm.Passed)
	p.fetch(t, "fetching")

	must(t, runs.Signal(syscall.SIGSTOP))
	_, err := p.client.Approve(deadline(t, patience), fsm.JobID{Build: assigned, Seq: 1})
	must(t, err)
	p.at(t, assigned, func(j api.Job) bool { return j.Status == fsm.Assigned })
	for _, name := range []string{"uploading", "finishing"} {
		p.sign(t, name)
		await(t, name, func(context.Context) (bool, error) { return p.ran.count(t, name+" over") == 1, nil })
	}
	p.drain(t, runs)
	p.begin(t, "accepted", "", "")
}

// fetch begins a build whose file a node asks for at a server that answers at the stage's
// sign.
func (p *parade) fetch(t *testing.T, name string) {
	t.Helper()
	asked := make(chan struct{})
	once := sync.OnceFunc(func() { close(asked) })
	server := newForgeBehind(t, func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			once()
			if testcluster.Await(t.Context(), "the sign", func(context.Context) (bool, error) {
				_, err := os.Stat(filepath.Join(p.signs, name))
				return err == nil, nil
			}) == nil {
				next.ServeHTTP(w, r)
			}
		})
	})
	r := server.repository(t, p.repo.Name+"-slow") // each server needs its own name
	b, err := p.client.CreateBuild(deadline(t, patience), api.NewBuild{
		Repo: r.Name, CloneURL: server.url + "/" + r.Name + ".git", SHA: commit(t, r, p.file(name, "", "")), Ref: "refs/heads/main",
	}, client.NewKey())
	must(t, err)
	p.builds = append(p.builds, stage{name, b.ID})
	select {
	case <-asked:
	case <-deadline(t, patience).Done():
		t.Fatal("nobody has asked for " + name)
	}
}

func (p *parade) drain(t *testing.T, n *testcluster.Node) {
	t.Helper()
	_, err := p.client.Drain(deadline(t, patience), string(n.ID))
	must(t, err)
}

// begin asks for a build whose step prints some lines, waits for the stage's sign, and
// prints some more.
func (p *parade) begin(t *testing.T, name, head, more string) fsm.BuildID {
	t.Helper()
	b := trigger(t, p.client, p.repo, commit(t, p.repo, p.file(name, head, more)))
	p.builds = append(p.builds, stage{name, b.ID})
	return b.ID
}

func (p *parade) file(name, head, more string) string {
	return strings.NewReplacer("SIGN", filepath.Join(p.signs, name), "STAGE", name).Replace(p.ran.file(small + head + `
steps:
  - command: |
      echo "$NARWHAL_BUILD $NARWHAL_ATTEMPT" >> LEDGER
      for i in 1 2 3 4 5; do echo "line $i"; done
      while [ ! -e "SIGN" ]; do sleep 0.05; done
      for i in 6 7 8 9; do echo "line $i"; done
      echo "STAGE over" >> LEDGER
` + more))
}

func (p *parade) sign(t *testing.T, name string) {
	t.Helper()
	must(t, os.WriteFile(filepath.Join(p.signs, name), nil, 0o600))
}

// begun waits until a build's step runs.
func (p *parade) begun(t *testing.T, id fsm.BuildID) {
	t.Helper()
	await(t, "a step to begin", func(context.Context) (bool, error) { return p.ran.count(t, fmt.Sprintf("%d 1", id)) == 1, nil })
}

// at waits until a build's job stands as wanted.
func (p *parade) at(t *testing.T, id fsm.BuildID, stands func(api.Job) bool) {
	t.Helper()
	until(t, p.client, id, "its stage", func(b api.Build) bool {
		j, ok := find(b, "build")
		return ok && stands(j)
	})
}

// finish follows a build to its end, and approves what it asks for.
func (p *parade) finish(t *testing.T, s stage) {
	t.Helper()
	var last api.Build
	err := p.client.FollowBuild(deadline(t, patience), s.build, func(b api.Build) error {
		last = b
		j, ok := find(b, "build")
		if !ok || len(j.Waiting) == 0 {
			return nil
		}
		_, err := p.client.DecideStep(deadline(t, patience), j.ID, len(j.Attempts), "deploy", true)
		var refused *api.Problem
		if errors.As(err, &refused) && refused.Status < 500 { // it was lost meanwhile, or is approved
			return nil
		}
		return err
	})
	if err != nil {
		t.Fatalf("%s: %v: %s", s.name, err, outline(last))
	}
}

// judge holds a build to having ended once, with its whole log.
func (p *parade) judge(t *testing.T, s stage, lost []*testcluster.Node) {
	t.Helper()
	b, err := p.client.Build(deadline(t, patience), s.build)
	must(t, err)
	if b.Status != fsm.Passed {
		t.Errorf("%s: %s", s.name, outline(b))
		return
	}
	checkAttempts(t, b, lost, p.ran)
	const whole = "line 1\nline 2\nline 3\nline 4\nline 5\nline 6\nline 7\nline 8\nline 9\n"
	if text := logText(t, p.client, job(t, b, "build").ID); !strings.Contains(text, whole) || strings.Count(text, "line ") != 9 {
		t.Errorf("%s: the log of build %d is\n%s", s.name, s.build, text)
	}
}
