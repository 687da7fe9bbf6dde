package grant

import "github.com/codepr/narwhal/pipeline"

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
