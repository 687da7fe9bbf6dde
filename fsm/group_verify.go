package fsm

import (
	"errors"
	"fmt"
	"slices"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// verifyGroups checks the index of concurrency groups against the jobs, and the occupied slots against the limits.
func (s *State) verifyGroups() error {
	open, err := s.verifyGates()
	if err != nil {
		return err
	}
	limits := make(map[string]int)
	it := s.jobs.Root().Iterator()
	for _, j, ok := it.Next(); ok; _, j, ok = it.Next() {
		c, ok := j.Group()
		if !ok || j.Status.Terminal() {
			continue
		}
		open++
		limits[c.Group] = max(limits[c.Group], c.Limit)
		if got, ok := s.groups.Get(groupKey(c.Group, j.ID)); !ok || got != j {
			return fmt.Errorf("job %s is missing from the index of group %q", j.ID, c.Group)
		}
		if b, _ := s.Build(j.ID.Build); c.PerBuild && j.Status.Placed() && !slices.Contains(b.Entered, c.Group) {
			return fmt.Errorf("job %s is placed, but its build holds no slot in group %q", j.ID, c.Group)
		}
	}
	if open != s.groups.Len() {
		return fmt.Errorf("%d open jobs in groups, but the index has %d", open, s.groups.Len())
	}
	for group, limit := range limits {
		if taken := s.Slots(group); len(taken.Holders) > limit {
			return fmt.Errorf("group %q has %d slots, but the holders are %v", group, limit, taken.Holders)
		}
	}
	return s.verifyReplaced()
}

// verifyReplaced checks that no job survives that a newer build should have canceled.
func (s *State) verifyReplaced() error {
	newest := make(map[string]*Job) // with cancel_in_progress, by group, repository and event
	it := s.groups.Root().ReverseIterator()
	for _, j, ok := it.Previous(); ok; _, j, ok = it.Previous() {
		c, grouped := j.Group()
		if !grouped { // a job of a workflow
			continue
		}
		b, _ := s.Build(j.ID.Build)
		key := c.Group + "\x00" + j.Repo
		if s.version >= stateversion.Replacement {
			key += "\x00" + string(b.Commit.Event)
		}
		if s.version >= stateversion.Order {
			key += "\x00" + b.Commit.host() + "\x00" + string(b.RefState)
		}
		if s.version >= stateversion.Outcomes {
			// Builds that agree in these have the same privileges under any settings.
			key += fmt.Sprintf("%q", []string{
				b.Commit.pullRequestID(), b.Commit.Ref, b.Commit.CloneURL, b.Commit.Bundle, string(b.Verification),
				string(b.TrustedEvent()), string(b.Commit.StatusEvent()), b.Commit.whyLowered(),
			})
		}
		newer := newest[key]
		if newer != nil && newer.ID.Build > j.ID.Build && j.CanceledBy == "" {
			if other, _ := s.Build(newer.ID.Build); !other.followsEarlierEvent(b) && !s.sparesRollback(other, j) {
				return fmt.Errorf("job %s should have been replaced by %s", j.ID, newer.ID)
			}
		}
		if newer == nil && c.CancelInProgress && s.policy().competesForGroup(b, j, s.withPools(s.Nodes())) && j.CanceledBy == "" &&
			s.policy().mayReplace(b, b) && !s.policy().isFork(b) {
			newest[key] = j
		}
	}
	return nil
}

// sparesRollback reports whether newer would cancel a rollback if it replaced j.
func (s *State) sparesRollback(newer *Build, j *Job) bool {
	b, _ := s.Build(j.ID.Build)
	c, _ := j.Group()
	for other := range s.Jobs(b.ID) {
		if (other == j || c.PerBuild) && newer.sparesRollback(s.jobs.Get, b, other) {
			return true
		}
	}
	return false
}

// verifyStores checks secrets, caches, heads, API tokens and schedules.
func (s *State) verifyStores() error {
	it := s.secrets.Root().Iterator()
	for k, v, ok := it.Next(); ok; k, v, ok = it.Next() {
		if string(k) != string(nameKey(v.Repo, v.Name)) {
			return fmt.Errorf("secret %s of %q is stored under the wrong key", v.Name, v.Repo)
		}
	}
	if err := errors.Join(s.verifyCaches(), s.verifyResults(), s.verifyHeads(), s.verifyAPITokens(), s.verifyWorkerTokens()); err != nil {
		return err
	}
	builds := make(map[string]BuildID)
	for v := range s.Schedules() {
		if got, ok := s.schedules.Get(scheduleKey(v.Repo, v.Branch, &v.Spec)); !ok || got != v ||
			v.Spec.Branch != v.Branch || v.Commit.Branch() != v.Branch {
			return fmt.Errorf("schedule %q of %s %s is stored under the wrong key or branch", v.Spec.Cron, v.Repo, v.Branch)
		}
		branch := string(nameKey(v.Repo, v.Branch))
		if prev, ok := builds[branch]; ok && prev != v.Build {
			return fmt.Errorf("the schedules of %s %s come from two builds, %d and %d", v.Repo, v.Branch, prev, v.Build)
		}
		builds[branch] = v.Build
	}
	return nil
}

func (s *State) verifyCaches() error {
	const pools = int(poolCount) // a change of the protected refs moves caches between pools
	repos := make(map[string]int)
	it := s.caches.Root().Iterator()
	for k, e, ok := it.Next(); ok; k, e, ok = it.Next() {
		if string(k) != string(nameKey(e.Repo, e.Scope, e.Key)) || e.UsedAt.Before(e.SavedAt) {
			return fmt.Errorf("cache %s of %s is stored under the wrong key or was used before it was saved", e.Key, e.Repo)
		}
		if repos[e.Repo]++; repos[e.Repo] > pools*maxRepoCaches {
			return fmt.Errorf("repository %s has more than %d caches", e.Repo, pools*maxRepoCaches)
		}
	}
	if s.cacheCount != s.caches.Len() || s.cacheCount > pools*maxCaches {
		return fmt.Errorf("%d caches, but the counter is %d", s.caches.Len(), s.cacheCount)
	}
	return nil
}

// verifyHeads checks that every head has a remote, and that the counters and limits hold.
func (s *State) verifyHeads() error {
	remotes, heads := 0, 0
	for r := range s.Remotes() {
		remotes++
		n := 0
		for h := range s.Heads(r.Repo) {
			if got, ok := s.heads.Get(nameKey(r.Repo, h.Ref)); !ok || got != h || h.Repo != r.Repo || h.SHA == "" {
				return fmt.Errorf("head %s of %s is stored under the wrong key or has no SHA", h.Ref, r.Repo)
			}
			n++
		}
		if n > MaxRepoHeads {
			return fmt.Errorf("%s has too many heads: %d", r.Repo, n)
		}
		heads += n
	}
	if remotes != s.remoteCount || heads != s.headCount || heads != s.heads.Len() || remotes > maxRemotes || heads > maxHeads+MaxRepoHeads {
		return fmt.Errorf("%d remotes with %d heads, but the counters are %d and %d and the tree has %d heads", remotes,
			heads, s.remoteCount, s.headCount, s.heads.Len())
	}
	return nil
}

// verifyAPITokens checks that all tokens are valid and that their names and IDs are unique.
func (s *State) verifyAPITokens() error {
	names, ids := make(map[string]bool), make(map[string]bool)
	it := s.apiTokens.Root().Iterator()
	for k, token, ok := it.Next(); ok; k, token, ok = it.Next() {
		if string(k) != string(token.Digest) || token.validationMessage() != "" || names[token.Name] || ids[token.ID()] {
			return fmt.Errorf("token %s is stored under the wrong key, duplicated or invalid: %s", token.Name, token.validationMessage())
		}
		names[token.Name], ids[token.ID()] = true, true
	}
	if len(names) > maxAPITokens {
		return fmt.Errorf("too many tokens: %d", len(names))
	}
	return nil
}
