package outcomes

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

var (
	viewedBranches = [...]ref{{appRepo, mainRef}, {appRepo, branchPrefix + "dev"}, {downstreamRepo, mainRef}}

	viewedEnvironments = [...]environment{
		{appRepo, staging}, {appRepo, production}, {appRepo, legacy},
		{downstreamRepo, staging}, {downstreamRepo, production}, {downstreamRepo, legacy},
	}
)

// view holds the visible state after an event. Comparing it after each event also checks the order of jobs.
type view struct {
	builds       []buildView
	branches     [len(viewedBranches)]status
	environments [len(viewedEnvironments)]int // the deployed commits
}

type buildView struct {
	commit          int
	outcome, result status
	duration        time.Duration
	jobs            []jobView
}

type jobView struct {
	name     string
	status   status
	stopping bool
}

func (v *view) equal(other *view) bool {
	return v.branches == other.branches && v.environments == other.environments &&
		slices.EqualFunc(v.builds, other.builds, func(a, b buildView) bool {
			return a.commit == b.commit && a.outcome == b.outcome && a.result == b.result && a.duration == b.duration &&
				slices.Equal(a.jobs, b.jobs)
		})
}

func (v *view) lines() (lines []string) {
	for i, b := range v.builds {
		lines = append(lines, fmt.Sprintf("build %d of commit %d: %s, result %s, %s", i+1, b.commit, b.outcome, b.result, b.duration))
		for _, j := range b.jobs {
			line := fmt.Sprintf("  %d %s: %s", i+1, j.name, j.status)
			if j.stopping {
				line += ", being stopped"
			}
			lines = append(lines, line)
		}
	}
	for i, r := range viewedBranches {
		if v.branches[i] != "" {
			lines = append(lines, fmt.Sprintf("branch %s of %s: %s", r.branch(), r.repo, v.branches[i]))
		}
	}
	for i, env := range viewedEnvironments {
		if v.environments[i] != 0 {
			lines = append(lines, fmt.Sprintf("environment %s of %s: commit %d", env.name, env.repo, v.environments[i]))
		}
	}
	return lines
}

// describeDifference lists the lines of both views, and marks those that only one has.
func describeDifference(want, got *view) string { return describeLines(want.lines(), got.lines()) }

func describeLines(wanted, actual []string) string {
	var text strings.Builder
	for _, line := range wanted {
		mark := "model:  "
		if slices.Contains(actual, line) {
			mark = "        "
		}
		fmt.Fprintln(&text, mark, line)
	}
	for _, line := range actual {
		if !slices.Contains(wanted, line) {
			fmt.Fprintln(&text, "narwhal:", line)
		}
	}
	return text.String()
}
