package sched

// This file decides whether a job's GITHUB_TOKEN has caused an event whose sender does not show that: the token is a
// stored secret, or the event had no webhook. As on GitHub, such an event starts no workflow. In order of strength, the
// evidence is:
//
//  1. A job reports the commit as its own when it ends. The plan job waits for that; see sender_wait.go.
//  2. The sender is the token's account, which is named like a bot and acts only while jobs run, and a job with the
//     permission is running.
//  3. A running job may have caused the event, but so may a person. The build runs, but that job and those that can
//     publish await approval. If the job may have tagged its own commit and is meant to write, the build is refused.
//
// Every chain of events that jobs may have caused is limited, also if they used another token.

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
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

// botLogin matches the logins that are not a person's. The forges do not mark such accounts.
var botLogin = lazyregexp.New(`(?i)(^|[^a-z])(bot|robot|ci|actions|narwhal)([^a-z]|$)`)

// numbered matches the words of a message that have a digit, such as versions, times and hashes.
var numbered = lazyregexp.New(`\S*\d\S*`)

// eventSender is what is known about the cause of a build's event.
type eventSender struct {
	isJob   bool       // the GITHUB_TOKEN of a job
	creator *fsm.Build // whose job has reported the commit, or nil

	doubt   string // see jobspec.Run
	effect  doubtEffect
	repeats bool
	jobs    []string // jobspec.Run.DoubtedJobs

	// chain counts the events in a row, up to this one, that jobs may have caused with any token. commits counts the last
	// ones whose commits jobs have created.
	chain, commits int
}

// doubtEffect is what a doubt about the sender does to a build, in order of strength.
type doubtEffect int

const (
	holdsPublishers   doubtEffect = iota + 1
	refusesRepetition             // it also refuses the next event, if that is alike
	refusesWorkflows
)

// addDoubt records that j may have caused the event, and keeps the strongest of the doubts.
func (e *eventSender) addDoubt(j *fsm.Job, effect doubtEffect, doubt string) {
	if w := j.Spec.Workflow; w != nil && !slices.Contains(e.jobs, w.Path()) {
		e.jobs = append(e.jobs, w.Path())
	}

	if effect > e.effect {
		e.effect = effect
		e.doubt = doubt
	}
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

// loginOf returns the forge's login of the user who has caused the event of b, or "". A build without a webhook can have
// the Pusher of another push.
func loginOf(b *fsm.Build) string {
	if b.Commit.Unverified || b.Missed {
		return b.Commit.PushedBy
	}
	return cmp.Or(b.Commit.Pusher, b.Commit.PushedBy)
}

func hasTokenAccount(b *fsm.Build) bool {
	return b.Commit.TokenAccount != "" && strings.EqualFold(loginOf(b), b.Commit.TokenAccount)
}

// hasBotAccount reports whether the sender of b's event is the token's account, and is named like a bot.
func hasBotAccount(b *fsm.Build) bool { return hasTokenAccount(b) && botLogin.MatchString(loginOf(b)) }

// mayHaveSent reports whether b is for an event at the forge whose sender could be the token of a job.
func (t repoTokens) mayHaveSent(b *fsm.Build) bool {
	c := &b.Commit
	isForgeEvent := b.IsPush() || c.Activity != nil && c.Activity.Run == nil && b.RetryOf == 0 && c.Bundle == ""
	login := loginOf(b)

	switch {
	case !isForgeEvent || b.FromFork():
		return false
	case t.isApp:
		return login == "" || t.state.SentByApp(&fsm.Commit{CloneURL: c.CloneURL, Pusher: login})
	}
	return t.stored != nil && (login == "" || c.TokenAccount == "" || hasTokenAccount(b))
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

// findSender returns the cause of b's event, and the search that has found it.
func (t repoTokens) findSender(b *fsm.Build) (eventSender, *senderSearch) {
	search := &senderSearch{repoTokens: t, pushed: make(map[string]bool), people: make(map[string]bool)}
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
	return senders[b.ID], search
}

// describeSender sets the fields of run that say whether a job has caused the event of b.
func (t repoTokens) describeSender(run *jobspec.Run, b *fsm.Build) {
	found, search := t.findSender(b)
	run.SentByApp = found.isJob
	run.Doubt = found.doubt
	run.DoubtIfDeploys = found.effect == holdsPublishers || found.effect == refusesRepetition
	run.DoubtedJobs = found.jobs
	run.Repeats = found.repeats
	run.Loops = found.loops()

	if forge, _, _ := t.state.ConnectedForge(b.Commit.CloneURL); t.isApp && forge != nil && run.DoubtIfDeploys && b.Commit.Tag() == "" {
		run.DoubtedAuthor = forge.Connection.Account + "[bot]"
	}
	if found.isJob && found.creator != nil && b.Missed && b.Commit.Tag() == "" {
		run.JobBase = found.creator.Commit.SHA
		run.JobCommits = search.commitsBefore(b, found.creator)
	}
}

// commitsBefore returns the commits that jobs may have pushed with their token since the last poll before b.
func (q *senderSearch) commitsBefore(b, creator *fsm.Build) (commits []string) {
	protected := q.state.OnProtectedRef(b.Commit)
	delay := q.delayOf(b, slowWebhookDelay)

	for _, j := range q.jobs {
		isRecent := j.build.ID == creator.ID || ranAround(j.Job, eventTime(b), delay)
		if isRecent && (j.protected || !protected) && q.useOf(j.Job, &b.Commit) != cannotWrite {
			commits = append(commits, j.Commits...)
		}
	}
	return commits
}

func (q *senderSearch) add(b *fsm.Build, sender eventSender) {
	c := &b.Commit
	if b.IsPush() && c.Event == fsm.EventPush {
		q.pushed[c.SHA] = true
	}
	if b.IsPush() && sender.chain == 0 {
		q.people[strings.ToLower(loginOf(b))] = true
	}

	trust := q.state.Trust(b)
	for j := range q.state.Jobs(b.ID) {
		if trust != fsm.TrustFork && j.Kind == fsm.KindRun && len(j.Attempts) > 0 {
			q.jobs = append(q.jobs, earlierJob{Job: j, build: b, sender: sender, protected: trust == fsm.TrustProtected})
		}
	}
}

// classify returns the cause of the event of b, for which mayHaveSent is true. Only protected builds count for a
// protected ref, so that another branch cannot stop its builds. The exception is a job that has the token, such as one
// that adds the changelog of a release.
func (q *senderSearch) classify(b *fsm.Build) (sender eventSender) {
	c := &b.Commit
	protected := q.state.OnProtectedRef(*c)
	at := eventTime(b)
	delay := q.delayOf(b, webhookDelay)
	slowDelay := q.delayOf(b, slowWebhookDelay)

	// A user may tag a job's commit later, start a branch at it, or open a pull request for it.
	isFirstPush := b.IsPush() && c.Event == fsm.EventPush && !q.pushed[c.SHA]
	bringsCommit := isFirstPush || c.Action == activity.Synchronize

	for _, j := range slices.Backward(q.jobs) {
		isRecent := ranAround(j.Job, at, delay)
		hasCreated := slices.Contains(j.Commits, c.SHA)
		hasPushed := hasCreated && isFirstPush
		isLower := protected && !j.protected

		switch {
		case isLower && (!hasPushed && !isRecent || !q.hasWritingToken(j.Job, b)):
		case isLower && !(hasPushed && hasTokenAccount(b)):
			if hasPushed || hasTokenAccount(b) && q.mayWriteUnreported(j, b) {
				sender.addDoubt(j.Job, holdsPublishers, q.describeDoubt(b, j.ID, q.useOf(j.Job, c)))
			}
		case c.Activity == nil && hasCreated && (bringsCommit || isRecent):
			return eventSender{
				isJob: q.useOf(j.Job, c) != cannotWrite, creator: j.build, chain: j.sender.chain + 1, commits: j.sender.commits + 1,
			}
		case ranAround(j.Job, at, slowDelay):
			q.extend(&sender, c, j)
			if isRecent && !sender.isJob {
				q.weigh(&sender, b, j)
			}
		}
	}

	if sender.isJob {
		sender.doubt = ""
		sender.effect = 0
		sender.jobs = nil
	}
	return sender
}

// extend updates the chains of an event that j may have caused. A loop repeats the sender and the author, so others
// start a new chain. Before its plan, a commit that a poll has found has no author.
func (q *senderSearch) extend(sender *eventSender, c *fsm.Commit, j earlierJob) {
	own := &j.build.Commit
	isAlike := c.Pusher == own.Pusher && (c.Author == "" || c.Author == own.Author)

	if q.hasWritingStep(j.Job) || q.programOf(j.Job).HasOtherToken || q.useOf(j.Job, c) != cannotWrite {
		sender.chain = max(sender.chain, 1)
		if isAlike {
			sender.chain = max(sender.chain, j.sender.chain+1)
		}
	}

	isUnreported := j.sender.commits > 0 && j.Status.Placed()
	if isUnreported && isAlike && c.Author == own.Author && c.Ref == own.Ref {
		sender.commits = max(sender.commits, j.sender.commits+1)
	}
}

// weigh updates sender for a job that was running at the time of b's event, and has not reported its commit.
func (q *senderSearch) weigh(sender *eventSender, b *fsm.Build, j earlierJob) {
	c := &b.Commit
	login := loginOf(b)
	use := q.useOf(j.Job, c)
	steps := q.programOf(j.Job)

	isBot := hasBotAccount(b) && !q.people[strings.ToLower(login)]
	isDedicated := q.isApp && login != "" || isBot
	tagsOwnCommit := j.hasTaggedCommit(c)

	// A job reports the commits that git has created, so only the API can have created this one.
	mayBeOwn := use == declaresWrite && (hasTokenAccount(b) || steps.MayCallAPI)
	// Most jobs without permissions only read. Unless they pass the token on, a repetition counts only once their own
	// event has followed a job.
	isOfRef := c.Activity == nil || c.Tag() != ""
	mayRepeat := j.sender.chain > 0 && c.Pusher == j.build.Commit.Pusher && (tagsOwnCommit || steps.NamesToken && !isOfRef)

	var effect doubtEffect
	switch {
	case use == cannotWrite:
		return
	case use == declaresWrite && isDedicated:
		sender.isJob = true
		return
	case tagsOwnCommit && (use == declaresWrite || isDedicated):
		effect = refusesWorkflows
	case mayBeOwn || mayRepeat || isDedicated, steps.NamesToken && use == mayWrite && isOfRef:
		effect = refusesRepetition
	case tagsOwnCommit: // a script file can push it with the credentials of the checkout
		effect = holdsPublishers
	case steps.MayCallAPI && isOfRef && j.sender.chain > 0 && c.Ref == j.build.Commit.Ref && j.hasEventLike(c):
		// An action can commit with its default token. Only the repetition sets that apart from the owner's pushes.
		effect = holdsPublishers
	default:
		return
	}

	sender.repeats = sender.repeats || isOfRef && j.isRepeatedBy(c)
	sender.addDoubt(j.Job, effect, q.describeDoubt(b, j.ID, use))
}

// hasTaggedCommit reports whether c is a tag of a commit that j was started for, or has created.
func (j earlierJob) hasTaggedCommit(c *fsm.Commit) bool {
	return c.Tag() != "" && (c.SHA == j.build.Commit.SHA || slices.Contains(j.Commits, c.SHA))
}

// mayWriteUnreported reports whether j, of an unprotected ref, may have made the push of b in a way that a job does not
// report: as a tag, or through the API.
func (q *senderSearch) mayWriteUnreported(j earlierJob, b *fsm.Build) bool {
	steps, use := q.programOf(j.Job), q.useOf(j.Job, &b.Commit)
	mayCallAPI := steps.NamesToken || steps.MayCallAPI && use == declaresWrite
	return j.hasTaggedCommit(&b.Commit) || mayCallAPI && !isBranchTest(use, j.build, b)
}

// isBranchTest reports whether a job of own, the build of an unprotected ref, counts as a test for the push of b to a
// protected ref. Such jobs must not delay or hold every merge.
func isBranchTest(use tokenUse, own, b *fsm.Build) bool {
	return use == mayWrite && own.Commit.Tag() == "" && !hasBotAccount(b)
}

// isRepeatedBy reports whether the event of j was in doubt, and that of c is like it.
func (j earlierJob) isRepeatedBy(c *fsm.Commit) bool {
	return j.sender.effect >= refusesRepetition && j.hasEventLike(c)
}

// hasEventLike reports whether the event of j differs from that of c only in numbers. Before its plan, a commit that a
// poll has found has no message. That of a pull request is its title, which every push repeats.
func (j earlierJob) hasEventLike(c *fsm.Commit) bool {
	own := &j.build.Commit
	if c.Event == fsm.EventPullRequest || c.Event != own.Event || c.Pusher != own.Pusher {
		return false
	}
	if c.Message == "" {
		return j.sender.repeats
	}
	return numbered.ReplaceAllString(c.Message, "") == numbered.ReplaceAllString(own.Message, "")
}

func (q *senderSearch) describeDoubt(b *fsm.Build, job fsm.JobID, use tokenUse) string {
	var fix string
	switch {
	case use == mayWrite:
		fix = "give that job permissions"
	case loginOf(b) == "":
		fix = "add a webhook at the forge"
	case b.Commit.TokenAccount == "":
		fix = "connect the forge, and let the token read its own user"
	default:
		fix = "store a token of an account that only jobs use, with a name such as ci-bot"
	}

	return fmt.Sprintf("job %s may have caused this event with %s, so its workflows could repeat a deployment; to avoid this, %s",
		job, credential.ForgeTokenName, fix)
}

// inheritDoubt tells a follow-up plan that the first plan has marked its placeholder, because the sender was in doubt.
func inheritDoubt(run *jobspec.Run, s *fsm.State, b *fsm.Build, plan *fsm.Job) {
	if !plan.Placeholder.Doubted {
		return
	}

	found, _ := tokensOf(s, plan.Repo).findSender(b)
	run.Doubt = "a job may have caused this event with " + credential.ForgeTokenName
	run.DoubtIfDeploys = true
	run.DoubtedJobs = found.jobs
}
