package executor

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/filters"

	"github.com/codepr/narwhal/fsm"
)

// Labels on the containers, networks and volumes that narwhal creates.
const (
	labelCluster = "narwhal.cluster"
	labelNode    = "narwhal.node"
	labelBuild   = "narwhal.build"
	labelJob     = "narwhal.job"
	labelAttempt = "narwhal.attempt"
	labelToken   = "narwhal.token"
	labelRole    = "narwhal.role"
	labelName    = "narwhal.name" // name of a service or step container
	labelUser    = "narwhal.user" // the image's user, if the container starts as root instead
	labelSlot    = "narwhal.slot" // slot ID of a warm container, which has no attempt labels
)

// Values of labelRole.
const (
	roleJob           = "job"
	roleService       = "service"
	roleStepContainer = "satellite" // runs the steps that have their own image
	roleNetwork       = "network"   // the network of one attempt
	roleNode          = "node"      // the network that attempts without services share
	roleProxy         = "proxy"     // serves the job's Docker socket
	roleVolume        = "volume"
	roleCleanup       = "cleanup"
	rolePackages      = "packages" // installs packages for a package image, which inherits its labels
	roleWarm          = "warm"     // a warm container; it is renamed when an attempt takes it
)

func labels(t Task, role, name string) map[string]string {
	l := map[string]string{
		labelCluster: t.Cluster,
		labelNode:    string(t.Node),
		labelBuild:   strconv.FormatUint(uint64(t.Ref.Job.Build), 10),
		labelJob:     t.Ref.Job.String(),
		labelAttempt: strconv.Itoa(t.Ref.N),
		labelToken:   t.Ref.Token.String(),
		labelRole:    role,
	}
	if name != "" {
		l[labelName] = name
	}
	return l
}

// nodeFilter matches the resources with this cluster's and node's labels.
func (d *Docker) nodeFilter() filters.Args {
	return filters.NewArgs(
		filters.Arg("label", labelCluster+"="+d.cfg.Cluster),
		filters.Arg("label", labelNode+"="+string(d.cfg.Node)),
	)
}

// attemptFilter matches the resources of one attempt.
func (d *Docker) attemptFilter(ref fsm.AttemptRef) filters.Args {
	args := d.nodeFilter()
	args.Add("label", labelJob+"="+ref.Job.String())
	args.Add("label", labelAttempt+"="+strconv.Itoa(ref.N))
	args.Add("label", labelToken+"="+ref.Token.String())
	return args
}

// refOf returns the attempt that a resource's labels identify.
func refOf(labels map[string]string) (fsm.AttemptRef, error) {
	return parseRef(labels[labelJob], labels[labelAttempt], labels[labelToken])
}

// parseRef parses an attempt reference from the values in labels or environment variables.
func parseRef(job, n, token string) (fsm.AttemptRef, error) {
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

// refName returns a file or directory name that is unique to the attempt.
func refName(ref fsm.AttemptRef) string { return fmt.Sprintf("%s_%d_%s", ref.Job, ref.N, ref.Token) }

// parseRefName is the inverse of refName.
func parseRefName(name string) (fsm.AttemptRef, error) {
	parts := strings.Split(name, "_")
	if len(parts) != 3 {
		return fsm.AttemptRef{}, fmt.Errorf("invalid attempt name %q", name)
	}
	return parseRef(parts[0], parts[1], parts[2])
}
