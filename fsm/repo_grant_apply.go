package fsm

import (
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// grantSettings are the settings whose values list repositories.
var grantSettings = []string{AllowTriggersSetting, settingAllowInclude}

// moveGrants gives the grants of a repository another name.
func (tx *txn) moveGrants(from, to string) {
	tx.moveScopes(from, to)
	tx.moveAllowRules(from, to)

	if tx.version >= stateversion.SafeDefaults {
		tx.changeGrantSettings(func(time.Time) nameChange { return replaceName(from, to) })
		tx.changeConfiguredGrants(replaceName(from, to))
	}
}

// endGrants ends the grants of a repository that a user has removed. If that user is a token for this repository, it may
// add the repository again; see claimName.
func (tx *txn) endGrants(repo, by string) {
	if tx.version < stateversion.SafeDefaults {
		return
	}

	tokens := collect(&tx.apiTokens, nil)
	tx.moveGrants(repo, repo+removedSuffix)

	for _, old := range tokens {
		if old.Name == by && slices.Contains(old.Repos, repo) {
			token := *old
			token.RemovedRepos = append(slices.Clip(old.RemovedRepos), repo)
			tx.apiTokens.Insert(token.Digest, &token)
		}
	}
}

// claimName records that a user gives a free name to a repository. The token that has removed the last repository of
// that name loses the name, unless it is that user.
func (tx *txn) claimName(repo, by string) {
	for _, old := range collect(&tx.apiTokens, nil) {
		i := slices.Index(old.RemovedRepos, repo)
		if i < 0 {
			continue
		}

		token := *old
		token.RemovedRepos = slices.Concat(old.RemovedRepos[:i], old.RemovedRepos[i+1:])
		if token.Name != by {
			token.Repos = mapEntries(old.Repos, replaceName(repo, repo+removedSuffix))
		}
		tx.apiTokens.Insert(token.Digest, &token)
	}
}

// changeGrantSettings applies a change to each of the grantSettings. The change can depend on when it was set.
func (tx *txn) changeGrantSettings(changeSince func(time.Time) nameChange) {
	for _, old := range collect(&tx.settings, nil) {
		if !slices.Contains(grantSettings, old.Name) {
			continue
		}

		setting := *old
		setting.Value = strings.Join(mapEntries(strings.Split(old.Value, ","), changeSince(old.At).entry), ",")
		if setting.Value != old.Value {
			tx.putSetting(&setting)
		}
	}
}

// changeConfiguredGrants applies a change to --reserve-for, --public-read and the pools file.
func (tx *txn) changeConfiguredGrants(change nameChange) {
	for _, old := range collect(&tx.nodes, nil) {
		if len(old.ReservedFor) > 0 {
			n := *old
			n.Renamed = old.Renamed.after(old.ReservedFor, change)
			tx.nodes.Insert([]byte(n.ID), &n)
		}
	}

	tx.renamedPublicRead = tx.renamedPublicRead.after(tx.publicReadEntries(), change)

	tx.pools = slices.Clone(tx.pools)
	for i, old := range tx.pools {
		p := *old
		p.Renamed = old.Renamed.after(old.Spec.configuredRepos(), change)
		tx.pools[i] = &p
	}
}

// configuredRepos returns the repositories in the pools file. Those of an external pool are a copy of its token's.
func (p *PoolSpec) configuredRepos() []string {
	if p.External {
		return nil
	}
	return p.Repos
}

func (tx *txn) publicReadEntries() (entries []string) {
	each(tx.nodes.Root(), nil, func(n *Node) { entries = append(entries, n.PublicRead...) })
	return entries
}

// putRegistration stores a node, and binds the new entries of its flags to their repositories. old is nil for a new node.
func (tx *txn) putRegistration(n, old *Node) {
	if tx.version < stateversion.SafeDefaults || n.Worker != nil {
		n.PublicRead = nil
		n.Renamed = nil
		tx.nodes.Insert([]byte(n.ID), n)
		return
	}

	if old == nil {
		old = &Node{}
	}
	n.Renamed = old.Renamed.reconfigured(old.ReservedFor, n.ReservedFor, tx.currentName)

	before := tx.publicReadEntries()
	tx.nodes.Insert([]byte(n.ID), n)
	tx.renamedPublicRead = tx.renamedPublicRead.reconfigured(before, tx.publicReadEntries(), tx.endFormerName)
}

// endFormerName makes a name that a repository has left grant nothing. A repository that has been private since its
// rename must stay so.
func (tx *txn) endFormerName(name string) string {
	_, inUse := tx.repos.Get(nameKey(name))
	if !inUse && slices.ContainsFunc(tx.Manifest().Renames, func(r Rename) bool { return r.From == name }) {
		return name + removedSuffix
	}
	return name
}

// bindPool binds the new entries of a pool that is not stored yet to their repositories.
func (tx *txn) bindPool(p *Pool) {
	if tx.version < stateversion.SafeDefaults {
		return
	}

	old := &Pool{}
	if i := poolIndex(tx.pools, p.Spec.Name); i >= 0 {
		old = tx.pools[i]
	}
	p.Renamed = old.Renamed.reconfigured(old.Spec.configuredRepos(), p.Spec.configuredRepos(), tx.currentName)
}
