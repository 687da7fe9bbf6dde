package jobspec

// Runners holds the facts that decide where a job runs.
type Runners struct {
	// Labels holds the values of the setting runs-on, the narrowest scope first.
	Labels []string `json:"labels,omitempty"`
	// AMD64 is true if the cluster has an amd64 node. Labels such as ubuntu-latest then select that architecture.
	AMD64 bool `json:"amd64,omitempty"`
	// NotRunHere is true if the cluster's state version has Spec.NotRun.
	NotRunHere bool `json:"not_run_here,omitempty"`
	// SkipsUnsupported is that field of the build's repository.
	SkipsUnsupported bool `json:"skips_unsupported,omitempty"`
}

// RaiseAdvice says how to give a job more of a resource, such as "memory". A workflow has no key for that.
func RaiseAdvice(resource string, ofWorkflow bool) string {
	if ofWorkflow {
		return "raise the " + resource + " of its label in the setting runs-on"
	}
	return "raise resources." + resource
}
