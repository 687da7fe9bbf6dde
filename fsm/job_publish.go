package fsm

// This file decides whether a job can change another system, also if it has no environment. Such a job is held after a
// restore, if its branch has not changed its files, or if another job may have caused its event.

import (
	"iter"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/pipeline"
)

func (tx *txn) mayPublish(j *Job) bool {
	return tx.policy().mayPublish(tx.buildOf(j), j, tx.withPools(tx.Nodes()))
}

// mayPublish reports whether a job of b has a means to change another system: its own, or that of one of the nodes.
func (p policy) mayPublish(b *Build, j *Job, nodes iter.Seq[*Node]) bool {
	return p.mayPublishWith(b, j, p.existingSecrets(j), nodes)
}

// mayPublishWith is mayPublish if only the given secrets count.
func (p policy) mayPublishWith(b *Build, j *Job, secrets []string, nodes iter.Seq[*Node]) bool {
	if p.version < stateversion.SafeDefaults || p.trust(b) == TrustFork {
		return false
	}

	request, _ := p.tokenRequest(b, j)
	return asksToPublish(j.Spec, request, secrets) || p.mayUseHost(b, j, nodes)
}

// asksToPublish reports whether a job asks for a means to change another system: an identity, a write permission, a
// capability or a secret. request has the permissions of its token, and secrets names the existing secrets that it reads.
func asksToPublish(j *pipeline.Job, request credential.Permissions, secrets []string) bool {
	asked := j.Credentials
	usesIdentity := asked.WantsIDTokens() || asked != nil && len(asked.Vault) > 0
	writes := slices.ContainsFunc(credential.Scopes, func(scope string) bool { return request.Of(scope) == credential.Write })

	// A job whose permissions only read is not meant to write with the stored token.
	isCredential := func(name string) bool {
		return !strings.EqualFold(name, credential.ForgeTokenName) || asked.ForgePermissions() == nil
	}
	return usesIdentity || writes || len(j.Capabilities()) > 0 || slices.ContainsFunc(secrets, isCredential)
}

// existingSecrets returns the names of the stored secrets that a job reads.
func (p policy) existingSecrets(j *Job) (names []string) {
	if j.workflow() != nil {
		for _, s := range p.workflowSecrets(j, "") {
			names = append(names, s.Name)
		}
		return names
	}

	return slices.DeleteFunc(j.Spec.SecretNames(), func(name string) bool {
		_, exists := p.jobSecret(j, name)
		return !exists
	})
}

// mayUseHost reports whether a job of b can run on a node that gives it special access.
func (p policy) mayUseHost(b *Build, j *Job, nodes iter.Seq[*Node]) bool {
	labels := j.Spec.Labels
	return hasNode(nodes, func(n *Node) bool {
		if !n.givesHostAccess() || !n.Matches(labels) || !p.isFor(n, b, j) {
			return false
		}
		return n.Executor != "process" || !p.prefersDocker(nodes, labels, b, j, n.Worker != nil)
	})
}

// givesHostAccess reports whether jobs get special access on n. The process executor gives them the host's logins, and a
// node is reserved because of what it can reach.
func (n *Node) givesHostAccess() bool { return n.Executor == "process" || len(n.ReservedFor) > 0 }

// publishesUnapproved reports whether a job of b is inherited or doubted, has no approval, and has a means to change
// another system.
func (p policy) publishesUnapproved(b *Build, j *Job, nodes iter.Seq[*Node]) bool {
	isMarked := j.isInherited() || j.isDoubted()
	if p.version < stateversion.SafeDefaults || !isMarked || j.ApprovedBy != "" {
		return false
	}

	j = j.declared()
	return !j.SkipsAllSteps() && (j.Environment() != "" || j.IsTrigger() || p.mayPublishWith(b, j, p.usedSecrets(j), nodes))
}

// usedSecrets is existingSecrets without a GITHUB_TOKEN that the steps of a workflow's job ignore.
func (p policy) usedSecrets(j *Job) []string {
	secrets := p.existingSecrets(j)
	if w := j.workflow(); w != nil && w.IgnoresToken {
		secrets = slices.DeleteFunc(secrets, func(name string) bool { return strings.EqualFold(name, credential.ForgeTokenName) })
	}
	return secrets
}
