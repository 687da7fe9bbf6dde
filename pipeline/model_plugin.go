package pipeline

import (
	"strings"
	"time"
)

// Plugin marks a step that runs the entrypoint of its image instead of a command. Each of its maps is keyed by the name
// of a PLUGIN_ variable, and a name occurs in only one of them.
type Plugin struct {
	// Settings holds the values that contain no secret.
	Settings map[string]string `json:"settings,omitempty"`
	// SecretSettings holds the names of the secrets that provide whole values.
	SecretSettings map[string]string `json:"secret_settings,omitempty"`
	// SecretJSON holds the lists and maps that contain secrets.
	SecretJSON map[string]JSONTemplate `json:"secret_json,omitempty"`
}

// JSONTemplate is a JSON document in which some strings are the values of secrets.
type JSONTemplate []JSONPart

// JSONPart is a piece of JSON text, followed by the value of a secret unless Secret is empty.
type JSONPart struct {
	Text   string `json:"text,omitempty"`
	Secret string `json:"secret,omitempty"`
}

// Render returns the document with the values of its secrets. ok is false if one of them is not in values.
func (t JSONTemplate) Render(values map[string]string) (document string, ok bool) {
	var b strings.Builder
	for _, part := range t {
		b.WriteString(part.Text)
		if part.Secret == "" {
			continue
		}
		value, ok := values[part.Secret]
		if !ok {
			return "", false
		}
		b.WriteString(jsonString(value))
	}
	return b.String(), true
}

// Secrets returns the names of the secrets in the document.
func (t JSONTemplate) Secrets() (names []string) {
	for _, part := range t {
		if part.Secret != "" {
			names = append(names, part.Secret)
		}
	}
	return names
}

// CleanupTimeout is how long cleanup steps may run in total, from the job's cancellation or timeout.
const CleanupTimeout = 5 * time.Minute

// Cleanup selects the ways of stopping a job after which a step still runs.
type Cleanup struct {
	Canceled bool `json:"canceled,omitempty"`
	Timeout  bool `json:"timeout,omitempty"` // the job's timeout, not a step's
}

// HasCleanup reports whether a step of the job can run after the job's cancellation or timeout.
func (j *Job) HasCleanup() bool {
	if j.Workflow != nil { // its conditions and post steps are known only when it runs
		return true
	}
	for i := range j.Steps {
		if s := &j.Steps[i]; s.Skip == "" && (s.When.Cleanup != Cleanup{} || s.runtimeKey() == "uses") { // for its post step
			return true
		}
	}
	return false
}
