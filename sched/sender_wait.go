package sched

// This file makes the plan of a push wait for the running jobs that may have created its commit. A job reports its
// commits only when it ends, and job_sender.go needs that report.

import (
	"cmp"
	"fmt"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/lib/skipmarker"
)

// senderWait returns why the plan of a push waits for a running job that may have created its commit, or "".
func senderWait(s *fsm.State, plan *fsm.Job) string {
	if plan.ID.Seq != 0 || !s.RunsWorkflows(plan.Repo) {
		return ""
	}

	b, _ := s.Build(plan.ID.Build)
	c := &b.Commit
	tokens := tokensOf(s, plan.Repo)
	isSkipped := c.Event == fsm.EventPush && skipmarker.Find(c.Message) != ""
	if !b.IsPush() || isSkipped || pushedByJob(s, b) || !tokens.mayHaveSent(b) {
		return ""
	}

	for j := range s.AllPlaced() {
		if j.Repo == plan.Repo && j.ID.Build < b.ID && tokens.mayHaveCreated(j, b) {
			return fmt.Sprintf("waiting for job %s to end, because a commit that it has pushed with %s starts no workflow",
				j.ID, credential.ForgeTokenName)
		}
	}
	return ""
}

// mayHaveCreated reports whether the running job j may report the commit of b as its own. Most jobs have no permissions,
// so they count only for a commit whose author is not known as a person.
func (t repoTokens) mayHaveCreated(j *fsm.Job, b *fsm.Build) bool {
	c := &b.Commit
	own, _ := t.state.Build(j.ID.Build)
	trust := t.state.Trust(own)
	if trust == fsm.TrustFork || c.SHA == own.Commit.SHA || !ranAround(j, eventTime(b), 0) {
		return false
	}

	use := t.useOf(j, c)
	if trust != fsm.TrustProtected && t.state.OnProtectedRef(*c) {
		if c.Event != fsm.EventPush || isBranchTest(use, own, b) || !t.hasWritingToken(j, b) {
			return false
		}
	}

	isPersonsCommit := c.Author != "" && (c.Author == c.Pusher || c.Author == own.Commit.Author)
	return use == declaresWrite || use == mayWrite && !isPersonsCommit
}

// hasWritingToken reports whether j gets the stored token, and may have made the push of b with it. A job can report any
// commit as its own, but if the sender is the token's account, such a job could also change the ref itself.
func (t repoTokens) hasWritingToken(j *fsm.Job, b *fsm.Build) bool {
	if !b.IsPush() || t.useOf(j, &b.Commit) == cannotWrite {
		return false
	}

	own, _ := t.state.Build(j.ID.Build)
	_, hasToken := t.state.JobGrant(own, j).Secrets[credential.ForgeTokenName]
	return hasToken
}

// orderWait returns why a queued job must wait for earlier work, or "".
func orderWait(s *fsm.State, j *fsm.Job) string { return cmp.Or(s.OrderWait(j), senderWait(s, j)) }
