package doctor

import (
	"slices"
	"strings"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// maxListedTokens limits the names in a finding.
const maxListedTokens = 10

// checkPlanners reports a cluster in which no build can start. Each build begins with a plan job, and workers run none.
func checkPlanners(status api.Status, s *fsm.State) []api.Finding {
	for _, m := range status.Members {
		if n, ok := s.Node(m.ID); ok && m.Alive && !m.Full && !m.Hangs && !n.Drained && n.Paused == nil {
			return nil
		}
	}
	return []api.Finding{warning("workers",
		"resume a drained node, or start one without --voter-only; with --plan-only it runs no other jobs",
		"no node can run plan jobs, so no build starts; workers do not run them")}
}

// checkWorkerTokens reports the tokens whose workers let one job take over their host, and then run more jobs.
func checkWorkerTokens(s *fsm.State) []api.Finding {
	var names []string
	for t := range s.WorkerTokens() {
		if t.Ephemeral || !slices.ContainsFunc(t.Allow.Permissions(), givesRoot) {
			continue
		}
		if t.Pool != "" {
			names = append(names, "pool "+t.Pool)
		} else {
			names = append(names, "token "+t.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	if names = slices.Compact(names); len(names) > maxListedTokens {
		names = append(names[:maxListedTokens], "…")
	}
	return []api.Finding{warning("workers",
		"replace the token with one that has --ephemeral, or make the pool ephemeral; use a new machine for each job",
		"workers allow docker or privileged and are not ephemeral, so a job can change all later jobs on its host: %s",
		strings.Join(names, ", "))}
}

func givesRoot(p pipeline.Permission) bool {
	return p.Capability == pipeline.CapDocker || p.Capability == pipeline.CapPrivileged
}

// checkPaused reports the nodes and workers that are broken.
func checkPaused(status api.Status) (findings []api.Finding) {
	for _, host := range status.Paused {
		findings = append(findings, failure("node", "repair the host; it then gets jobs again by itself", "paused %s", host))
	}
	return findings
}
