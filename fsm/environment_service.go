package fsm

// Several jobs can deploy to one environment, each its own service. This file decides which deployments replace each
// other, and which commit a deployment stands for if a trigger or a workflow_run has started its build.

import (
	"cmp"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/pipeline"
)

// maxServices limits Environment.Jobs. Above it, the oldest is dropped.
const maxServices = 256

// buildSource is the commit for which a build was started by another one: the first in a chain of triggers, or that of
// the run that it follows.
type buildSource struct {
	Repo    string         `json:"repo"`
	RepoID  RepoID         `json:"repo_id"`
	SHA     string         `json:"sha"`
	Ref     string         `json:"ref"`
	HeadAt  BuildID        `json:"head_at,omitempty"`
	History *CommitHistory `json:"history,omitempty"` // without the log, which is private to Repo

	// Trigger and Of are the name and the matrix of the first trigger job, if there is one.
	Trigger string `json:"trigger,omitempty"`
	Of      string `json:"of,omitempty"`
	// Verified, Message and Author are set only within one repository.
	Verified bool   `json:"verified,omitempty"`
	Message  string `json:"message,omitempty"`
	Author   string `json:"author,omitempty"`

	// Dispatches is the number of builds in the chain that a step has started.
	Dispatches int `json:"dispatches,omitempty"`
	// Chosen is the followsChoice of the previous build in the chain.
	Chosen bool `json:"chosen,omitempty"`
	// Inherited is true if the build follows a run, and isInheritedRun holds for that.
	Inherited bool `json:"inherited,omitempty"`
	// Doubted is true if the build follows a run, and isDoubtedRun holds for that.
	Doubted bool `json:"doubted,omitempty"`

	// Began and Rollback are those of the job or run that started the build. A retry has neither.
	Began    moment    `json:"began,omitzero"`
	Rollback *Rollback `json:"rollback,omitempty"`
}

// sourceFor returns the source of a build that the job j of b starts, as a trigger or by ending a run.
func (tx *txn) sourceFor(b *Build, j *Job, isTrigger bool) *buildSource {
	if tx.version < stateversion.SafeDefaults {
		return nil
	}

	c := &b.Commit
	s := buildSource{
		Repo: c.Repo, RepoID: tx.repoID(c.Repo), SHA: c.SHA, Ref: c.Ref, HeadAt: max(tx.pushedAt(b), b.HeadAt),
		Verified: b.Verification == Verified, Message: c.Message, Author: c.Author,
	}
	if h := b.History; h != nil {
		s.History = &CommitHistory{Ancestors: h.Ancestors, Jobs: h.Jobs}
	}
	if b.Source != nil {
		s = *b.Source
	}

	if isTrigger && s.Trigger == "" {
		s.Trigger, s.Of = j.Name, j.Spec.Of
		s.Verified, s.Message, s.Author = false, "", ""
	}
	s.Chosen = b.followsChoice()
	s.Inherited = false
	s.Doubted = false
	s.Began = tx.beginningOf(j)
	s.Rollback = tx.rollbackOf(j)
	return &s
}

// sourceOfRun returns the source of a build that follows a run of b. It has the latest rollback of any job,
// unless that is for one service.
func (tx *txn) sourceOfRun(b *Build, run []*Job) *buildSource {
	s := tx.sourceFor(b, run[0], false)
	if s == nil {
		return nil
	}

	s.Inherited = isInheritedRun(run)
	s.Doubted = isDoubtedRun(run)
	for _, j := range run[1:] {
		if r := tx.rollbackOf(j); r != nil && (s.Rollback == nil || s.Rollback.At.Audit < r.At.Audit) {
			s.Rollback = r
			s.Began.Audit = max(s.Began.Audit, r.At.Audit)
		}
	}

	if tx.rollsBackOneService(run) {
		s.Rollback = nil
	}
	return s
}

// olderThan reports whether s is an earlier commit of the same repository as other. Both may be nil.
func (s *buildSource) olderThan(other *buildSource) bool {
	if s == nil || other == nil || s.RepoID != other.RepoID || s.SHA == other.SHA {
		return false
	}
	return other.History.hasAncestor(s.SHA) || s.Ref == other.Ref && s.HeadAt != 0 && s.HeadAt < other.HeadAt
}

// service identifies what a job deploys.
type service struct {
	job     jobIdentity
	repo    RepoID      // of the trigger
	trigger jobIdentity // zero if there is none
}

// jobIdentity is a job's name at a commit.
type jobIdentity struct {
	name, of string
	commit   *CommitHistory
}

func newService(name, of string, commit *CommitHistory, source *buildSource) service {
	s := service{job: jobIdentity{name, of, commit}}
	if source != nil && source.Trigger != "" {
		s.repo = source.RepoID
		s.trigger = jobIdentity{source.Trigger, source.Of, source.History}
	}
	return s
}

func (d *Deployment) service() service { return newService(d.JobName, d.Of, d.History, d.Source) }

func (b *Build) serviceOf(j *Job) service { return newService(j.Name, j.Spec.Of, b.History, b.Source) }

// mayBecome reports whether s, at an older commit, may deploy the same service as newer.
func (s service) mayBecome(newer service) bool {
	isDirect := s.trigger.name == "" || newer.trigger.name == ""
	return s.job.mayBecome(newer.job) && (isDirect || s.repo == newer.repo && s.trigger.mayBecome(newer.trigger))
}

// mayBecome reports whether newer is the same job, or may be its new name because each commit lacks the other's job.
func (j jobIdentity) mayBecome(newer jobIdentity) bool {
	if j.name == newer.name {
		return true
	}
	if !newer.commit.listsJobs() {
		return !j.commit.hasJob(newer)
	}

	if j.isVariantOf(newer) { // they differ for certain only if one build had both
		return !newer.commit.namesJob(j) && !j.commit.namesJob(newer)
	}
	return !newer.commit.hasJob(j) && !j.commit.namesJob(newer)
}

// isVariantOf reports whether one follow-up plan has added both jobs, under different names. Such names can stand for two
// services, or for two versions of one.
func (j jobIdentity) isVariantOf(newer jobIdentity) bool {
	addsBoth := func(name string) bool { return j.comesFrom(name) && newer.comesFrom(name) }
	return j.name != newer.name && newer.commit.listsJobs() && slices.ContainsFunc(newer.commit.Jobs, addsBoth)
}

// isGoneAt reports whether a commit lacks the job, and all others of its matrix.
func (j jobIdentity) isGoneAt(commit *CommitHistory) bool {
	declared, _, _ := strings.Cut(cmp.Or(j.of, j.name), " (") // the matrix may be that of its generator
	isSibling := func(name string) bool { return nameStandsFor(declared, name) }
	return commit.listsJobs() && !commit.hasJob(j) && !slices.ContainsFunc(commit.Jobs, isSibling)
}

// comesFrom reports whether an entry of CommitHistory.Jobs is the job's matrix, generator or call.
func (j jobIdentity) comesFrom(name string) bool {
	return name == j.of || strings.HasSuffix(name, "/") && strings.HasPrefix(j.name, name)
}

// is reports whether two jobs have the same name, or each commit lacks the other's job.
func (j jobIdentity) is(other jobIdentity) bool {
	areListed := j.commit.listsJobs() && other.commit.listsJobs()
	return j.name == other.name || areListed && !j.commit.hasJob(other) && !other.commit.hasJob(j)
}

func (h *CommitHistory) listsJobs() bool { return h != nil && len(h.Jobs) > 0 }

func (h *CommitHistory) namesJob(j jobIdentity) bool {
	return h != nil && slices.Contains(h.Jobs, j.name)
}

func (h *CommitHistory) hasJob(j jobIdentity) bool {
	return h.namesJob(j) || h != nil && slices.ContainsFunc(h.Jobs, j.comesFrom)
}

// withJobs returns h, which may be nil, with the jobs of a follow-up plan.
func (h *CommitHistory) withJobs(jobs []pipeline.Job) *CommitHistory {
	if !h.listsJobs() {
		return h
	}

	next := *h
	next.Jobs = slices.Clone(h.Jobs)
	for i := range jobs {
		if len(next.Jobs) < maxRecordedJobs && !slices.Contains(next.Jobs, jobs[i].Name) {
			next.Jobs = append(next.Jobs, jobs[i].Name)
		}
	}
	return &next
}

// setDeployed records a deployment that has passed. Work from before an earlier rollback still cannot replace it.
func (e *Environment) setDeployed(d *Deployment) {
	last, own := *d, d.service()
	matches := slices.DeleteFunc(slices.Clone(e.Jobs), func(old *Deployment) bool {
		s := old.service()
		return !s.job.is(own.job) || s.repo != own.repo || !s.trigger.is(own.trigger)
	})

	others := slices.DeleteFunc(slices.Clone(e.Jobs), func(old *Deployment) bool {
		// If several jobs were renamed, another service must keep the record that orders its deployments.
		mayBeOther := len(matches) > 1 && old.JobName != d.JobName && old.Of == "" && old.History.hasAncestor(d.SHA)
		ordersMerges := d.Preview && old.followsMerge()
		isReplaced := slices.Contains(matches, old) && !mayBeOther && !ordersMerges
		if isReplaced {
			last.RolledBack = cmp.Or(last.RolledBack, old.RolledBack)
		}
		return isReplaced
	})

	e.Jobs = slices.Insert(others[:min(len(others), maxServices-1)], 0, &last)
}

// deployedBy returns the last deployment of the service of b's job j, or nil.
func (e *Environment) deployedBy(b *Build, j *Job) *Deployment {
	if len(e.Jobs) == 0 {
		return e.Current
	}

	own := b.serviceOf(j)
	i := slices.IndexFunc(e.Jobs, func(d *Deployment) bool {
		return own.mayBecome(d.service()) && d.service().mayBecome(own)
	})
	if i < 0 {
		return nil
	}
	return e.Jobs[i]
}

// mayDeployServiceOf reports whether j, at an older commit, may deploy the same service as d.
func (tx *txn) mayDeployServiceOf(j *Job, d *Deployment) bool {
	return tx.buildOf(j).serviceOf(j.declared()).mayBecome(d.service()) && !tx.wereDeployedTogether(j, d)
}

// wereDeployedTogether reports whether j and d are variants that one build has deployed to the environment of j.
func (tx *txn) wereDeployedTogether(j *Job, d *Deployment) bool {
	own := tx.buildOf(j).serviceOf(j.declared()).job
	env, ok := tx.policy().environment(j.Repo, j.Environment())
	if !ok || !own.isVariantOf(d.service().job) {
		return false
	}

	return slices.ContainsFunc(env.Deployments, func(first *Deployment) bool {
		isBeside := func(second *Deployment) bool {
			return second.JobName == d.JobName && second.Status == Passed && second.Job.Build == first.Job.Build
		}
		return first.JobName == own.name && first.Status == Passed && slices.ContainsFunc(env.Deployments, isBeside)
	})
}

// mayUndo reports whether j follows a job that did not pass, and depends on a job for the service of d in its own
// environment. Such a job often reverts that service, which a newer commit may have replaced since.
func (tx *txn) mayUndo(j *Job, d *Deployment) bool {
	didNotPass := func(need *Job) bool { return need.hasFailed() || need.Status == Canceled }
	deploysService := func(need *Job) bool {
		return need.Kind == KindRun && need.Environment() == j.Environment() && tx.mayDeployServiceOf(need, d)
	}
	return findDependency(tx.jobs.Get, j, didNotPass) != nil && findDependency(tx.jobs.Get, j, deploysService) != nil
}

// mayBeMerged reports whether d is of a newer commit that no longer has j, so that its job may have taken over the work.
func (tx *txn) mayBeMerged(j *Job, d *Deployment) bool {
	b := tx.buildOf(j)
	isGone := b.serviceOf(j.declared()).job.isGoneAt(d.History)
	return isGone && b.olderThan(d, tx.pushesOf(&b.Commit)) && !tx.isOtherPreview(j, d)
}

// mayBeOtherService reports whether each deployment that j conflicts with could be of another service.
func (tx *txn) mayBeOtherService(env *Environment, j *Job) bool {
	own := tx.buildOf(j).serviceOf(j.declared())
	return !slices.ContainsFunc(tx.newerDeployments(env, j), func(d *Deployment) bool {
		return tx.rollbackOver(j, d) == nil && tx.wouldRevert(j, d) && !own.job.isVariantOf(d.service().job)
	})
}

// mayBeOtherThan reports whether d and newer, which are treated as one service under two names, could be two because
// they are variants, or several jobs were renamed.
func (d *Deployment) mayBeOtherThan(newer *Deployment) bool {
	own, other := d.service(), newer.service()
	return own.job.isVariantOf(other.job) || own.job.isOneOfRenamed(other.job) || own.trigger.isOneOfRenamed(other.trigger)
}

func (j jobIdentity) isOneOfRenamed(newer jobIdentity) bool {
	if j.name == newer.name || !j.commit.listsJobs() || !newer.commit.listsJobs() || newer.commit.namesJob(j) {
		return false
	}

	return slices.ContainsFunc(j.commit.Jobs, func(name string) bool {
		return name != j.name && !j.comesFrom(name) && !strings.HasSuffix(name, "/") &&
			jobIdentity{name: name, of: strings.Split(name, " (")[0]}.isGoneAt(newer.commit)
	})
}
