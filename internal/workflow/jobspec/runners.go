package jobspec

// Runners holds the settings that decide where a job runs.
type Runners struct {
	// Labels is the setting that maps the labels of runs-on to images and nodes.
	Labels []string `json:"labels,omitempty"`
}
