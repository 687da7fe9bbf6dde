package fsm

// This file defines the stored results of jobs with "reuse", and decides which builds may use them.

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/pipeline"
)

// ReuseReport is the part of an Outcome that only a job with "reuse" has.
type ReuseReport struct {
	// Scope is the scope in which to store the result or, if From is set, the scope in which it was found.
	Scope string `json:"scope"`
	// Key is the digest of all inputs of the job.
	Key string `json:"key"`
	// Inputs holds a short digest of each kind of input. It only serves to explain why two keys differ.
	Inputs map[string]string `json:"inputs,omitempty"`
	// From is the job that supplied the result. It is nil if the attempt ran its steps.
	From *JobID `json:"from,omitempty"`
}

// JobResult is the result of the last job that ran with one input key in one scope. It does not depend on that job's
// build, which may have been archived or deleted.
type JobResult struct {
	Repo   string            `json:"repo"`
	Scope  string            `json:"scope"` // see ResultScopes
	Name   string            `json:"name"`  // the job's name
	Key    string            `json:"key"`
	Inputs map[string]string `json:"inputs,omitempty"` // as in ReuseReport
	Job    JobID             `json:"job"`
	UsedAt time.Time         `json:"used_at"` // when it was stored or last reused

	// Failed is true if the job or one of its steps failed. The remaining fields are then empty, and the entry hides
	// the passed results with the same key in later scopes.
	Failed bool `json:"failed,omitempty"`

	Steps     []StepResult      `json:"steps,omitempty"` // without times and resource usage
	Tests     *TestReport       `json:"tests,omitempty"`
	Artifacts *Artifacts        `json:"artifacts,omitempty"`
	Outputs   map[string]string `json:"outputs,omitempty"`
	Summary   string            `json:"summary,omitempty"`
	Generated []byte            `json:"generated,omitempty"`

	LiteralOutputs []string        `json:"literal_outputs,omitempty"`
	Warnings       pipeline.Errors `json:"warnings,omitempty"`
	Coverage       *Coverage       `json:"coverage,omitempty"`
}

// resultRetention is how long a result is kept after its last use.
const resultRetention = 7 * 24 * time.Hour

func (r *JobResult) key() []byte { return nameKey(r.Repo, r.Scope, r.Name, r.Key) }

func (r *JobResult) expired(now time.Time) bool { return now.Sub(r.UsedAt) > resultRetention }

// size returns the approximate size of the result in the state, in bytes.
func (r *JobResult) size() int {
	const resultOverhead, stepOverhead = 1 << 10, 160
	n := resultOverhead + len(r.Name) + pipeline.OutputBytes(r.Outputs) + len(r.Summary) + len(r.Generated)
	for i := range r.Steps {
		n += stepOverhead + len(r.Steps[i].Name) + len(r.Steps[i].Title)
	}
	for _, w := range r.Warnings {
		n += len(w.Message)
	}
	if r.Tests != nil {
		n += r.Tests.Size()
	}
	return n + r.Coverage.size()
}

// ResultScopes returns the scopes in which the jobs of b look for results, in order. They store theirs in the first.
// It returns nil until all nodes support results.
//
// A result scope is a trust level and a cache scope. A build reads the results of its own level and of higher ones, in
// the scopes whose caches it reads. It never reads those of another fork.
func (s *State) ResultScopes(b *Build) (scopes []string) {
	if s.version < stateversion.Reuse {
		return nil
	}
	levels := []TrustLevel{TrustFork, TrustRepository, TrustProtected}
	levels = levels[slices.Index(levels, s.Trust(b)):]
	for i, scope := range s.BuildCacheScopes(b) {
		if i == 0 && b.Commit.PullRequest != 0 { // two forks can use the same name for a ref
			scope = fmt.Sprintf("%s#%d", scope, b.Commit.PullRequest)
		}
		for _, level := range levels {
			if i == 0 || level != TrustFork {
				scopes = append(scopes, resultScope(level, scope))
			}
		}
	}
	return scopes
}

func resultScope(level TrustLevel, cacheScope string) string { return string(level) + ":" + cacheScope }

// isUntrustedResultScope reports whether a scope belongs to a pull request or to commits that are not on their ref.
func isUntrustedResultScope(scope string) bool {
	level, cacheScope, _ := strings.Cut(scope, ":")
	return TrustLevel(level) == TrustFork || !strings.HasPrefix(cacheScope, "refs/")
}

// JobResult returns the result of the named job with the given key, from the first scope that has one. If none has, it
// returns that job's last used result with another key, so that the caller can tell which inputs have changed. The
// caller must therefore check Key and Failed.
func (s *State) JobResult(repo string, scopes []string, name, key string) (r *JobResult, ok bool) {
	for _, scope := range scopes {
		if r, ok := s.results.Get(nameKey(repo, scope, name, key)); ok && !r.expired(s.now) {
			return r, true
		}
	}
	for _, scope := range scopes {
		each(s.results.Root(), nameKey(repo, scope, name, ""), func(other *JobResult) {
			if !other.expired(s.now) && (r == nil || other.UsedAt.After(r.UsedAt)) {
				r = other
			}
		})
		if r != nil {
			return r, true
		}
	}
	return nil, false
}

// MustRun reports whether a job must run even if there is a result to reuse: it or its build is a retry, or one of
// its attempts has failed.
func (s *State) MustRun(j *Job) bool {
	b, ok := s.Build(j.ID.Build)
	return !ok || b.RetryOf != 0 || len(j.EarlierRuns) > 0 ||
		slices.ContainsFunc(j.Attempts, func(a Attempt) bool { return a.Status == Failed })
}

// resultBlobs yields the artifacts of the stored results. They count as caches, because a job runs again if they are
// lost.
func (s *State) resultBlobs(yield func(BlobRef, Blob) bool) {
	for r := range values(s.results) {
		if r.Artifacts != nil && !r.expired(s.now) &&
			!yield(BlobRef{Kind: BlobCache, Repo: r.Repo, Scope: r.Scope, Key: r.Key}, r.Artifacts.Archive) {
			return
		}
	}
}

// verifyResults checks the keys and the size limits of the stored results.
func (s *State) verifyResults() error {
	type repoPool struct {
		repo string
		pool pool
	}
	total, repos := make(map[pool]int), make(map[repoPool]int)
	for r := range values(s.results) {
		if stored, _ := s.results.Get(r.key()); stored != r {
			return fmt.Errorf("the result of job %s is stored under the wrong key", r.Job)
		}
		own := repoPool{r.Repo, r.pool()}
		total[own.pool] += r.size()
		repos[own] += r.size()
		// Results from an earlier state version can exceed the smaller limits of resultLimit.
		if total[own.pool] > maxResultBytes || repos[own] > maxRepoResultBytes {
			return fmt.Errorf("the results of %s exceed a size limit", r.Repo)
		}
	}
	return nil
}
