package sched

// This file decides whether a job's GITHUB_TOKEN has caused an event whose sender does not show that: the token is a
// stored secret, or the event had no webhook. As on GitHub, such an event starts no workflow. In order of strength, the
// evidence is:
//
//  1. A job reports the commit as its own when it ends. The plan job waits for that.
//  2. The sender is the token's account, which acts only while jobs run, and a job with the permission is running.
//  3. Such a job is running, but the sender may be a person. A plan that could repeat a deployment is refused.
//
// Every chain of events that jobs may have caused is limited, also if they used another token.

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/lib/skipmarker"
	"github.com/codepr/narwhal/internal/settings"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

const (
	// webhookDelay is how long after a job's end its webhook usually arrives. A chain allows for slowWebhookDelay.
	webhookDelay     = 15 * time.Second
	slowWebhookDelay = time.Minute
	catchUpInterval  = 5 * time.Minute

	// maxUnsureChain is jobspec.MaxPushChain for the events that a person may have caused.
	maxUnsureChain = 10
)

// eventSender is what is known about the cause of a build's event.
type eventSender struct {
	isJob bool // the GITHUB_TOKEN of a job

	doubt          string // see jobspec.Run
	doubtIfDeploys bool

	// chain counts the events in a row, up to this one, that jobs may have caused with any token. commits counts the last
	// ones whose commits jobs have created.
	chain, commits int
}

func (e eventSender) loops() bool {
	return e.commits > jobspec.MaxPushChain || e.chain > maxUnsureChain
}

// earlierJob is a job that has started, in a build with a trust level above that of a fork.
type earlierJob struct {
	*fsm.Job
	build     *fsm.Build
	sender    eventSender // of build
	protected bool
}

// loginOf returns the forge's login of the user who has caused the event of c, or "".
func loginOf(c *fsm.Commit) string {
	if c.Unverified {
		return c.PushedBy
	}
	return cmp.Or(c.Pusher, c.PushedBy)
}

func hasTokenAccount(c *fsm.Commit) bool {
	return c.TokenAccount != "" && strings.EqualFold(loginOf(c), c.TokenAccount)
}

// mayHaveSent reports whether b is for an event at the forge whose sender could be the token of a job.
func (t repoTokens) mayHaveSent(b *fsm.Build) bool {
	c := &b.Commit
	isForgeEvent := b.IsPush() || c.Activity != nil && c.Activity.Run == nil && b.RetryOf == 0 && c.Bundle == ""
	login := loginOf(c)

	switch {
	case !isForgeEvent || b.FromFork():
		return false
	case t.isApp:
		return login == "" || t.state.SentByApp(&fsm.Commit{CloneURL: c.CloneURL, Pusher: login})
	}
	return t.stored != nil && (login == "" || c.TokenAccount == "" || hasTokenAccount(c))
}

// delayOf returns how long after a job's end narwhal may learn of its event, if a webhook takes the given time.
func (t repoTokens) delayOf(b *fsm.Build, webhook time.Duration) time.Duration {
	if !b.Missed {
		return webhook
	}
	if interval, ok := settings.For(t.state, t.repo).Duration(settings.Poll); ok && interval > 0 {
		return webhook + interval
	}
	return webhook + catchUpInterval
}

func eventTime(b *fsm.Build) time.Time {
	if b.Commit.ReceivedAt.IsZero() {
		return b.CreatedAt
	}
	return b.Commit.ReceivedAt
}

// senderSearch visits the recent builds of a repository, oldest first.
type senderSearch struct {
	repoTokens
	jobs   []earlierJob
	pushed map[string]bool // the commits that have been on a branch
	people map[string]bool // the logins, in lower case, that have acted while no job was running
}

// findSender returns the cause of b's event.
func (t repoTokens) findSender(b *fsm.Build) eventSender {
	search := senderSearch{repoTokens: t, pushed: make(map[string]bool), people: make(map[string]bool)}
	if t.stored != nil {
		search.people[strings.ToLower(t.stored.By)] = true
	}

	senders := make(map[fsm.BuildID]eventSender)
	for _, next := range recentBuilds(t.state, b) {
		cause := senders[causeOf(next)]
		sender := eventSender{chain: cause.chain, commits: cause.commits}
		if t.mayHaveSent(next) {
			sender = search.classify(next)
		}
		senders[next.ID] = sender
		search.add(next, sender)
	}
	return senders[b.ID]
}

func (q *senderSearch) add(b *fsm.Build, sender eventSender) {
	c := &b.Commit
	if b.IsPush() && c.Event == fsm.EventPush {
		q.pushed[c.SHA] = true
	}
	if b.IsPush() && sender.chain == 0 {
		q.people[strings.ToLower(loginOf(c))] = true
	}

	trust := q.state.Trust(b)
	for j := range q.state.Jobs(b.ID) {
		if trust != fsm.TrustFork && j.Kind == fsm.KindRun && len(j.Attempts) > 0 {
			q.jobs = append(q.jobs, earlierJob{Job: j, build: b, sender: sender, protected: trust == fsm.TrustProtected})
		}
	}
}

// classify returns the cause of the event of b, for which mayHaveSent is true. Only protected builds count for a
// protected ref, so that another branch cannot stop its builds.
func (q *senderSearch) classify(b *fsm.Build) (sender eventSender) {
	c := &b.Commit
	protected := q.state.OnProtectedRef(*c)
	at := eventTime(b)
	delay := q.delayOf(b, webhookDelay)
	slowDelay := q.delayOf(b, slowWebhookDelay)

	// A user may tag a job's commit later, start a branch at it, or open a pull request for it.
	isFirstPush := b.IsPush() && c.Event == fsm.EventPush && !q.pushed[c.SHA]

	for _, j := range slices.Backward(q.jobs) {
		isRecent := ranAround(j.Job, at, delay)
		switch {
		case protected && !j.protected:
		case c.Activity == nil && slices.Contains(j.Commits, c.SHA) && (isFirstPush || isRecent):
			return eventSender{isJob: q.useOf(j.Job, c) != cannotWrite, chain: j.sender.chain + 1, commits: j.sender.commits + 1}
		case ranAround(j.Job, at, slowDelay):
			j.extend(&sender, c)
			if isRecent && !sender.isJob {
				q.weigh(&sender, b, j)
			}
		}
	}

	if sender.isJob {
		sender.doubt = ""
	}
	return sender
}

// extend updates the chains of an event that j may have caused. A loop repeats the sender and the author, so others
// start a new chain. Before its plan, a commit that a poll has found has no author.
func (j earlierJob) extend(sender *eventSender, c *fsm.Commit) {
	own := &j.build.Commit
	sender.chain = max(sender.chain, 1)
	if c.Pusher != own.Pusher || c.Author != "" && c.Author != own.Author {
		return
	}

	sender.chain = max(sender.chain, j.sender.chain+1)
	if j.sender.commits > 0 && j.Status.Placed() && c.Author == own.Author && c.Ref == own.Ref { // j has not reported it yet
		sender.commits = max(sender.commits, j.sender.commits+1)
	}
}

// weigh updates sender for a job that was running at the time of b's event, and has not reported its commit.
func (q *senderSearch) weigh(sender *eventSender, b *fsm.Build, j earlierJob) {
	c := &b.Commit
	login := loginOf(c)
	use := q.useOf(j.Job, c)
	isDedicated := q.isApp && login != "" || hasTokenAccount(c) && !q.people[strings.ToLower(login)]
	tagsOwnCommit := c.Tag() != "" && (c.SHA == j.build.Commit.SHA || slices.Contains(j.Commits, c.SHA))

	switch {
	case use == cannotWrite:
	case use == declaresWrite && isDedicated:
		sender.isJob = true
	case tagsOwnCommit && (use == declaresWrite || isDedicated):
		sender.doubt = q.describeDoubt(c, j.ID, use)
		sender.doubtIfDeploys = false
	case sender.doubt == "" && (use == declaresWrite && hasTokenAccount(c) || isDedicated):
		sender.doubt = q.describeDoubt(c, j.ID, use)
		sender.doubtIfDeploys = true
	}
}

func (q *senderSearch) describeDoubt(c *fsm.Commit, job fsm.JobID, use tokenUse) string {
	var fix string
	switch {
	case loginOf(c) == "":
		fix = "add a webhook at the forge"
	case c.TokenAccount == "":
		fix = "connect the forge, and let the token read its own user"
	case use == mayWrite:
		fix = "give that job permissions"
	default:
		fix = "store a token of an account that only jobs use"
	}
	return fmt.Sprintf("job %s may have caused this event with %s, so its workflows could repeat a deployment; "+
		"retry the build if a person has caused it; to avoid this, %s", job, credential.ForgeTokenName, fix)
}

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
	isLower := trust == fsm.TrustFork || trust != fsm.TrustProtected && t.state.OnProtectedRef(*c)
	if isLower || c.SHA == own.Commit.SHA || !ranAround(j, eventTime(b), 0) {
		return false
	}

	isPersonsCommit := c.Author != "" && (c.Author == c.Pusher || c.Author == own.Commit.Author)
	use := t.useOf(j, c)
	return use == declaresWrite || use == mayWrite && !isPersonsCommit
}

// orderWait returns why a queued job must wait for earlier work, or "".
func orderWait(s *fsm.State, j *fsm.Job) string { return cmp.Or(s.OrderWait(j), senderWait(s, j)) }
