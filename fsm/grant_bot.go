package fsm

// This file withholds credentials from the builds of bots, for JobGrant. Like a fork's, such a job runs with its
// secrets unset.

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/job/grant"
)

// botCachePrefix starts the cache scope that a bot's build writes. No build with more credentials reads it.
const botCachePrefix = "pull/bot/"

func (b bot) reason() string { return "the build is from the bot " + b.login }

// botRule returns the reason why a bot's build lacks some items, with the command that allows them and keeps the
// repository's other entries.
func (p policy) botRule(repo string, b bot, items ...string) string {
	var entries []string
	if setting, ok := p.settings.Get(nameKey(repo, grant.BotsSetting)); ok {
		entries = strings.Split(setting.Value, ",")
	}
	for _, item := range slices.Concat(b.items, items) {
		if entry := b.login + "=" + item; !slices.Contains(entries, entry) {
			entries = append(entries, entry)
		}
	}

	return fmt.Sprintf("%s; review the commit and build its branch with `narwhal start`, or ask an admin of the cluster "+
		"to run `narwhal config set %s %s --repo %s`",
		b.reason(), grant.BotsSetting, ShellQuote(strings.Join(entries, ",")), ShellQuote(repo))
}

// botRefusal returns the rule that forbids a job of a bot's build, or "". It applies to the jobs that cannot run
// without what the bot lacks.
func (p policy) botRefusal(b *Build, j *Job) string {
	mayBeRefused := j.Spec != nil && (j.IsTrigger() || j.Environment() != "" || len(j.Spec.PushRegistries()) > 0)
	if !mayBeRefused {
		return ""
	}
	bot, ok := p.botOf(b)
	if !ok {
		return ""
	}

	if j.IsTrigger() && !bot.allows(grant.BotTriggers) {
		return "cannot trigger a build: " + p.botRule(j.Repo, bot, grant.BotTriggers)
	}
	for _, host := range j.Spec.PushRegistries() {
		if _, stored := p.jobSecret(j, RegistrySecret(host)); stored && !bot.allows(host) {
			return "cannot push to " + host + ": " + p.botRule(j.Repo, bot, host)
		}
	}

	if j.Environment() == "" || j.workflow() != nil {
		return ""
	}
	missing := slices.DeleteFunc(j.requiredSecrets(), bot.allows)
	if len(missing) == 0 {
		return ""
	}
	if slices.ContainsFunc(missing, isForgeTokenName) {
		missing = []string{grant.BotEverything}
	}
	return "cannot deploy without its secrets: " + p.botRule(j.Repo, bot, missing...)
}

// withholdFromBot removes the secrets and ID tokens that the setting does not allow for a bot.
func (p policy) withholdFromBot(g *grant.Grant, j *Job, b bot) {
	named := j.Spec.SecretNames()
	if j.workflow() != nil {
		named = j.namedSecrets()
	} else { // a secret that does not exist is unset too
		g.UnusedSecrets = append(g.UnusedSecrets, slices.DeleteFunc(slices.Clone(named), b.allows)...)
	}

	var withheld []string
	hasUnnamed := false
	for _, name := range slices.DeleteFunc(grantedSecrets(g), b.allows) {
		removeSecret(g, name)
		switch {
		case isForgeTokenName(name):
			withholdAndLog(g, "the stored secret "+name, b.reason()+"; store a token for it under another name")
		case slices.Contains(named, name), slices.Contains(named, strings.ToUpper(name)):
			withheld = append(withheld, name)
		default: // readers of the job must not learn its name
			hasUnnamed = true
		}
	}
	if len(withheld) > 0 {
		withholdAndLog(g, "secret "+strings.Join(withheld, ", "), p.botRule(j.Repo, b, withheld...))
	}
	if hasUnnamed {
		withholdAndLog(g, "the secrets that the job does not name", p.botRule(j.Repo, b, "NAME"))
	}

	if b.allows(grant.BotIDTokens) {
		return
	}
	if j.Spec.Credentials.WantsIDTokens() {
		g.NoIDTokens = p.botRule(j.Repo, b, grant.BotIDTokens)
		withholdAndLog(g, "ID tokens", g.NoIDTokens)
	}
	if len(g.Vault) == 0 {
		g.Identity = nil
	}
}

// grantedSecrets returns the sorted names of the secrets in g, including those in Vault.
func grantedSecrets(g *grant.Grant) []string {
	names := slices.AppendSeq(slices.Collect(maps.Keys(g.Secrets)), maps.Keys(g.Vault))
	slices.Sort(names)
	return names
}

func removeSecret(g *grant.Grant, name string) {
	delete(g.Secrets, name)
	delete(g.Vault, name)
	g.PluginSecrets = slices.DeleteFunc(g.PluginSecrets, func(other string) bool { return other == name })
}

func isForgeTokenName(name string) bool { return strings.EqualFold(name, credential.ForgeTokenName) }
