package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// fresh builds commits that no node has seen, from the signed webhook to the status at the forge. The baseline fetches
// the same commit from the same server, checks it out and runs "sh -c true".
//
// With many repositories, each gets its next commit when the previous one has its status, and the baseline has as many
// clients. A node with a clone makes three requests for a new commit and starts one process, which checks the pack. The
// baseline makes two requests, because it updates no branches and tags, but its git fetch starts five processes.
//
// Last, the forge is connected, and three repositories that differ only in "clone" take turns. The forge is on loopback,
// has no rate limit, and starts git for each request that reads a repository.
func fresh(ctx context.Context, b *bench, f *forge) error {
	if err := freshLatency(ctx, b, f); err != nil {
		return err
	}
	if err := freshThroughput(ctx, b, f); err != nil {
		return err
	}
	if err := f.connect(ctx); err != nil {
		return err
	}
	if err := freshClones(ctx, f); err != nil {
		return err
	}
	return freshFlood(ctx, f)
}

// freshWarmUp is the number of pushes to a repository that are not measured. The first one clones it.
const freshWarmUp = 2

// freshLatency builds N commits of one repository sequentially, alternating with the baseline.
func freshLatency(ctx context.Context, b *bench, f *forge) error {
	n := envInt("N", 100)
	r, err := newFreshRepo(ctx, b, f, "bench/fresh", freshWarmUp+n)
	if err != nil {
		return err
	}
	logf("building %d new commits, alternating with git", n)
	var built, bare []float64
	var requests int64
	for i := range freshWarmUp + n {
		before := f.gitRequests.Load()
		took, err := r.buildNext(ctx, f)
		if err != nil {
			return err
		}
		used, start := f.gitRequests.Load()-before, time.Now()
		if err := r.runBaseline(ctx, r.commits[r.head]); err != nil {
			return err
		}
		if i >= freshWarmUp {
			bare, built = append(bare, milliseconds(time.Since(start))), append(built, milliseconds(took))
			requests += used
		}
	}
	printMetric("status_p50_ms", percentile(built, 50))
	printMetric("status_p99_ms", percentile(built, 99))
	printMetric("bare_p50_ms", percentile(bare, 50))
	printMetric("ratio_p50", percentile(built, 50)/percentile(bare, 50))
	printMetric("git_requests_per_build", float64(requests)/float64(n))
	return nil
}

// freshThroughput pushes to REPOS repositories at once. Each gets PUSHES commits, one after the other has its status.
// ROUNDS rounds alternate with the baseline, which has one client for each repository.
func freshThroughput(ctx context.Context, b *bench, f *forge) error {
	pushes, rounds := envInt("PUSHES", 10), envInt("ROUNDS", 3)
	repos := make([]*freshRepo, envInt("REPOS", 16))
	for i := range repos {
		var err error
		if repos[i], err = newFreshRepo(ctx, b, f, fmt.Sprintf("bench/many-%d", i), freshWarmUp+rounds*pushes); err != nil {
			return err
		}
	}
	logf("building %d rounds of %d new commits in each of %d repositories, alternating with git", rounds, pushes, len(repos))
	if _, _, err := freshRound(ctx, f, repos, freshWarmUp); err != nil {
		return err
	}
	built, bare := make([]float64, rounds), make([]float64, rounds)
	for i := range rounds {
		var err error
		if built[i], bare[i], err = freshRound(ctx, f, repos, pushes); err != nil {
			return err
		}
	}
	printMetric("many_repos_builds_per_s", percentile(built, 50))
	printMetric("many_repos_bare_per_s", percentile(bare, 50))
	printMetric("many_repos_ratio", percentile(built, 50)/percentile(bare, 50))
	return nil
}

// freshRound returns the rates of narwhal and of the baseline, per second, for the next n commits of each repository.
func freshRound(ctx context.Context, f *forge, repos []*freshRepo, n int) (built, bare float64, err error) {
	if built, err = buildRate(ctx, f, repos, n); err != nil {
		return 0, 0, err
	}
	bare, err = stepRate(repos, n, func(r *freshRepo, i int) error { return r.runBaseline(ctx, r.commits[r.head-n+1+i]) })
	return built, bare, err
}

// buildRate returns the builds per second for the next n commits of each repository.
func buildRate(ctx context.Context, f *forge, repos []*freshRepo, n int) (float64, error) {
	return stepRate(repos, n, func(r *freshRepo, _ int) error {
		_, err := r.buildNext(ctx, f)
		return err
	})
}

// stepRate calls step n times for each repository, with one client for each. It returns the calls per second.
func stepRate(repos []*freshRepo, n int, step func(r *freshRepo, i int) error) (float64, error) {
	var clients errgroup.Group
	start := time.Now()
	for _, r := range repos {
		clients.Go(func() (err error) {
			for i := 0; i < n && err == nil; i++ {
				err = step(r, i)
			}
			return err
		})
	}
	err := clients.Wait()
	return float64(n*len(repos)) / time.Since(start).Seconds(), err
}

// freshRepo is a branch of a small repository on the forge. Its commits exist in advance, but no ref leads to them
// until buildNext.
type freshRepo struct {
	name, url string
	branch    string
	refFile   string // the file of the branch
	clone     string // the baseline's working directory
	commits   []string
	head      int // index in commits
}

// newFreshRepo returns the branch main of a new repository, with a clone for the baseline.
func newFreshRepo(ctx context.Context, b *bench, f *forge, name string, pushes int) (*freshRepo, error) {
	branches, err := newFreshBranches(f, name, defaultClone, 1, pushes)
	if err != nil {
		return nil, err
	}
	r := branches[0]
	r.clone = filepath.Join(b.dir, "clones", name)
	if _, err := runIn(ctx, b.dir, "git", "clone", "--quiet", r.url, r.clone); err != nil {
		return nil, err
	}
	return r, f.add(ctx, name)
}

// newFreshBranches creates a repository with n branches, of which the first is main. They share only their first
// commit. extra is added to the pipeline file.
func newFreshBranches(f *forge, name, extra string, n, pushes int) ([]*freshRepo, error) {
	repo, err := testcluster.NewRepository(f.dir(name), name)
	if err != nil {
		return nil, err
	}
	first, err := repo.Commit(name, smallProject("true", extra))
	if err != nil {
		return nil, err
	}
	branches := make([]*freshRepo, n)
	for i := range branches {
		r := &freshRepo{name: name, url: f.cloneURL(name), branch: "main", commits: []string{first}}
		if i > 0 { // an empty commit makes the later ones differ from those of the other branches
			r.branch = fmt.Sprint("topic-", i)
			if _, err := repo.Git("commit", "--quiet", "--allow-empty", "--message", r.branch); err != nil {
				return nil, err
			}
		}
		later, err := repo.Commits(pushes)
		if err != nil {
			return nil, err
		}
		r.refFile, r.commits = filepath.Join(repo.Dir, ".git/refs/heads", r.branch), append(r.commits, later...)
		for _, branch := range []string{"main", r.branch} {
			if _, err := repo.Git("update-ref", "refs/heads/"+branch, first); err != nil {
				return nil, err
			}
		}
		branches[i] = r
	}
	return branches, nil
}

// buildNext moves the branch to the next commit, and returns the time from its webhook to its status. It starts no
// process, because that would count against a measured rate.
func (r *freshRepo) buildNext(ctx context.Context, f *forge) (time.Duration, error) {
	r.head++
	p := push{repo: r.name, branch: r.branch, before: r.commits[r.head-1], after: r.commits[r.head]}
	if err := os.WriteFile(r.refFile+".lock", []byte(p.after+"\n"), 0o644); err != nil {
		return 0, err
	}
	if err := os.Rename(r.refFile+".lock", r.refFile); err != nil {
		return 0, err
	}
	return f.build(ctx, p)
}

// runBaseline fetches a commit into a clone that has its parent, checks it out and runs a shell.
func (r *freshRepo) runBaseline(ctx context.Context, sha string) error {
	for _, command := range [][]string{
		{"git", "fetch", "--quiet", "--no-tags", r.url, sha + ":refs/remotes/origin/main"},
		{"git", "checkout", "--quiet", "--detach", sha},
		{"sh", "-c", "true"},
	} {
		if _, err := runIn(ctx, r.clone, command...); err != nil {
			return err
		}
	}
	return nil
}

// runIn runs a command in dir, without a shell and without the user's git configuration. It returns the trimmed output.
func runIn(ctx context.Context, dir string, command ...string) (string, error) {
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "GIT_CONFIG_GLOBAL=/dev/null", "GIT_CONFIG_NOSYSTEM=1")
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", strings.Join(command, " "), err, out)
	}
	return strings.TrimSpace(string(out)), nil
}
