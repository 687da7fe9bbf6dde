package grant

import (
	"strings"

	"github.com/codepr/narwhal/pipeline"
)

// PrivateEngine is the Withheld.What of a job whose repository is granted the capability engine, and which has none.
const PrivateEngine = "a private Docker engine"

// Notice returns the line about w in the job's log.
func (w Withheld) Notice() string { return "this job runs without " + w.What + ": " + w.Rule }

// WithheldEngine returns the rule in the notice about PrivateEngine, or "" if there is none.
func WithheldEngine(notices []string) string {
	for _, notice := range notices {
		if rule, ok := strings.CutPrefix(notice, Withheld{What: PrivateEngine}.Notice()); ok {
			return rule
		}
	}
	return ""
}

// PrivateEngineAdvice says how a job that asks for the host's Docker engine can use its private engine instead.
// fsm.Apply stores the text.
func PrivateEngineAdvice(job *pipeline.Job) string {
	const purpose = "to use the job's private engine, "
	if job.Workflow == nil {
		return purpose + `remove "docker: true"`
	}

	for _, service := range job.Services {
		if service.Host != nil && service.Host.Docker {
			return purpose + `remove /var/run/docker.sock from the service's volumes, or start it in a step with "docker run"`
		}
	}
	return purpose + "run the whole build again once a node allows engine"
}
