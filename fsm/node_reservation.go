package fsm

// This file decides which jobs may run on a node that is reserved for some repositories or environments.

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/bmatcuk/doublestar/v4"

	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/pipeline"
)

// CheckReservation returns an error if pattern is not a valid entry of Node.ReservedFor. An entry is a pattern for
// MatchRepo, optionally followed by a colon and the name of an environment.
func CheckReservation(pattern string) error {
	repos, environment, hasEnvironment := strings.Cut(pattern, ":")
	switch {
	case hasEnvironment && (repos == "" || repos == "env" || repos == "environment"):
		return errors.New("an environment belongs to a repository: use a form such as acme/api:production")
	case repos == "*":
		return errors.New(`"*" does not match a slash: use "**" for all repositories`)
	case repos == "" || len(repos) > 200 || strings.ContainsAny(repos, " {}") || !printable(repos) ||
		strings.Trim(repos, "/") != repos || strings.HasPrefix(environment, "/") || !doublestar.ValidatePattern(repos):
		return errors.New("want a repository such as acme/api, a group such as acme/**, " +
			"or an environment such as acme/api:production")
	case hasEnvironment:
		if err := pipeline.CheckEnvironmentName(environment); err != nil {
			return fmt.Errorf("environment: %w", err)
		}
	}
	return nil
}

// SupportsReservations reports whether the state version stores Node.ReservedFor.
func (s *State) SupportsReservations() bool { return s.version >= stateversion.Trust }

// Reservation returns the entry of n.ReservedFor that admits a job, or else the rule that keeps the job off the node.
// Both are empty if the node is not reserved. The rule can also be Node.PlanOnly, or the token of a worker.
func (s *State) Reservation(n *Node, j *Job) (pattern, refusal string) {
	if !n.limitsJobs() {
		return "", ""
	}
	b, _ := s.Build(j.ID.Build)
	return s.policy().reservation(n, b, j)
}

func (n *Node) limitsJobs() bool { return len(n.ReservedFor) > 0 || n.PlanOnly || n.Worker != nil }

// admits reports whether n allows a job's capabilities, and whether its executor and its reservation allow the job.
func (tx *txn) admits(n *Node, j *Job) bool {
	if !n.Allows(j) || tx.refusesWithoutIsolation(n, j) {
		return false
	}
	if !n.limitsJobs() {
		return true
	}
	_, refusal := tx.policy().reservation(n, tx.buildOf(j), j)
	return refusal == ""
}

// isFor reports whether the reservation or the token of n includes a job. It ignores that a worker is spent.
func (p policy) isFor(n *Node, b *Build, j *Job) bool {
	if n.Worker != nil {
		token, ok := p.tokenOf(n.Worker)
		return ok && p.tokenRefusal(token, b, j) == ""
	}
	_, refusal := p.reservation(n, b, j)
	return refusal == ""
}

func (tx *txn) nodesAdmitting(j *Job) iter.Seq[*Node] {
	return slices.Values(slices.DeleteFunc(slices.Collect(tx.Nodes()), func(n *Node) bool { return !tx.admits(n, j) }))
}

func (p policy) reservation(n *Node, b *Build, j *Job) (pattern, refusal string) {
	switch {
	case n.Worker != nil:
		return "", p.workerRefusal(n, b, j)
	case n.PlanOnly && j.Kind != KindPlan:
		return "", "it runs only plan jobs (--plan-only)"
	case len(n.ReservedFor) == 0:
		return "", ""
	}
	var reason string     // from the entry that came closest
	var matching []string // the job's readers may not see the other entries
	for _, entry := range n.ReservedFor {
		repos, environment, _ := strings.Cut(n.Renamed.current(entry), ":")
		if !MatchRepo(repos, j.Repo) {
			continue
		}
		matching = append(matching, n.Renamed.current(entry))
		switch {
		case p.trust(b) == TrustFork:
			reason = "this build has the trust level fork"
		case environment == "":
			return entry, ""
		case environment == j.Environment():
			if reason = p.whyUnprotected(b, j); reason == "" {
				return entry, ""
			}
		case j.Kind == KindPlan:
			reason = "a plan job has no environment"
		case j.Environment() == "":
			reason = "this job has no environment"
		default:
			reason = cmp.Or(reason, "this job's environment is "+j.Environment())
		}
	}
	return "", fmt.Sprintf("reserved for %s (--reserve-for), but %s",
		cmp.Or(strings.Join(matching, ", "), "other repositories"), cmp.Or(reason, "this job belongs to "+j.Repo))
}

// whyUnprotected returns the reason why a job's environment does not entitle it to a reserved node, or "". The
// pipeline file of any branch can name an environment, so the environment must limit its refs or have approvers.
func (p policy) whyUnprotected(b *Build, j *Job) string {
	if reason := p.environmentRefusal(b, j); reason != "" {
		return reason
	}
	env, _ := p.environment(j.Repo, j.Environment())
	if len(env.Approvers) == 0 && (env.Restriction == nil || len(env.Restriction.Refs) == 0) {
		return fmt.Sprintf("any branch can use environment %s; an admin can protect it with "+
			"`narwhal environment set %[1]s --repo %s` and --refs or --approvers", env.Name, j.Repo)
	}
	return ""
}
