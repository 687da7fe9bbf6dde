package jobspec

// ActionSettings holds the settings that decide which actions a job may use, and where they come from.
type ActionSettings struct {
	NodeImage string `json:"node_image,omitempty"` // the image that provides node for JavaScript actions
}
