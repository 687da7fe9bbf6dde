package cli

// This file decides each node's result in `narwhal doctor --build`.

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/statustext"
)

func buildFinding(node string, result api.CheckResult, fix, format string, args ...any) api.Finding {
	return api.Finding{Check: "build", Node: node, Result: result, Message: fmt.Sprintf(format, args...), Fix: fix}
}

// selectTestNodes returns the nodes that can run the test jobs, and a finding for each other node.
func selectTestNodes(nodes []api.Node) (targets []api.Node, findings []api.Finding) {
	for _, n := range nodes {
		skip := func(result api.CheckResult, reason, fix string) {
			findings = append(findings, buildFinding(cmp.Or(n.Name, string(n.ID)), result, fix, "not run: %s", reason))
		}
		admitsTests := func(pattern string) bool { return fsm.MatchRepo(pattern, fsm.DoctorRepo) }
		hasSameName := func(other api.Node) bool { return other.Alive && other.Name == n.Name && other.ID != n.ID }
		fixOffline := "start it, or remove it with `narwhal nodes rm " + string(n.ID) + " --yes`"
		switch {
		case n.Addr == "": // for example, a node from before a restore
			skip(api.CheckWarning, "the node is no longer a known member", fixOffline)
		case !n.Alive:
			skip(api.CheckFailure, "the node is offline", fixOffline)
		case n.Executor == "" && n.Used == nil:
			skip(api.CheckOK, "the node is a witness, which runs no jobs", "")
		case n.Executor == "":
			skip(api.CheckFailure, "the node has not registered with the leader", "check the node's log")
		case n.PlanOnly:
			skip(api.CheckOK, "the node runs only plan jobs", "")
		case n.Drained:
			skip(api.CheckWarning, "the node is drained", "run `narwhal drain "+string(n.ID)+" --resume`")
		case len(n.ReservedFor) > 0 && !slices.ContainsFunc(n.ReservedFor, admitsTests):
			skip(api.CheckWarning, "the node is reserved for "+strings.Join(n.ReservedFor, ", "),
				"to test it, also start it with --reserve-for "+fsm.DoctorRepo)
		case n.Paused != nil:
			skip(api.CheckFailure, "the node is paused: "+n.Paused.Reason, "repair the host")
		case n.DiskFull:
			skip(api.CheckFailure, "the node's disk is full", "free disk space, or raise --disk-high")
		case slices.ContainsFunc(nodes, hasSameName):
			skip(api.CheckWarning, "another node has the same name, so no label selects "+string(n.ID),
				"give each node its own --name")
		default:
			targets = append(targets, n)
		}
	}
	return targets, findings
}

// testResult returns a node's result in b, which has ended or has run out of time. why explains a queued job.
func testResult(b *api.Build, n api.Node, timeout time.Duration, why func(fsm.JobID) []fsm.Reason) api.Finding {
	names, logs := testJobNames(n), "narwhal logs"
	for _, j := range b.Jobs { // the plan job comes first
		if j.Kind != fsm.KindPlan && !slices.Contains(names, j.Name) || j.Kind == fsm.KindPlan && j.Status == fsm.Passed {
			continue
		}
		logs += " " + j.ID.String()
		switch {
		case j.Status == fsm.Passed:
		case j.Status == fsm.Queued && len(j.Attempts) == 0:
			return queuedResult(&j, n, timeout, why(j.ID))
		case j.Status.Placed():
			return buildFinding(n.Name, api.CheckFailure, "see `"+logs+"`; if an image is still loading, raise --timeout",
				"job %s did not end within %s", j.ID, timeout)
		default:
			return failedResult(&j, n, logs)
		}
	}
	switch {
	case len(b.Jobs) < 2:
		return buildFinding(n.Name, api.CheckFailure, fmt.Sprintf("see `narwhal build %d`", b.ID),
			"build %d has no jobs: %s", b.ID, b.Reason)
	case !runsServices(n):
		return buildFinding(n.Name, api.CheckOK, "",
			"build %d passed with a cache and an artifact; the process executor has no services", b.ID)
	}
	return buildFinding(n.Name, api.CheckOK, "", "build %d passed with a service, a cache and an artifact", b.ID)
}

// failedResult describes a job that did not pass, or that waits for a retry.
func failedResult(j *api.Job, n api.Node, logs string) api.Finding {
	status, cause, reason, fix := j.Status, j.Cause, j.Reason, "see `"+logs+"`"
	if len(j.Attempts) == 0 {
		fix = fmt.Sprintf("see `narwhal build %d`", j.Build)
	} else if last := j.Attempts[len(j.Attempts)-1]; !status.Terminal() {
		status, cause, reason = last.Status, last.Cause, last.Reason
	}
	if cause == fsm.CauseImagePull {
		fix = "name an image that the node has or can pull with --image, or with `narwhal config set default-image`; " + fix
	}
	return buildFinding(n.Name, api.CheckFailure, fix, "job %s %s", j.ID, statustext.WithReason(status, cause, reason))
}

// queuedResult describes a job that never started. A node that is only busy gets a warning.
func queuedResult(j *api.Job, n api.Node, timeout time.Duration, reasons []fsm.Reason) api.Finding {
	var r fsm.Reason
	if i := slices.IndexFunc(reasons, func(r fsm.Reason) bool { return r.Node == n.ID || r.Node == "" }); i >= 0 {
		r = reasons[i]
	}
	busy := []fsm.ReasonCode{fsm.ReasonCPU, fsm.ReasonMemory, fsm.ReasonBusy, fsm.ReasonReserved}
	if slices.Contains(busy, r.Code) && !r.Never {
		return buildFinding(n.Name, api.CheckWarning, "try again later, or raise --timeout",
			"not run: the node was busy for %s (job %s: %s)", timeout, j.ID, r.Message)
	}
	return buildFinding(n.Name, api.CheckFailure, "check `narwhal nodes` and the node's log",
		"job %s did not start within %s: %s", j.ID, timeout, r.Message)
}
