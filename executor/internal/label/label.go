// Package label defines the labels on the containers, networks, volumes and images that the Docker executor creates.
//
// Invariant: every such resource has the labels of its Scope, and every filter includes them. A node therefore never
// adopts or removes the resources of another node or program. Running jobs keep their labels during an upgrade, so keys
// and values must not change.
//
// Start reading at Scope.
package label

import (
	"fmt"
	"strconv"

	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/fsm"
)

// Labels on the containers, networks and volumes that narwhal creates.
const (
	Cluster = "narwhal.cluster"
	Node    = "narwhal.node"
	Build   = "narwhal.build"
	Job     = "narwhal.job"
	Attempt = "narwhal.attempt"
	Token   = "narwhal.token"
	Role    = "narwhal.role"
	Name    = "narwhal.name" // name of a service, step container or namespace holder
	User    = "narwhal.user" // the image's user, if the container starts as root instead
	Slot    = "narwhal.slot" // slot ID of a warm container, which has no attempt labels
)

// Values of Role.
const (
	RoleJob           = "job"
	RoleService       = "service"
	RoleStepContainer = "satellite" // runs the steps that have their own image
	RoleNetwork       = "network"   // the network of one attempt
	RoleNode          = "node"      // the network that attempts without services share
	RoleProxy         = "proxy"     // serves the job's Docker socket
	RoleEngine        = "engine"    // runs the job's private Docker engine
	RoleVolume        = "volume"
	RoleCleanup       = "cleanup"
	RolePackages      = "packages" // installs packages for a package image, which inherits its labels
	RoleProbe         = "probe"    // exists briefly, to examine its image
	RoleWarm          = "warm"     // a warm container; it is renamed when an attempt takes it
	RoleMounter       = "mounter"  // mounts views in the containers of jobs
	RoleNetns         = "netns"    // holds a network namespace that jobs reuse
)

// Scope identifies the node that owns a resource.
type Scope struct {
	Cluster string
	Node    fsm.NodeID
}

// Labels returns the labels of a resource that belongs to no attempt.
func (s Scope) Labels(role string) map[string]string {
	return map[string]string{Cluster: s.Cluster, Node: string(s.Node), Role: role}
}

// AttemptLabels returns the labels of an attempt's resource. name may be empty.
func (s Scope) AttemptLabels(ref fsm.AttemptRef, role, name string) map[string]string {
	l := s.Labels(role)
	l[Build] = strconv.FormatUint(uint64(ref.Job.Build), 10)
	l[Job], l[Attempt], l[Token] = ref.Job.String(), strconv.Itoa(ref.N), ref.Token.String()
	if name != "" {
		l[Name] = name
	}
	return l
}

// Filter matches all of the node's resources.
func (s Scope) Filter() client.Filters {
	return make(client.Filters).Add("label", Cluster+"="+s.Cluster, Node+"="+string(s.Node))
}

// RoleFilter matches the node's resources that have a role.
func (s Scope) RoleFilter(role string) client.Filters {
	args := s.Filter()
	args.Add("label", Role+"="+role)
	return args
}

// AttemptFilter matches the resources of one attempt.
func (s Scope) AttemptFilter(ref fsm.AttemptRef) client.Filters {
	args := s.Filter()
	args.Add("label", Job+"="+ref.Job.String())
	args.Add("label", Attempt+"="+strconv.Itoa(ref.N))
	args.Add("label", Token+"="+ref.Token.String())
	return args
}

// Ref returns the attempt that a resource's labels identify.
func Ref(labels map[string]string) (fsm.AttemptRef, error) {
	return ParseRef(labels[Job], labels[Attempt], labels[Token])
}

// ParseRef parses an attempt reference from the values in labels or environment variables.
func ParseRef(job, n, token string) (fsm.AttemptRef, error) {
	var ref fsm.AttemptRef
	id, err := fsm.ParseJobID(job)
	if err != nil {
		return ref, err
	}
	number, err := strconv.Atoi(n)
	if err != nil {
		return ref, fmt.Errorf("attempt %q: %w", n, err)
	}
	if err := ref.Token.UnmarshalText([]byte(token)); err != nil {
		return ref, err
	}
	ref.Job, ref.N = id, number
	return ref, nil
}
