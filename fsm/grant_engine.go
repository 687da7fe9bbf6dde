package fsm

// This file decides which attempts have a private Docker engine, and which jobs take turns on the host's engine. A job
// does not ask for the private engine, so it is never refused for lack of one.

import (
	"fmt"
	"slices"

	"github.com/codepr/narwhal/internal/job/grant"
	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/pipeline"
)

// sharedDocker is the entry of Node.Allow that lets the jobs of workflows use the host's engine at the same time.
const sharedDocker = "docker=shared"

// grantsEngine reports whether a build has the capability engine on a suitable host.
func (p policy) grantsEngine(b *Build) bool {
	if p.version < stateversion.SafeDefaults {
		return false
	}

	grants := p.grants(b.Commit.Repo)
	if slices.Contains(grants, string(pipeline.CapEngine)) {
		return true
	}
	return slices.Contains(grants, string(pipeline.CapEngine)+protectedSuffix) &&
		p.trust(b) != TrustFork && p.whyRefused(capabilityLimit, b) == ""
}

// mentionsEngine reports whether a repository is granted the capability engine for any ref.
func (p policy) mentionsEngine(repo string) bool {
	return slices.ContainsFunc(p.grants(repo), func(entry string) bool {
		return entry == string(pipeline.CapEngine) || entry == string(pipeline.CapEngine)+protectedSuffix
	})
}

// EngineHosts returns a function that reports whether a job would have a private engine on a node. It returns nil if the
// job has one on no node. If such a node could run the job, the scheduler uses no other.
func (s *State) EngineHosts(j *Job) func(*Node) bool {
	b, _ := s.Build(j.ID.Build)
	return s.policy().engineHosts(b, j)
}

func (p policy) engineHosts(b *Build, j *Job) func(*Node) bool {
	if j.Kind != KindRun || !p.grantsEngine(b) {
		return nil
	}

	// An engine exposes more of the kernel, so no job may follow a fork's on the same host.
	needsEphemeral := p.trust(b) == TrustFork
	return func(n *Node) bool {
		isEphemeral := n.Worker != nil && n.Worker.Ephemeral
		return n.allowsEngine() && (isEphemeral || !needsEphemeral)
	}
}

// allowsEngine checks the executor too, because a worker's is only its own claim.
func (n *Node) allowsEngine() bool {
	return slices.Contains(n.Allow, string(pipeline.CapEngine)) && n.Executor != "process"
}

// grantEngine decides whether the current attempt of a job has a private engine. For a plan job, and for a job without
// an attempt, it applies only the rules for the build.
func (s *State) grantEngine(g *grant.Grant, b *Build, j *Job) {
	p := s.policy()
	a, hasAttempt := j.Current()
	isPlaced := hasAttempt && j.Kind == KindRun
	n, hasNode := s.Node(a.Node)

	switch {
	case !p.grantsEngine(b):
		g.NoPrivateEngine = p.whyNoEngine(b, j)
	case !isPlaced || !hasNode:
	case p.engineHosts(b, j)(n):
		g.PrivateEngine = true
	default:
		g.NoPrivateEngine = whyNoEngineOn(n, p.trust(b))
	}

	if isPlaced && g.NoPrivateEngine != "" && p.mentionsEngine(j.Repo) {
		withholdAndLog(g, grant.PrivateEngine, g.NoPrivateEngine)
	}
}

// whyNoEngine returns the rule that withholds the capability engine from a build.
func (p policy) whyNoEngine(b *Build, j *Job) string {
	switch {
	case p.version < stateversion.SafeDefaults:
		return "the capability engine needs a newer release; upgrade all nodes"
	case p.trust(b) == TrustFork:
		return "pull requests from forks need the capability engine without :protected, and an ephemeral worker that allows it"
	}
	return p.whyNotGranted(b, j, pipeline.CapEngine)
}

// whyNoEngineOn returns the reason why a job that is granted the capability engine has none on its node.
func whyNoEngineOn(n *Node, level TrustLevel) string {
	switch {
	case level == TrustFork:
		return "pull requests from forks have the capability engine only on an ephemeral worker, and none that allows it " +
			"can run this job; start one with `narwhal worker --ephemeral --allow engine`, and a token that allows engine"
	case n.Executor == "process":
		return fmt.Sprintf("%s runs jobs without containers; select a node or worker with Docker and `--allow engine`", n.Name)
	case n.Worker != nil:
		return "no host that can run this job allows the capability engine; use a token and a worker with `--allow engine`"
	}
	return fmt.Sprintf("no host that can run this job allows the capability engine; restart %s with `--allow engine`", n.Name)
}

// engineAdvice returns the end of the refusal of a job that asks for the host's engine, and could have a private one.
func (p policy) engineAdvice(b *Build, j *Job) string {
	asks := slices.Contains(j.Spec.Capabilities(), pipeline.CapDocker)
	if !asks || !p.grantsEngine(b) || p.whyNotGranted(b, j, pipeline.CapDocker) == "" {
		return ""
	}
	return "; or " + grant.PrivateEngineAdvice(j.Spec)
}

// checkAllowVersion rejects the entries of a token or a pool that the nodes of an earlier release reject.
func (tx *txn) checkAllowVersion(allow pipeline.Allowlist) error {
	if tx.version >= stateversion.SafeDefaults {
		return nil
	}

	for _, p := range allow.Permissions() {
		if p.Capability == pipeline.CapEngine || p.String() == sharedDocker {
			return fmt.Errorf("%w: allow: upgrade all nodes before you use %s", ErrInvalid, p)
		}
	}
	return nil
}

// TakesTurns reports whether a job is one of those of which the node runs only one at a time: the jobs of workflows that
// use the host's engine. At GitHub each has its own engine, so their names, tags and ports are not unique.
func (n *Node) TakesTurns(j *Job) bool {
	return j.Kind == KindRun && j.Spec.Workflow != nil && slices.Contains(j.Spec.Capabilities(), pipeline.CapDocker) &&
		!slices.Contains(n.Allow, sharedDocker)
}

// TurnHolder returns the job on a node for which Node.TakesTurns is true, or nil.
func (s *State) TurnHolder(n *Node) *Job {
	for j := range s.Placed(n.ID) {
		if n.TakesTurns(j) {
			return j
		}
	}
	return nil
}
