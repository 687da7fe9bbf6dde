package compat

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/release"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

const (
	secretValue = "swordfish"

	// writePipeline stores a log, an artifact, a cache and a schedule that is almost never due.
	writePipeline = `
schedule: [{cron: "0 3 29 2 *", timezone: Europe/Berlin}]
secrets: [PASSWORD]
cache: [{key: dependencies, paths: [vendor]}]
artifacts: {paths: [random.bin]}
steps:
  - command: seq 5000; printf '\033[32mgreen\033[0m ünïcödé %s\n' "$PASSWORD"
  - command: head -c 200000 /dev/urandom > random.bin; mkdir vendor; seq 5000 > vendor/library
`
	failingPipeline = "steps: [{command: echo failing; exit 3}]\n"

	// usePipeline has one job for each kind of data that only a job can read.
	usePipeline = `
jobs:
  cache:
    cache: [{key: dependencies, paths: [vendor], policy: pull}]
    steps: [{command: seq 5000 | cmp - vendor/library}]
  secret:
    secrets: [PASSWORD]
    steps: [{command: 'test "$PASSWORD" = ` + secretValue + `'}]
`
)

// project is a repository with one of each kind of data that the first release stores.
type project struct {
	repo           *testcluster.Repository
	failed, passed api.Build
	token          api.CreatedToken
	recorded       map[string]string // the release's responses, by kind of data
	responses      recordings        // those of the parts below

	// These parts are nil if the release lacks their features.
	later  *laterProject
	forge  *forgeProject
	worker *workerProject
}

func createProject(ctx context.Context, t *testing.T, released *version, n *node, name string) *project {
	t.Helper()
	repo, err := newRepository("acme/" + name)
	must(t, err)
	p := &project{repo: repo, responses: recordings{}}
	p.failed, err = n.build(ctx, repo, failingPipeline)
	must(t, err)
	must(t, n.client.SetSecret(ctx, repo.Name, "PASSWORD", secretValue))
	p.passed, err = n.build(ctx, repo, writePipeline)
	must(t, err)
	if p.failed.Status != fsm.Failed || p.passed.Status != fsm.Passed {
		t.Fatalf("want one failed and one passed build, got %+v and %+v", p.failed, p.passed)
	}
	token := api.NewToken{Name: name, Role: fsm.RoleDeveloper, Repos: []string{repo.Name}, ExpiresIn: "720h"}
	p.token, err = n.client.CreateToken(ctx, token, client.NewKey())
	must(t, err)

	if released.has(release.Second) {
		p.later = createLaterProject(ctx, t, n, name)
		p.forge = createForgeProject(ctx, t, n, name)
		maps.Copy(p.responses, p.forge.responses)
	}
	if released.has(release.Third) {
		p.worker = createWorkerProject(ctx, t, n, name)
		maps.Copy(p.responses, p.worker.responses)
	}
	return p
}

// readers has a function for each kind of data that the API returns.
var readers = map[string]func(*project, context.Context, *node) (string, error){
	"builds":    (*project).readBuilds,
	"logs":      (*project).readLogs,
	"artifact":  (*project).readArtifact,
	"token":     (*project).readToken,
	"schedules": (*project).readSchedules,
}

// record stores the responses that project.read expects.
func (p *project) record(ctx context.Context, t *testing.T, released *version, n *node) {
	t.Helper()
	p.recorded = map[string]string{}
	for kind, read := range readers {
		value, err := read(p, ctx, n)
		if err != nil || value == "" {
			t.Fatalf("the release returned no %s for %s: %v", kind, p.repo.Name, err)
		}
		p.recorded[kind] = value
	}
	for _, r := range p.responses {
		must(t, r.record(ctx, n))
	}

	if p.later != nil {
		p.later.record(ctx, t, n)
		if released.commit == release.Second {
			p.later.countHeldBuild(t)
		}
		maps.Copy(p.responses, p.later.responses)
	}
}

// read compares the node's responses with those of the release.
func (p *project) read(ctx context.Context, n *node) losses {
	lost := losses{}
	for kind, read := range readers {
		if got, err := read(p, ctx, n); err != nil {
			lost[kind] = err.Error()
		} else if want := p.recorded[kind]; got != want {
			lost[kind] = firstDifference(got, want)
		}
	}
	for kind, r := range p.responses {
		lost.check(kind, r.verify(ctx, n))
	}
	return lost
}

// use adds the data that does not work to lost. It changes the data.
func (p *project) use(ctx context.Context, t *testing.T, n *node, lost losses) {
	if p.later != nil {
		p.later.use(ctx, n, lost)
		p.forge.use(ctx, t, n, lost)
	}
	if p.worker != nil {
		p.worker.use(ctx, n, lost)
	}

	build, err := n.build(ctx, p.repo, usePipeline)
	if err != nil {
		lost["new build"] = err.Error()
	}
	lost["cache"], lost["secret"] = "no job ran: "+build.Reason, "no job ran: "+build.Reason
	for _, job := range build.Jobs {
		if job.Status == fsm.Passed {
			delete(lost, job.Name)
		} else if job.Name == "cache" || job.Name == "secret" {
			lost[job.Name] = fmt.Sprintf("the job that uses it %s: %s", job.Status, job.Reason)
		}
	}
}

// kindsNotRestored returns the kinds of data that are files of the node, and those that a restore revokes.
func (p *project) kindsNotRestored() []string {
	kinds := []string{"logs", "artifact", "cache"}
	if p.later != nil {
		kinds = append(kinds, "named artifact", "checkpoint", "session", "session list")
	}
	if p.worker != nil {
		kinds = append(kinds, "machine token")
	}
	return kinds
}

func firstDifference(got, want string) string {
	i := 0
	for i < len(got) && i < len(want) && got[i] == want[i] {
		i++
	}
	start := max(0, i-40)
	return fmt.Sprintf("differs at byte %d: got %.100q, want %.100q", i, got[start:], want[start:])
}

// readBuilds omits human-readable text, which may change.
func (p *project) readBuilds(ctx context.Context, n *node) (string, error) {
	var out strings.Builder
	for _, id := range []fsm.BuildID{p.failed.ID, p.passed.ID} {
		b, err := n.client.BuildConsistent(ctx, id)
		if err != nil {
			return "", err
		}
		fmt.Fprintln(&out, b.ID, b.Repo, b.SHA, b.Ref, b.Event, b.Status, b.Cause, b.CreatedAt.UTC(), b.EndedAt.UTC())
		for _, j := range b.Jobs {
			fmt.Fprintln(&out, j.ID, j.Name, j.Kind, j.Status, j.Cause, j.Steps, j.StartedAt.UTC(), j.EndedAt.UTC())
			for _, a := range j.Attempts {
				fmt.Fprintln(&out, a.N, a.Node, a.Status, a.ExitCode, a.LogBytes, len(a.Steps), a.Artifacts != nil)
			}
		}
	}
	return out.String(), nil
}

func (p *project) readLogs(ctx context.Context, n *node) (string, error) {
	var out strings.Builder
	for _, job := range slices.Concat(p.failed.Jobs, p.passed.Jobs) {
		if err := n.client.ReadLog(ctx, job.ID, 0, &out); err != nil {
			return "", err
		}
	}
	return out.String(), nil
}

func (p *project) readArtifact(ctx context.Context, n *node) (string, error) {
	data, err := n.artifact(ctx, p.passed.Jobs[len(p.passed.Jobs)-1].ID, "random.bin")
	return string(data), err
}

// readToken checks that the token has the developer role, and returns its listed properties.
func (p *project) readToken(ctx context.Context, n *node) (string, error) {
	c, err := client.New(client.Config{Addrs: []string{n.API}, Token: p.token.Secret})
	if err != nil {
		return "", err
	}
	if _, err := c.Build(ctx, p.passed.ID); err != nil {
		return "", fmt.Errorf("read a build: %w", err)
	}
	// Canceling a finished build needs the developer role and changes nothing.
	if _, err := c.CancelBuild(ctx, p.passed.ID); err != nil && !hasCode(err, api.CodeConflict) {
		return "", fmt.Errorf("cancel a build: %w", err)
	}
	if err := c.SetSecret(ctx, p.repo.Name, "DENIED", secretValue); !hasCode(err, api.CodeForbidden) {
		return "", errors.Join(errors.New("setting a secret was not forbidden"), err)
	}
	tokens, err := n.client.Tokens(ctx)
	for _, t := range tokens {
		if t.ID == p.token.ID {
			return fmt.Sprintln(t.Name, t.Role, t.Repos, t.Expires.UTC()), nil
		}
	}
	return "", err
}

func hasCode(err error, code string) bool {
	problem, ok := errors.AsType[*api.Problem](err)
	return ok && problem.Code == code
}

func (p *project) readSchedules(ctx context.Context, n *node) (string, error) {
	schedules, err := n.client.Schedules(ctx, p.repo.Name)
	var out strings.Builder
	for _, s := range schedules {
		fmt.Fprintln(&out, s.Repo, s.Branch, s.Cron, s.Timezone, s.SHA, s.From, s.Next != nil)
	}
	return out.String(), err
}
