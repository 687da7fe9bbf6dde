package sched

// This file explains the wait for a deployment whose node has stopped responding; see fsm.Job.AwaitsSilentNode.

import (
	"fmt"
	"strings"

	"github.com/codepr/narwhal/fsm"
)

// silentNodeNote returns the text to append to a reason if j is such a deployment, or "".
func silentNodeNote(s *fsm.State, fleet Fleet, j *fsm.Job) string {
	a, _ := j.Current()
	n, ok := s.Node(a.Node)
	if !ok || !j.Status.Placed() || !j.AwaitsSilentNode() || fleet[n.ID].Connected {
		return ""
	}

	return fmt.Sprintf("; node %s does not respond, and job %s may still be deploying there; "+
		"if that host is down, run `narwhal cancel %[2]s`", n.Name, j.ID)
}

// silentHoldersNote is silentNodeNote for the jobs that share a group with a waiting job.
func silentHoldersNote(s *fsm.State, fleet Fleet, waiting *fsm.Job) string {
	return silentJobsNote(s, fleet, func(j *fsm.Job) bool { return s.SharesGroup(j, waiting) })
}

// silentRivalsNote is silentNodeNote for the jobs that deploy to the environment of a waiting job.
func silentRivalsNote(s *fsm.State, fleet Fleet, waiting *fsm.Job) string {
	return silentJobsNote(s, fleet, func(j *fsm.Job) bool {
		return j.Repo == waiting.Repo && j.Environment() == waiting.Environment()
	})
}

func silentJobsNote(s *fsm.State, fleet Fleet, matches func(*fsm.Job) bool) string {
	var notes strings.Builder
	for n := range s.Nodes() {
		if n.Placed == 0 || fleet[n.ID].Connected {
			continue
		}
		for j := range s.Placed(n.ID) {
			if matches(j) {
				notes.WriteString(silentNodeNote(s, fleet, j))
			}
		}
	}
	return notes.String()
}
