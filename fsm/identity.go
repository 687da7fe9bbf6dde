package fsm

// This file decides the identity of a job for JobGrant. Each claim comes from an admin's record, from the plan, or
// from git's confirmation of the build's commit. A build that has none of these gets no identity.

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/job/grant"
	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

// The settings that an identity depends on. Package internal/settings defines them.
const (
	settingIssuer       = "oidc-issuer"
	settingVaultSecrets = "vault-secrets"
)

// pipelineClaim is the path in the claims of a job outside workflows. It is fixed, so that no setting can give such a job
// the path of a workflow that a cloud trusts.
const pipelineClaim = "narwhal.yml"

// issuesTokens reports whether the cluster is an OIDC issuer.
func (p policy) issuesTokens() bool {
	_, ok := p.settings.Get(nameKey("", settingIssuer))
	return ok && p.version >= stateversion.Outcomes
}

// grantIdentity adds the claims of a job that asks for ID tokens or for secrets in Vault.
func (p policy) grantIdentity(g *grant.Grant, b *Build, j *Job) {
	vault := p.vaultSecrets(j)
	if len(vault) == 0 && !j.Spec.Credentials.WantsIDTokens() {
		return
	}
	g.NoIdentity, g.ResultScopes = p.identityRefusal(b), nil // the key of a result does not cover values in Vault
	if g.NoIdentity == "" {
		g.Identity, g.Vault = p.claims(b, j), vault
		return
	}
	withhold(g, "ID tokens and secrets in Vault", g.NoIdentity)
	if !p.isFork(b) && j.workflow() == nil { // the job then fails with the reason, and does not run without a secret
		g.Vault = vault
	}
}

// identityRefusal returns the reason why the jobs of b have no identity, or "".
func (p policy) identityRefusal(b *Build) string {
	c := &b.Commit
	r, known := p.repos.Get(nameKey(c.Repo))
	switch {
	case p.trust(b) == TrustFork:
		return forkRule
	case !p.issuesTokens():
		return "the cluster issues no ID tokens; an admin can enable them with `narwhal config set " + settingIssuer + " URL`"
	case !known || r.AddedBy == "": // any request can create a repository with any name
		return "no admin has added " + c.Repo + "; add it with `narwhal repo add`, then retry the build"
	case c.Bundle != "":
		return ""
	case c.Event == EventPullRequest && b.Verification == OnBranch && !c.Unverified && c.eventMatchesRef() && p.fromRecordedURL(c):
		return "" // the forge has reported the pull request, and has not published its ref
	}
	return p.whyUnverified(b)
}

// claims returns the claims of a job whose build has no identityRefusal.
func (p policy) claims(b *Build, j *Job) *credential.Claims {
	c := &b.Commit
	r, _ := p.repos.Get(nameKey(c.Repo))
	attempt, _ := j.Current()
	claims := &credential.Claims{
		Repository: r.Name, RepositoryID: strconv.FormatUint(uint64(r.ID), 10), Trust: string(p.trust(b)),
		Job: j.Name, JobID: j.ID.String(), Build: strconv.FormatUint(uint64(b.ID), 10), Attempt: strconv.Itoa(attempt.N),
		Actor:  cmp.Or(b.By, ByCluster), // not Commit.Pusher, which only the webhook asserts
		Runner: "self-hosted",
	}
	if i := strings.LastIndex(r.Name, "/"); i >= 0 {
		claims.RepositoryOwner = r.Name[:i]
	}
	if c.Bundle != "" { // a user has chosen the commit, its files and its ref
		claims.Subject, claims.Event = credential.Subject(r.Name, "upload"), string(EventManual)
		return claims
	}
	claims.SHA, claims.Event, claims.Environment = c.SHA, string(b.TrustedEvent()), j.Environment()
	if b.Verification == Verified {
		claims.Ref, claims.RefType = c.Ref, refType(c)
		claims.RefProtected = strconv.FormatBool(p.trust(b) == TrustProtected)
	}
	if w := j.workflow(); w != nil {
		claims.Workflow = w.File
		addRunClaims(claims, b, w)
		addSourceClaims(claims, b, w)
	} else if claims.Ref != "" { // azure/login warns without the claim
		claims.JobWorkflowRef = jobspec.Source{Repo: r.Name, Path: pipelineClaim, Ref: claims.Ref}.String()
		claims.JobWorkflowSHA = claims.SHA
	}

	switch {
	case claims.Environment != "":
		claims.Subject = credential.Subject(r.Name, "environment", claims.Environment)
	case c.Event == EventPullRequest:
		claims.Subject = credential.Subject(r.Name, "pull_request")
	default:
		claims.Subject = credential.Subject(r.Name, "ref", c.Ref)
	}
	return claims
}

// addRunClaims adds nothing for a build from before runs had IDs.
func addRunClaims(claims *credential.Claims, b *Build, w *jobspec.Spec) {
	if run, ok := b.Run(w.File); ok {
		claims.RunID = strconv.FormatUint(uint64(run.ID), 10)
		claims.RunNumber = strconv.FormatUint(run.Number, 10)
		claims.RunAttempt = strconv.Itoa(run.Attempt)
	}
}

// addSourceClaims locates the files of a job's workflow, if claims has a confirmed ref. The name of another repository
// has its host, because a job can call a repository with the same path on any server.
func addSourceClaims(claims *credential.Claims, b *Build, w *jobspec.Spec) {
	if claims.Ref == "" {
		return
	}

	own := jobspec.Source{Repo: claims.Repository, Path: w.File, Ref: claims.Ref, SHA: cmp.Or(b.Merge.SHA, claims.SHA)}
	claims.WorkflowRef = own.String()
	claims.WorkflowSHA = own.SHA

	if source, ok := w.Source(own); ok && source.SHA != "" {
		claims.JobWorkflowRef = strings.TrimPrefix(source.Host+"/"+source.String(), "/")
		claims.JobWorkflowSHA = source.SHA
	}
}

func refType(c *Commit) string {
	switch {
	case c.Event == EventPullRequest:
		return ""
	case c.Tag() != "":
		return "tag"
	}
	return "branch"
}

// vaultSecrets returns the locations of a job's secrets in Vault, by name: those of its "vault", and those of the
// setting that it names and that are not stored in the cluster.
func (p policy) vaultSecrets(j *Job) map[string]string {
	refs := make(map[string]string)
	if spec := j.Spec.Credentials; spec != nil {
		maps.Copy(refs, spec.Vault)
	}
	for _, scope := range SecretScopes(j.Repo) {
		setting, ok := p.settings.Get(nameKey(scope, settingVaultSecrets))
		if !ok {
			continue
		}
		missing := p.missingSecrets(j)
		for entry := range strings.FieldsSeq(setting.Value) {
			name, ref, _ := strings.Cut(entry, "=")
			if j.workflow() != nil {
				name = strings.ToUpper(name)
			}
			if slices.Contains(missing, name) {
				refs[name] = cmp.Or(refs[name], ref)
			}
		}
	}
	return refs
}

// missingSecrets returns the secrets that a job may use and that the cluster does not store.
func (p policy) missingSecrets(j *Job) []string {
	if j.workflow() == nil {
		names := j.requiredSecrets()
		if j.Spec.Runtime != nil {
			names = append(names, j.Spec.Runtime.Secrets...)
		}
		return slices.DeleteFunc(names, func(name string) bool { _, ok := p.jobSecret(j, name); return ok })
	}
	stored := p.workflowSecrets(j, j.Environment())
	return slices.DeleteFunc(j.namedSecrets(), func(name string) bool {
		return slices.ContainsFunc(stored, func(s *Secret) bool {
			_, own := SplitSecretName(s.Name)
			return strings.EqualFold(own, name)
		})
	})
}

// hasProtectedIdentity reports whether a job has an identity that a developer cannot get by pushing a branch.
func (p policy) hasProtectedIdentity(b *Build, j *Job) bool {
	return p.issuesTokens() && p.trust(b) == TrustProtected && (j.Spec.Credentials.WantsIDTokens() || len(p.vaultSecrets(j)) > 0)
}
