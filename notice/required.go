package notice

// This file reads the names of GitHub's required checks. They only change which job statuses wait, so they are read
// once such statuses have to, and no status waits for them.

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge"
)

// rulesLifetime is how long the required checks of a branch are kept. It also applies after an error.
const rulesLifetime = 10 * time.Minute

// branchKey identifies the branch into which a commit would be merged.
type branchKey struct{ cloneURL, branch string }

// branchOf returns the base of a pull request, or else the default branch: the statuses of a push count for its pull
// requests too. ok is false unless an admin has linked the repository to the forge's credentials.
func branchOf(s *fsm.State, n *fsm.Notification) (key branchKey, ok bool) {
	c := &n.Build.Commit
	r, ok := s.Repo(c.Repo)
	if !ok || r.Link == nil {
		return key, false
	}

	key = branchKey{r.CloneURL, cmp.Or(c.Base, r.DefaultBranch)}
	return key, key.branch != ""
}

// branchRules holds the required checks of a branch.
type branchRules struct {
	required  map[string]bool // names in lower case
	readAt    time.Time       // zero until the first request has ended
	isReading bool
}

// isRequired reports whether a merge is known to wait for the status of a job. The caller must hold nt.mu.
func (nt *Notifier) isRequired(s *fsm.State, n *fsm.Notification) bool {
	if len(nt.rules) == 0 {
		return false
	}

	key, _ := branchOf(s, n)
	required := nt.rules[key].required
	if len(required) == 0 {
		return false
	}

	name := fullJobName(buildStatusName(n.Build), n.Job)
	return required[strings.ToLower(name)] || required[strings.ToLower(statusName(name))]
}

// claimBranches returns the branches whose rules the caller must now read with readRules.
func (nt *Notifier) claimBranches(s *fsm.State) (keys []branchKey) {
	nt.mu.Lock()
	defer nt.mu.Unlock()

	for key, rules := range nt.rules {
		if !rules.isReading && time.Since(rules.readAt) >= rulesLifetime {
			delete(nt.rules, key)
		}
	}

	for target := range s.NotificationTargets() {
		if target.Kind != fsm.KindGitHub || len(nt.paced) == 0 {
			continue
		}

		for n := range s.Notifications(target.Name) {
			key, ok := branchOf(s, n)
			_, isKnown := nt.rules[key]
			if ok && !isKnown && n.Job != nil && nt.paced[quotaOf(target, n)] {
				nt.rules[key] = branchRules{isReading: true}
				keys = append(keys, key)
			}
		}
	}
	return keys
}

// readRules stores the required checks of the branches. It makes one request at a time.
func (nt *Notifier) readRules(ctx context.Context, s *fsm.State, keys []branchKey) {
	for _, key := range keys {
		checks, err := nt.requiredChecks(ctx, s, key)
		if err != nil {
			nt.cfg.Log.Debug("cannot read the required checks", "branch", key.branch, "error", err)
		}

		rules := branchRules{required: make(map[string]bool), readAt: time.Now()}
		for _, check := range checks {
			rules.required[strings.ToLower(check.Name)] = true
		}

		nt.mu.Lock()
		nt.rules[key] = rules
		nt.mu.Unlock()
		nt.cfg.Log.Debug("stored the required checks", "branch", key.branch, "checks", len(checks))
		nt.wake() // they may be sent now
	}
}

func (nt *Notifier) requiredChecks(ctx context.Context, s *fsm.State, key branchKey) ([]forge.RequiredCheck, error) {
	target, path, ok := s.ConnectedForge(key.cloneURL)
	if !ok {
		return nil, nil
	}

	client, err := nt.forges.Client(s.ForgeCredentials(target))
	rules, ok := client.(forge.BranchRules)
	if !ok {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(ctx, postTimeout)
	defer cancel()
	return rules.RequiredChecks(ctx, path, key.branch)
}
