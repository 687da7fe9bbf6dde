package checklist

// This file names the steps that need GitHub's machine.

import "strings"

// checkObstacles has no command, because the better way out is usually a change of the workflow.
func (c *checker) checkObstacles() {
	for _, j := range c.jobs() {
		for _, o := range j.Obstacles {
			problem := strings.Replace(o.Problem, "WORKFLOW/ID", rulePattern(j.Spec.Pipeline+"/"+j.Spec.Workflow.Key), 1)
			c.add(item{kind: kindStep, name: o.Name, message: "it " + problem, isWarning: true}, j)
		}
	}
}
