package settings

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"iter"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
)

// policyNames lists the settings that a Policy holds.
var policyNames = []string{
	WebhookSecret, GitHubHosts, GitLabHosts, GiteaHosts, Protocols, BuildForks, PublicRead, CABundle, Workflows,
}

// Policy is an immutable copy of the settings that every node needs to admit webhooks and anonymous readers, and to
// list remotes. A node without the replicated state gets it from a voter. The zero Policy has no settings.
type Policy struct {
	all     []fsm.Setting
	byKey   map[policyKey]*fsm.Setting
	secrets map[string]*fsm.Setting // webhook secrets, by lower-case scope
	renamed fsm.RenamedEntries      // of --public-read

	digest       string
	publicDigest string
	anyPublic    bool
}

type policyKey struct{ scope, name string }

// NewPolicy returns the policy that a list of settings defines. renamed is fsm.State.RenamedPublicRead.
func NewPolicy(stored iter.Seq[*fsm.Setting], renamed fsm.RenamedEntries) *Policy {
	p := &Policy{byKey: make(map[policyKey]*fsm.Setting), secrets: make(map[string]*fsm.Setting), renamed: renamed}
	var public []fsm.Setting
	for s := range stored {
		if !slices.Contains(policyNames, s.Name) {
			continue
		}
		p.all, p.byKey[policyKey{s.Repo, s.Name}] = append(p.all, *s), s
		switch s.Name {
		case WebhookSecret:
			p.secrets[strings.ToLower(s.Repo)] = s
		case PublicRead:
			public, p.anyPublic = append(public, *s), p.anyPublic || s.Value == "true"
		}
	}
	p.digest, p.publicDigest = digest(p.all)+digest(renamed), digest(public)+digest(renamed)
	return p
}

// digest identifies a list of settings or entries. It is empty for an empty list.
func digest[T []fsm.Setting | fsm.RenamedEntries](list T) string {
	if len(list) == 0 {
		return ""
	}
	data, _ := json.Marshal(list) // encoding strings and stored times cannot fail
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:16])
}

// Settings returns the settings of the policy. The caller must not modify them.
func (p *Policy) Settings() []fsm.Setting { return p.all }

// Renamed returns the renamed entries of --public-read.
func (p *Policy) Renamed() fsm.RenamedEntries { return p.renamed }

// Digest changes whenever the policy does.
func (p *Policy) Digest() string { return p.digest }

// PublicDigest changes whenever a public-read setting or Renamed does.
func (p *Policy) PublicDigest() string { return p.publicDigest }

// For returns the values that apply to a repository.
func (p *Policy) For(repo string) Values { return Values{p, repo} }

// Setting is like fsm.State.Setting.
func (p *Policy) Setting(repo, name string) (*fsm.Setting, bool) {
	for _, scope := range fsm.SecretScopes(repo) {
		if s, ok := p.byKey[policyKey{scope, name}]; ok {
			return s, true
		}
	}
	return nil, false
}

// SettingsOf is like fsm.State.SettingsOf.
func (p *Policy) SettingsOf(scope string) iter.Seq[*fsm.Setting] {
	return func(yield func(*fsm.Setting) bool) {
		for i := range p.all {
			if p.all[i].Repo == scope && !yield(&p.all[i]) {
				return
			}
		}
	}
}

// WebhookSecret returns the encrypted secret of the repository or of its nearest group, but not that of the cluster.
// Like the forges, it ignores the letter case of names, so that another spelling cannot select another secret.
func (p *Policy) WebhookSecret(repo string) (*fsm.Setting, bool) {
	for _, scope := range fsm.SecretScopes(repo) {
		if scope == "" {
			break
		}
		if s, ok := p.byKey[policyKey{scope, WebhookSecret}]; ok {
			return s, true
		}
		if s, ok := p.secrets[strings.ToLower(scope)]; ok {
			return s, true
		}
	}
	return nil, false
}

// IsPublic reports whether anyone may read a repository. flag holds the patterns of --public-read.
func (p *Policy) IsPublic(repo string, flag []string) bool {
	if public, ok := p.For(repo).Bool(PublicRead); ok {
		return public
	}
	return len(flag) > 0 && fsm.Covers(p.renamed.Resolve(flag), repo)
}

// AnyPublic reports whether IsPublic can be true for some repository.
func (p *Policy) AnyPublic(flag []string) bool {
	_, overridesFlag := p.Setting("", PublicRead)
	return p.anyPublic || len(flag) > 0 && !overridesFlag
}
