package jobspec

import (
	"path"
	"strings"
)

// ActionSettings holds the settings that decide which actions a job may use, and where they come from.
type ActionSettings struct {
	// Host is the host of the actions that name none, with an optional scheme. If it is empty, the workflow's directory
	// decides.
	Host    string   `json:"host,omitempty"`
	Mirrors []string `json:"mirrors,omitempty"` // each is HOST[/OWNER[/NAME]]=URL
	// Allow holds the patterns of the setting allow-actions. If it is empty, all actions are allowed.
	Allow       []string `json:"allow,omitempty"`
	RequirePins bool     `json:"require_pins,omitempty"`
	// Pinned holds the actions of the build's jobs, for a follow-up plan job.
	Pinned []Action `json:"pinned,omitempty"`

	// ArtifactClients names further actions that embed GitHub's artifact client, as OWNER/NAME.
	ArtifactClients []string `json:"artifact_clients,omitempty"`

	NodeImage string `json:"node_image,omitempty"` // the image that provides node for JavaScript actions

	NoToolInstall bool `json:"no_tool_install,omitempty"` // the setting install-tools is false

	Refused DockerRefusals `json:"refused,omitzero"` // from the job's grant
	// PrivateEngine tells a plan job that the build's jobs can expect a private Docker engine.
	PrivateEngine bool `json:"private_engine,omitempty"`
}

// PrefersPrivateEngine reports whether steps that need Docker are planned for a private engine. A preview assumes one,
// unless they can use the host's.
func (s ActionSettings) PrefersPrivateEngine(isPreview bool) bool {
	return s.PrivateEngine || isPreview && s.Refused.Engine != ""
}

// Action is an action or a reusable workflow, pinned to a commit.
type Action struct {
	Uses string `json:"uses"` // as a step names it
	SHA  string `json:"sha"`

	// The remaining fields are empty for the build's own commit.

	Name string `json:"name,omitempty"` // HOST/OWNER/NAME, in lower case
	URL  string `json:"url,omitempty"`  // where it was fetched from
	Repo string `json:"repo,omitempty"` // the repository whose credentials were used, if any
	Blob string `json:"blob,omitempty"` // the SHA-256 of the archive with the repository's files
}

// IsOwn reports whether the action is in the build's own commit.
func (a Action) IsOwn() bool { return a.Name == "" }

// Dir returns the path of the repository's files in a job's directory of actions.
func (a Action) Dir() string {
	_, repo, _ := strings.Cut(a.Name, "/")
	return path.Join(repo, a.SHA)
}

// Checkout is a checkout of the build's repository that the node stages for a step.
type Checkout struct {
	Head       bool `json:"head,omitempty"`  // the head of a pull request instead of its merge commit
	Depth      int  `json:"depth,omitempty"` // 0 means all history
	Submodules bool `json:"submodules,omitempty"`
	LFS        bool `json:"lfs,omitempty"`
	Context    bool `json:"context,omitempty"` // for image builds, and not for a checkout step

	// Ref is the full or short name of a branch or tag. If it is set, the checkout has its commit at the start of the job.
	Ref string `json:"ref,omitempty" since:"12" optional:"true"`
	// OwnRef is true if the build's commit was pushed to Ref.
	OwnRef bool `json:"own_ref,omitempty" since:"12" optional:"true"`
	// Flat omits the submodules of submodules.
	Flat bool `json:"flat,omitempty" since:"12" optional:"true"`
}

// NeedsCurrentRefs reports whether the checkout must show what earlier jobs have pushed.
func (c Checkout) NeedsCurrentRefs() bool { return c.Ref != "" || c.Depth == 0 }
