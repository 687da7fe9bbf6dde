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

	fix := "narwhal cancel " + j.ID.String()
	if j.CanceledBy != "" { // a second cancellation has no effect
		fix = "narwhal nodes rm " + fsm.ShellQuote(n.Name)
	}
	return fmt.Sprintf("; node %s does not respond, and job %s may still be deploying there; if that host is down, run `%s`",
		n.Name, j.ID, fix)
}

// silentDeploymentsNote is silentNodeNote for all jobs of a repository.
func silentDeploymentsNote(s *fsm.State, fleet Fleet, repo string) string {
	var notes strings.Builder
	for n := range s.Nodes() {
		if n.Placed == 0 || fleet[n.ID].Connected {
			continue
		}
		for j := range s.Placed(n.ID) {
			if j.Repo == repo {
				notes.WriteString(silentNodeNote(s, fleet, j))
			}
		}
	}
	return notes.String()
}
