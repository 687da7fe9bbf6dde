package pipeline

// Plugin marks a step that runs the entrypoint of its image instead of a command.
type Plugin struct {
	// Settings holds the PLUGIN_ variables, by variable name.
	Settings map[string]string `json:"settings,omitempty"`
	// SecretSettings maps the names of PLUGIN_ variables to the names of secrets.
	SecretSettings map[string]string `json:"secret_settings,omitempty"`
}
