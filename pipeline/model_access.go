package pipeline

// Container overrides the defaults of an image. It needs no capability.
type Container struct {
	User string `json:"user,omitempty"` // replaces the image's USER
	// Workdir is the directory in which commands start. For a job or step, a relative path is below the workspace.
	Workdir    string     `json:"workdir,omitempty"`
	Entrypoint []string   `json:"entrypoint,omitempty"` // replaces the image's ENTRYPOINT; [""] means none
	Pull       PullPolicy `json:"pull,omitempty"`
}

// PullPolicy selects when an image is pulled. Empty means the node's policy.
type PullPolicy string

// The values of PullPolicy.
const (
	PullAlways       PullPolicy = "always"
	PullIfNotPresent PullPolicy = "if-not-present"
	PullNever        PullPolicy = "never"
)

// HostAccess is the access to the host that a container asks for. Each field needs a Capability.
type HostAccess struct {
	Docker     bool     `json:"docker,omitempty"` // the engine's socket
	Privileged bool     `json:"privileged,omitempty"`
	Volumes    []Volume `json:"volumes,omitempty"`
	Devices    []string `json:"devices,omitempty"` // absolute paths on the host
	GPUs       int      `json:"gpus,omitempty"`    // a count, or AllGPUs
}

// AllGPUs is the value of HostAccess.GPUs that asks for every GPU of the node.
const AllGPUs = -1

// Volume is a path of the host that is mounted in a container.
type Volume struct {
	Source   string `json:"source,omitempty"`
	Target   string `json:"target,omitempty"`
	ReadOnly bool   `json:"read_only,omitempty"`
}

// Capability is a permission beyond the default container profile. A job has it only if the node allows it, the
// repository is granted it, and the build is not from a fork.
type Capability string

// The capabilities.
const (
	CapImageBuild Capability = "image-build"
	CapEngine     Capability = "engine" // a private Docker engine; jobs do not ask for it
	CapDocker     Capability = "docker"
	CapPrivileged Capability = "privileged"
	CapVolumes    Capability = "volumes"
	CapDevices    Capability = "devices"
	CapGPUs       Capability = "gpus"
)
