package lint

import (
	"fmt"
	"strings"

	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/obstacles"
	"github.com/codepr/narwhal/internal/workflow/runson"
	"github.com/codepr/narwhal/pipeline"
)

// jobObstacles warns about the steps of a job that need GitHub's machine. If runs-on is not one plain label, it assumes
// the image of ubuntu-latest.
func (c *checker) jobObstacles(w *workflow.Workflow, job *workflow.Job) {
	var labels []string
	if job.RunsOn.Kind() == expr.String && !strings.Contains(job.RunsOn.String(), "${{") {
		labels = []string{job.RunsOn.String()}
	}
	machine, _ := c.runsOn.Resolve(labels, false)
	if machine.Skip != "" || machine.Foreign != "" {
		return
	}

	facts := obstacles.Job{
		Steps: job.Steps, IDTokens: w.Credentials(job, false, nil).WantsIDTokens(), HostEngine: w.HasEngine(job),
	}
	if job.Container.IsNull() {
		facts.DefaultImage = runson.DefaultImageOS(machine.Image)
	} else {
		options := job.Container.Get("options").String()
		facts.Privileged = strings.Contains(options, "--privileged") || strings.Contains(options, "--device")
	}
	c.obstacles(w.Path, facts)
}

func (c *checker) obstacles(file string, job obstacles.Job) {
	job.HostEngine = job.HostEngine || c.grants(pipeline.CapDocker) && !c.grants(pipeline.CapEngine)
	for _, o := range obstacles.Find(job) {
		c.warnings.add(atStep(file, o.Step, fmt.Sprintf("%q %s", o.Name, o.Problem)))
	}
}
