package fsm

// This file decides whether a build is a bot's. A bot proposes code from outside, such as a new version of a package,
// that no person has looked at. Its builds keep the level of their ref; grant_bot.go withholds their credentials.

import (
	"cmp"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/job/grant"
	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// appSuffix ends the login of a GitHub App.
const appSuffix = "[bot]"

// bot is an account of grant.BotsSetting, with the items that its builds may use.
type bot struct {
	login string
	items []string
}

func (b bot) allows(item string) bool {
	return slices.ContainsFunc(b.items, func(own string) bool { return strings.EqualFold(own, item) })
}

// bots returns the bots of a repository. Those of all scopes count, each with the items of the narrowest scope that
// names it.
func (p policy) bots(repo string) (all []bot) {
	add := func(value string) {
		narrower := len(all)
		for entry := range strings.SplitSeq(value, ",") {
			login, item, hasItem := strings.Cut(entry, "=")
			i := slices.IndexFunc(all, func(b bot) bool { return strings.EqualFold(b.login, login) })
			if i < 0 {
				i = len(all)
				all = append(all, bot{login: login})
			}
			if hasItem && i >= narrower {
				all[i].items = append(all[i].items, item)
			}
		}
	}

	for _, scope := range SecretScopes(repo) {
		if setting, ok := p.settings.Get(nameKey(scope, grant.BotsSetting)); ok {
			add(setting.Value)
		}
	}
	add(grant.Dependabot)

	return slices.DeleteFunc(all, func(b bot) bool { return b.allows(grant.BotEverything) })
}

// botOf returns the bot whose build b is, under the current settings. A retry has the same commit, and so the same bot.
func (p policy) botOf(b *Build) (_ bot, ok bool) {
	c := &b.Commit
	bots := p.bots(c.Repo)

	i := slices.IndexFunc(bots, c.sentBy)
	if i < 0 {
		i = slices.IndexFunc(bots, c.appearsToBeFrom)
	}
	if i < 0 || p.isFork(b) || p.isAccepted(c) {
		return bot{}, false
	}
	return bots[i], true
}

// isAccepted reports whether a user has chosen to run the code of c, or has let it be merged.
func (p policy) isAccepted(c *Commit) bool {
	switch {
	case c.Event == EventManual, c.Bundle != "", c.InMergeQueue():
		return true
	case c.Event == EventPullRequest:
		return c.Activity != nil && c.Activity.Merged
	}

	if r, ok := p.repos.Get(nameKey(c.Repo)); ok && c.Ref == branchPrefix+r.ProtectedBranch {
		return true
	}
	// Only the cluster's admins set the bots, so the refs that another admin has protected do not count.
	return matchRef(p.protectedRefsFor(c.Repo, ""), c.Ref) || p.mayBeDefault(c)
}

// sentBy reports whether a bot has pushed c, or has caused its event.
func (c *Commit) sentBy(b bot) bool {
	return strings.EqualFold(cmp.Or(c.PushedBy, c.Pusher), b.login) ||
		c.Activity != nil && strings.EqualFold(c.Pusher, b.login)
}

// appearsToBeFrom reports whether c has the bot's name as its author or at the start of its branch, and no person is
// known to have pushed it. Anyone can choose those names, but only loses access by that.
func (c *Commit) appearsToBeFrom(b bot) bool {
	pushedByPerson := c.PushedBy != "" && !strings.HasSuffix(c.PushedBy, appSuffix)
	if pushedByPerson || c.Tag() != "" {
		return false
	}

	name := botName(b.login)
	prefix, _, hasPrefix := strings.Cut(cmp.Or(c.Branch(), c.SourceBranch), "/")
	if hasPrefix && botName(prefix) == name {
		return true
	}

	// A commit keeps its author when an App merges it, and on the lasting branches that have schedules.
	merged := c.PushedBy != "" && c.Event == EventPush || c.Event == EventSchedule
	return !merged && botName(c.Author) == name
}

// BotLogin returns the login of the bot that has the name of a commit's author, or "". A fork's commit is no bot's.
func (s *State) BotLogin(c Commit, author string) string {
	if c.fromFork() {
		return ""
	}

	for _, b := range s.policy().bots(c.Repo) {
		if botName(b.login) == botName(author) {
			return b.login
		}
	}
	return ""
}

// botName returns "renovate" for each of "renovate[bot]", "renovate-bot" and "Renovate Bot".
func botName(name string) string {
	name = strings.ToLower(name)
	for _, suffix := range []string{appSuffix, "-bot", "_bot", " bot"} {
		if short, ok := strings.CutSuffix(name, suffix); ok && short != "" {
			return short
		}
	}
	return name
}

// reportsPusher reports whether c is a forge's report that Pusher has put the commit on its ref.
func (c *Commit) reportsPusher() bool {
	if c.Unverified || c.Pusher == "" {
		return false
	}
	if c.Event == EventPullRequest {
		return c.Action == activity.Opened || c.Action == activity.Synchronize
	}
	return c.Event == EventPush || c.Event == EventTag
}

// pushedBy returns the Commit.PushedBy of a new build.
func (tx *txn) pushedBy(b *Build) string {
	c := &b.Commit
	switch {
	case tx.version < stateversion.SafeDefaults:
		return ""
	case c.PushedBy != "" && (b.RetryOf != 0 || c.Event == EventSchedule): // the commit is a copy of an earlier build's
		return c.PushedBy
	case b.RetryOf == 0 && !b.Missed && c.reportsPusher():
		return c.Pusher
	}

	for _, push := range tx.pushesOf(c) {
		if push.Commit.SHA == c.SHA && push.Commit.PushedBy != "" {
			return push.Commit.PushedBy
		}
	}
	return tx.botOfMissedPush(c)
}

// botOfMissedPush returns the login of the bot to which catch-up has attributed the commit of a pull request, or "".
// A later event, such as a label, does not name the commit's author.
func (tx *txn) botOfMissedPush(c *Commit) string {
	for _, push := range tx.pushesOf(c) {
		if !push.Missed || push.Commit.Event != EventPullRequest || push.Commit.SHA != c.SHA {
			continue
		}
		if b, ok := tx.policy().botOf(push); ok {
			return b.login
		}
	}
	return ""
}

// recordLatePusher completes an unfinished build that was created before the webhook of its push arrived.
func (tx *txn) recordLatePusher(b *Build, duplicate *AddBuild) {
	c := &duplicate.Commit
	incomplete := b.Commit.PushedBy == "" && !b.Status.Terminal()
	if tx.version < stateversion.SafeDefaults || !incomplete || !isPush(duplicate.Key, c) || !c.reportsPusher() {
		return
	}

	next := *b
	next.Commit.PushedBy = c.Pusher
	tx.putBuild(&next)
}
