package fsm

// A trigger job starts a build of another repository, the downstream build. It has no attempts and is never placed on
// a node. It is Queued until the leader proposes TriggerBuild. If it waits, it is then Running until that build ends,
// or awaits approval after a failure.

import (
	"fmt"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// AllowTriggersSetting is the name of the setting that lists the patterns of the repositories whose jobs may start
// builds of a repository, separated by commas.
const AllowTriggersSetting = "allow-triggers-from"

// AnyRefSuffix follows a pattern of AllowTriggersSetting if unprotected builds may also trigger protected refs.
const AnyRefSuffix = ":any-ref"

// maxTriggerDepth is the maximum number of triggers between a build and the one that began its chain.
const maxTriggerDepth = 5

// TriggerBuild starts the downstream build of a queued trigger job, or ends the job if that is not possible. One
// command creates the build and updates the job, so a job starts at most one build. It fails with ErrUnknownJob,
// ErrNotQueued or ErrGroupFull.
type TriggerBuild struct {
	Job JobID `json:"job"`
	// Commit is the head of the trigger's ref.
	Commit Commit `json:"commit"`
	// Cause and Message replace Commit if the leader could not determine it. The job then ends as Errored.
	Cause   Cause  `json:"cause,omitempty"`
	Message string `json:"message,omitempty"`
	// Delayed replaces the other fields if the remote is down or slow. The job then stays queued, with Job.Delayed.
	Delayed bool `json:"delayed,omitempty" since:"12"`
}

// Upstream identifies the job that started a build.
type Upstream struct {
	Job JobID `json:"job"`
	// Repos lists the repositories of the chain of triggers, from the first build to that of Job.
	Repos []string `json:"repos"`
}

// Repo returns the repository of the job.
func (u *Upstream) Repo() string { return u.Repos[len(u.Repos)-1] }

// IsTrigger reports whether the job starts a build instead of running steps.
func (j *Job) IsTrigger() bool { return j.Spec != nil && j.Spec.Trigger != nil }

// AwaitsDownstream reports whether a trigger job is waiting for the end of its build.
func (j *Job) AwaitsDownstream() bool { return j.Status == Running && j.Downstream != 0 }

// TriggerRefusal returns the rule that forbids a trigger job to start its build, or "".
func (s *State) TriggerRefusal(j *Job) string {
	b, _ := s.Build(j.ID.Build)
	return s.policy().triggerRefusal(b, j)
}

func (p policy) triggerRefusal(b *Build, j *Job) string {
	target, chain := j.Spec.Trigger.Repo, b.triggerChain()
	_, allowed := p.triggerRule(target, j.Repo)
	switch {
	case p.trust(b) == TrustFork:
		return "pull requests from forks cannot trigger builds"
	case slices.Contains(chain, target):
		return "the trigger would form a loop: " + strings.Join(append(chain, target), " → ")
	case len(chain) > maxTriggerDepth:
		return fmt.Sprintf("a chain can have at most %d triggers: %s", maxTriggerDepth,
			strings.Join(append(chain, target), " → "))
	case !allowed: // one message for both cases, so that it does not reveal which repositories exist
		return fmt.Sprintf("%s does not exist or does not allow triggers from %s; its admin can allow them with "+
			"`narwhal config set %s %s --repo %s`", target, j.Repo, AllowTriggersSetting, j.Repo, target)
	}
	return p.refusal(b, j)
}

// triggerChain returns the repositories of the builds that led to b, followed by that of b.
func (b *Build) triggerChain() []string {
	if b.Upstream == nil {
		return []string{b.Commit.Repo}
	}
	return slices.Concat(b.Upstream.Repos, []string{b.Commit.Repo})
}

// triggerRule holds the terms on which a repository's AllowTriggersSetting accepts one source.
type triggerRule struct {
	anyRef bool   // an entry with AnyRefSuffix matches
	owner  string // the scope whose admins decide which refs of the source count as protected
}

// triggerRule returns the rule by which target accepts triggers from source. ok is false if it accepts none.
func (p policy) triggerRule(target, source string) (rule triggerRule, ok bool) {
	if _, ok := p.repos.Get(nameKey(target)); !ok {
		return rule, false
	}
	for _, scope := range SecretScopes(target) {
		if setting, ok := p.settings.Get(nameKey(scope, AllowTriggersSetting)); ok {
			return ruleFor(setting, source)
		}
	}
	return rule, false
}

// ruleFor returns what an AllowTriggersSetting says about source.
func ruleFor(setting *Setting, source string) (rule triggerRule, ok bool) {
	rule.owner = widerScope(source, setting.AdminOf)
	for entry := range strings.SplitSeq(setting.Value, ",") {
		if pattern, hasSuffix := strings.CutSuffix(entry, AnyRefSuffix); pattern == "*" || MatchRepo(pattern, source) {
			ok, rule.anyRef = true, rule.anyRef || hasSuffix
		}
	}
	return rule, ok
}

// triggerRefRefusal returns the rule that forbids b to start a build of target, or "". Only a protected build can start
// a ref that is protected, or that a restriction lists.
func (p policy) triggerRefRefusal(b *Build, target *Commit) string {
	rule, _ := p.triggerRule(target.Repo, b.Commit.Repo)
	reserved := p.reservesRef(target.Repo, target.Ref) || p.mayBeDefault(target)
	l := limit{protectedOnly, rule.owner}
	cause := p.excludedCause(l, b)
	protected := p.trust(b) == TrustProtected && p.admitsRef(l, b.Commit.Repo, b.Commit.Ref) && cause == ""
	if rule.anyRef || !reserved || protected {
		return ""
	}
	reason := p.whyUnverified(b)
	switch {
	case cause != "":
		reason = "this build follows a run of " + cause
	case reason == "" || b.Commit.Event == EventPullRequest:
		reason = "this build is of " + b.Commit.Ref
	}
	return fmt.Sprintf("only a build of a protected ref can trigger %s of %s, unless its admin adds %s to the setting %s; %s",
		target.Ref, target.Repo, b.Commit.Repo+AnyRefSuffix, AllowTriggersSetting, reason)
}

// mayBeDefault reports whether c may be of the default branch of a repository that has no protected refs, such as one
// that a webhook has created. A webhook can claim any default branch, so the usual names always count.
func (p policy) mayBeDefault(c *Commit) bool {
	r, ok := p.repos.Get(nameKey(c.Repo))
	if p.version < stateversion.Outcomes || !ok || len(p.protectedRefs(c.Repo)) > 0 {
		return false
	}
	return c.Branch() != "" && slices.Contains([]string{r.DefaultBranch, "main", "master"}, c.Branch())
}

// declaresTrigger reports whether a job, or a job that it adds, is a trigger. The job may be skipped in this build.
func (j *Job) declaresTrigger() bool {
	j = j.declared()
	return j.Spec != nil && (j.IsTrigger() || j.Spec.Generate.AllowsTriggers())
}

// triggerLimits returns the limits by which admins of a repository allow only its protected builds to trigger another
// one. The settings of other admins do not count, because they must not change this repository's builds.
func (p policy) triggerLimits(repo string) (limits []limit) {
	each(p.settings, nil, func(s *Setting) {
		if s.Name != AllowTriggersSetting || !slices.Contains(SecretScopes(repo), s.AdminOf) {
			return
		}
		if rule, ok := ruleFor(s, repo); ok && !rule.anyRef {
			limits = append(limits, limit{protectedOnly, rule.owner})
		}
	})
	return limits
}

func (p policy) isTriggerSource(repo string) bool { return len(p.triggerLimits(repo)) > 0 }

// feedsTriggers reports whether b writes caches that builds restore before they trigger protected refs.
func (s *State) feedsTriggers(b *Build) bool {
	if s.Trust(b) != TrustProtected {
		return false
	}
	for j := range s.Jobs(b.ID) {
		if j.declaresTrigger() {
			return true
		}
	}
	return s.policy().isTriggerSource(b.Commit.Repo)
}

// verifyTriggers checks that each waiting job and its downstream build refer to each other, and that the build has not
// ended.
func (s *State) verifyTriggers() error {
	for j := range values(s.jobs) {
		if j.IsTrigger() && (len(j.Attempts) > 0 || j.Status.Placed() && !j.AwaitsDownstream()) {
			return fmt.Errorf("trigger job %s was placed on a node", j.ID)
		}
		if !j.AwaitsDownstream() {
			continue
		}
		switch b, ok := s.Build(j.Downstream); {
		case !ok || b.Status.Terminal() || b.Upstream == nil || b.Upstream.Job != j.ID:
			return fmt.Errorf("job %s waits for build %d, which has ended or belongs to another job", j.ID, j.Downstream)
		case b.failedSoFar(s.version):
			return fmt.Errorf("job %s waits for build %d, whose result so far is %s", j.ID, b.ID, b.Verdict)
		case j.CanceledBy != "" && b.CanceledBy == "":
			return fmt.Errorf("job %s was canceled, but its build %d was not", j.ID, b.ID)
		}
	}
	return nil
}
