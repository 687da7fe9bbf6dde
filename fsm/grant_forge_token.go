package fsm

// This file decides the token of a job for its forge, and stores the issued ones until they are revoked. Package
// internal/forge/jobtoken calls the forge.

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/job/grant"
	"github.com/codepr/narwhal/internal/lib/stateversion"
)

const (
	// settingTokenCeiling holds a credential.Ceiling. Only the cluster's admins set it.
	settingTokenCeiling = "token-permissions"
	// settingWorkflowPermissions is the level that a workflow's job without "permissions" asks for.
	settingWorkflowPermissions = "workflow-permissions"

	sealedInJobToken SealedKind = "job_token"
)

// defaultPermissions is the request of a job with actions whose files have no "permissions", as on GitHub.
var defaultPermissions = credential.Permissions{"contents": credential.Read, "packages": credential.Read}

// publicPermissions shows nothing of a public repository that a user of the forge cannot read without it.
var publicPermissions = credential.Permissions{
	"actions": credential.Read, "checks": credential.Read, "contents": credential.Read, "issues": credential.Read,
	"pull-requests": credential.Read, "statuses": credential.Read,
}

func (p policy) tokenCeiling(repo string) credential.Ceiling {
	for _, scope := range SecretScopes(repo) {
		if setting, ok := p.settings.Get(nameKey(scope, settingTokenCeiling)); ok && p.version >= stateversion.Outcomes {
			return credential.Ceiling(setting.Value)
		}
	}
	return credential.DefaultCeiling
}

// restrictsToken reports whether some permissions of a repository's tokens are for protected refs only.
func (p policy) restrictsToken(repo string) bool {
	return p.tokenCeiling(repo).Favors(credential.Permissions{credential.AnyScope: credential.Write})
}

// usesRestrictedToken reports whether a job asks for such a permission.
func (p policy) usesRestrictedToken(b *Build, j *Job) bool {
	request, _ := p.tokenRequest(b, j)
	return p.tokenCeiling(j.Repo).Favors(request)
}

// tokenRequest returns the permissions that a job asks for. The defaults of actions read the token, so a job with
// actions wants one even if it has no permissions.
func (p policy) tokenRequest(b *Build, j *Job) (request credential.Permissions, wanted bool) {
	request = j.Spec.Credentials.ForgePermissions()
	switch {
	case j.workflow() == nil && !j.expressionsReadToken():
		return request, len(request.Listed()) > 0
	case request == nil && j.workflow() != nil && p.writesByDefault(b):
		return credential.Permissions{credential.AnyScope: credential.Write}, true
	case request == nil:
		return defaultPermissions, true
	}
	return request, true
}

// writesByDefault applies settingWorkflowPermissions. As on GitHub, it does not cover forks and bots.
func (p policy) writesByDefault(b *Build) bool {
	if p.version < stateversion.SafeDefaults {
		return false
	}

	for _, scope := range SecretScopes(b.Commit.Repo) {
		if setting, ok := p.settings.Get(nameKey(scope, settingWorkflowPermissions)); ok {
			_, isBot := p.botOf(b)
			return setting.Value == credential.Write.String() && !isBot && !p.isFork(b)
		}
	}
	return false
}

// expressionsReadToken reports whether a job of narwhal.yml has an action or an expression that reads the token.
func (j *Job) expressionsReadToken() bool {
	return j.Spec.Runtime != nil && slices.Contains(j.Spec.Runtime.Secrets, credential.ForgeTokenName)
}

// grantForgeToken adds the token of a job that wants one, unless the stored secret of that name is its token.
func (s *State) grantForgeToken(g *grant.Grant, b *Build, j *Job) {
	usesStored := s.limitStoredToken(g, b, j)
	s.policy().grantRegistryToken(g, b, j, usesStored)

	request, wanted := s.policy().tokenRequest(b, j)
	if usesStored || !wanted {
		return
	}
	p, asked := s.policy(), j.Spec.Credentials.ForgePermissions()
	token, rule := s.forgeToken(b)
	if token == nil {
		if len(asked.Listed()) > 0 {
			withhold(g, "a token for the forge", rule)
		}
		return
	}
	ceiling := p.tokenCeiling(j.Repo)
	refusal := p.whyRefused(capabilityLimit, b)
	allowed := ceiling.For(refusal == "")
	if token.PublicOnly {
		allowed = allowed.Limit(publicPermissions)
	}
	if g.RegistryToken != "" { // the App's token does not need that permission
		token.HasRegistryToken = true
		asked = asked.Without(credential.PackagesScope)
	}
	token.Permissions, g.ForgeToken = request.Limit(allowed).Listed(), token
	if cut := asked.Above(allowed); len(cut) > 0 {
		token.Cut = fmt.Sprintf("the setting %s is %s; an admin of the cluster can raise it", settingTokenCeiling, ceiling)
		if token.PublicOnly {
			token.Cut = forkRule
		} else if refusal != "" && len(cut.Above(ceiling.For(true))) == 0 {
			token.Cut = "the permission " + refusal
		}
		withhold(g, "the token's permission "+cut.String(), token.Cut)
	}
}

// forgeToken returns the token of b's jobs without its permissions, or else the reason why they get none. It needs the
// link with which an admin has allowed the repository to use the forge's credentials.
func (s *State) forgeToken(b *Build) (_ *grant.ForgeToken, rule string) {
	const store = "; store a token as the secret " + credential.ForgeTokenName
	p, c := s.policy(), &b.Commit
	r, known := s.Repo(c.Repo)
	forge, path, connected := s.ConnectedForge(c.CloneURL)
	isFork := p.trust(b) == TrustFork
	switch {
	case isFork && (!p.isPublicAtForge(c.Repo) || !connected || forge.Connection.AppID == 0):
		return nil, forkRule
	case c.Bundle != "":
		return nil, "the build is from `narwhal push`" + store
	case !known || r.Link == nil || !connected || forge.Connection.AppID == 0 || !sameRemote(c.CloneURL, r.CloneURL):
		return nil, "the repository was not added through a GitHub App" + store
	case s.version < stateversion.Outcomes:
		return nil, "not all nodes are upgraded"
	case p.tokenCeiling(c.Repo) == credential.NoToken:
		return nil, "the setting " + settingTokenCeiling + " is " + credential.NoToken
	}
	id, _ := strconv.ParseInt(r.ForgeID, 10, 64) // 0 if it is unknown
	return &grant.ForgeToken{Forge: forge.Name, Path: path, RepoID: id, PublicOnly: isFork}, ""
}

// JobToken is a token that a forge has issued for an attempt. As a command, it stores the token, or deletes the one
// with its ID if Sealed is empty. The command does nothing if the forge has been removed.
type JobToken struct {
	Forge   string     `json:"forge"` // the name of its NotificationTarget
	ID      string     `json:"id"`
	Attempt AttemptRef `json:"attempt"`
	Sealed  []byte     `json:"sealed,omitempty"`
	// RenewAt is when the attempt's next request gets a new token. The old one stays valid, because a process may hold it.
	RenewAt   time.Time `json:"renew_at,omitzero"`
	ExpiresAt time.Time `json:"expires_at,omitzero"`
	// Permissions has SCOPE=LEVEL for each permission of the token, separated by spaces.
	Permissions string `json:"permissions,omitempty" since:"12" optional:"true"`
}

// SealedFor returns the name that Sealed is bound to. Like that of the forge's own secret, it includes the URL.
func (t *JobToken) SealedFor(forge *NotificationTarget) string {
	return "token/" + t.ID + " " + forge.URL
}

func (tx *txn) setJobToken(c *JobToken) error {
	if c.ID == "" {
		return fmt.Errorf("%w: a job's token requires an ID", ErrInvalid)
	}
	old, ok := tx.targets.Get([]byte(c.Forge))
	if !ok {
		return nil
	}
	next := *old
	next.JobTokens = slices.DeleteFunc(slices.Clone(old.JobTokens), func(t *JobToken) bool { return t.ID == c.ID })
	if len(c.Sealed) > 0 {
		next.JobTokens = append(next.JobTokens, new(*c))
	} else if len(next.JobTokens) == 0 {
		next.JobTokens = nil // as after a restore
	}
	tx.putTarget(&next)
	return nil
}

// resealJobToken is reseal for a token. c.Name is the name of its forge.
func (tx *txn) resealJobToken(c *Reseal) {
	old, ok := tx.targets.Get([]byte(c.Name))
	if !ok {
		return
	}
	if i := slices.IndexFunc(old.JobTokens, func(t *JobToken) bool { return bytes.Equal(t.Sealed, c.Was) }); i >= 0 {
		next, token := *old, *old.JobTokens[i]
		next.JobTokens, token.Sealed = slices.Clone(old.JobTokens), c.Sealed
		next.JobTokens[i] = &token
		tx.putTarget(&next)
	}
}
