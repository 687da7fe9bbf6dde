package executor

// This file implements "docker: true". The job's socket belongs to package dockerproxy, which runs in a sidecar. The
// objects that the job creates have only ownerLabel, so they never count as narwhal's own.

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"
	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/executor/internal/label"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/dockerproxy"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/supervise"
)

const (
	proxyDir              = "docker" // in the attempt's directory
	containerProxyDir     = "/narwhal/docker"
	containerEngineSocket = "/narwhal/engine.sock" // in the proxy's container
	containerDockerSocket = "/var/run/docker.sock"
	// dockerHost is the name at which a job reaches the ports that its containers publish.
	dockerHost = "host.docker.internal"

	ownerLabelPrefix = "narwhal.owner."

	proxyStartTimeout = time.Minute
	proxyStopSeconds  = 30 // for the requests that are still creating objects
)

func usesDocker(t Task) bool { return slices.Contains(t.Work.Spec.Capabilities(), pipeline.CapDocker) }

// ownerLabel returns the label of the objects that this node's jobs create. Its value is the attempt's refName. The key
// names the node, because a job may itself run narwhal.
func (d *Docker) ownerLabel() string {
	return fmt.Sprintf("%s%s.%s", ownerLabelPrefix, d.cfg.Cluster, d.cfg.Node)
}

func (d *Docker) engineSocket() (path string, ok bool) {
	if path, ok = strings.CutPrefix(d.api.DaemonHost(), "unix://"); !ok {
		return "", false
	}
	return path, true
}

// dockerEnv returns the defaults for the clients of the socket.
func (d *Docker) dockerEnv(t Task) []string {
	if !usesDocker(t) {
		return nil
	}
	return []string{
		"COMPOSE_PROJECT_NAME=" + d.composeProject(t),
		"TESTCONTAINERS_HOST_OVERRIDE=" + dockerHost, "TESTCONTAINERS_RYUK_DISABLED=true",
	}
}

// composeProject returns a name that is unique to the attempt. Compose's default, "src", is the same for all jobs.
func (d *Docker) composeProject(t Task) string {
	sum := sha256.Sum256([]byte(d.cfg.Cluster + d.containerName(t)))
	return fmt.Sprintf("narwhal-%x", sum[:6])
}

// startProxy starts the attempt's proxy if it needs one, and waits until the socket exists.
func (d *Docker) startProxy(ctx context.Context, s *attemptSetup) error {
	if !usesDocker(s.t) {
		return nil
	}
	engine, ok := d.engineSocket()
	if !ok {
		return accessError(fsm.CauseEngine, `"docker: true" needs an engine with a Unix socket, not %s`, d.api.DaemonHost())
	}
	dir := filepath.Join(s.t.Dir, proxyDir)
	if err := s.t.mkdir(proxyDir, 0o777); err != nil {
		return err
	}
	if err := dockerproxy.WriteConfig(dir, d.proxyConfig(s)); err != nil {
		return fmt.Errorf("configure the Docker proxy: %w", err)
	}
	spec := containerSpec{role: label.RoleProxy, name: "docker", image: s.t.Work.Spec.Image, config: container.Config{
		Entrypoint: d.superviseCommand("--docker-proxy", containerProxyDir), User: "0:0", StopSignal: "SIGTERM",
	}}
	spec.mounts = append(d.binaryMounts(), readOnlyBind(engine, containerEngineSocket),
		mount.Mount{Type: mount.TypeBind, Source: dir, Target: containerProxyDir})
	if err := d.startSidecars(ctx, s, []containerSpec{spec}); err != nil {
		return err
	}
	waitCtx, cancel := context.WithTimeout(ctx, proxyStartTimeout)
	defer cancel()
	if err := supervise.WaitListening(waitCtx, filepath.Join(dir, dockerproxy.SocketFile)); err != nil {
		return fmt.Errorf("start the Docker proxy: %w", err)
	}
	return nil
}

func (d *Docker) proxyConfig(s *attemptSetup) dockerproxy.Config {
	socket := filepath.Join(s.t.Dir, proxyDir, dockerproxy.SocketFile)
	paths := map[string]string{containerWorkspace: s.t.Workspace, containerDockerSocket: socket, "/run/docker.sock": socket}
	readOnly := make(map[string]bool) // by target; the steps share the proxy, so one writable volume decides
	for h := range s.t.Work.Spec.HostAccesses() {
		for _, v := range h.Volumes {
			switch source := s.hostPaths[v.Source]; {
			case !h.Docker:
			case paths[v.Target] == "":
				paths[v.Target], readOnly[v.Target] = source, v.ReadOnly
			case paths[v.Target] == source && !v.ReadOnly:
				readOnly[v.Target] = false
			}
		}
	}
	own := labels(s.t, "", "")
	delete(own, label.Role)
	config := dockerproxy.Config{
		Engine: containerEngineSocket, Label: d.ownerLabel(), Value: refName(s.t.Ref), Paths: paths, ReadOnly: readOnly,
		Hidden: []string{label.Role, ownerLabelPrefix}, Own: own,
	}
	if gateway, known := d.nets.Gateway(s.network); known && s.workflowSpec != nil {
		config.Gateway = gateway.String()
	}
	return config
}

// connectToEngine changes the settings of the containers of an attempt with a proxy.
func (d *Docker) connectToEngine(host *container.HostConfig, s *attemptSetup, spec containerSpec) {
	switch gateway, known := d.nets.Gateway(s.network); {
	case spec.role == label.RoleProxy: // only the host's root can open the engine's socket
		host.NetworkMode, host.UsernsMode = network.NetworkNone, "host"
		host.SecurityOpt = append(host.SecurityOpt, "label=disable")
	case spec.networkOf == "" && known && usesDocker(s.t): // the others share the /etc/hosts of the job's container
		host.ExtraHosts = []string{dockerHost + ":" + gateway.String()}
	}
}

// stopProxy returns when the attempt's proxy, if any, can create no more objects.
func (d *Docker) stopProxy(ctx context.Context, t Task) error {
	if !usesDocker(t) {
		return nil
	}
	name := d.containerName(t) + "-" + label.RoleProxy + "-docker"
	_, err := d.api.ContainerStop(ctx, name, client.ContainerStopOptions{Timeout: new(proxyStopSeconds)})
	if err != nil && !errdefs.IsNotFound(err) {
		return fmt.Errorf("stop the Docker proxy: %w", err)
	}
	return nil
}

// removeJobObjects removes the objects that the job has created through its proxy. An object that the engine refuses to
// remove must not keep the job from finishing, so it is left to Sweep.
func (d *Docker) removeJobObjects(ctx context.Context, t Task) error {
	if !usesDocker(t) {
		return nil
	}
	err := d.sweepJobObjects(ctx, func(ref fsm.AttemptRef) bool { return ref != t.Ref })
	if err == nil {
		err = d.removeComposeImages(ctx, t)
	}
	if isEngineError(err) {
		d.log.Warn("cannot remove all Docker objects of the job", "attempt", t.Ref.String(), "error", err)
		return nil
	}
	return err
}

// removeComposeImages removes the image names that start with the attempt's Compose project. The job's other images
// stay: concurrent jobs may use the same names, and a label would change the images that the job pushes.
func (d *Docker) removeComposeImages(ctx context.Context, t Task) error {
	project := d.composeProject(t)
	found, err := d.api.ImageList(ctx, client.ImageListOptions{
		Filters: make(client.Filters).Add("reference", project+"*"),
	})
	errs := []error{err}
	for _, summary := range found.Items {
		for _, name := range summary.RepoTags {
			if strings.HasPrefix(name, project) {
				_, err := d.api.ImageRemove(ctx, name, client.ImageRemoveOptions{PruneChildren: true})
				errs = append(errs, err)
			}
		}
	}
	return errors.Join(slices.DeleteFunc(errs, errdefs.IsNotFound)...)
}

// sweepJobObjects removes the containers, networks and volumes that this node's jobs have created, except those of
// attempts for which keep returns true.
func (d *Docker) sweepJobObjects(ctx context.Context, keep func(fsm.AttemptRef) bool) error {
	args := make(client.Filters).Add("label", d.ownerLabel())
	orphaned := func(labels map[string]string) bool {
		ref, err := parseRefName(labels[d.ownerLabel()])
		return err == nil && !keep(ref)
	}
	containers, err := d.api.ContainerList(ctx, client.ContainerListOptions{All: true, Filters: args})
	if err != nil {
		return fmt.Errorf("list the jobs' containers: %w", err)
	}
	var group errgroup.Group
	for _, c := range containers.Items {
		if orphaned(c.Labels) {
			group.Go(func() error { return d.removeAndWait(ctx, c.ID) })
		}
	}
	errs := []error{group.Wait()}
	networks, err := d.api.NetworkList(ctx, client.NetworkListOptions{Filters: args})
	for _, n := range networks.Items {
		if orphaned(n.Labels) {
			errs = append(errs, d.nets.DisconnectAll(ctx, n.ID), d.nets.Remove(ctx, n))
		}
	}
	volumes, errVolumes := d.api.VolumeList(ctx, client.VolumeListOptions{Filters: args})
	for _, v := range volumes.Items {
		if orphaned(v.Labels) {
			errs = append(errs, d.removeUnusedVolume(ctx, v.Name))
		}
	}
	return errors.Join(append(errs, err, errVolumes)...)
}

// removeUnusedVolume removes a volume, unless a container uses it.
func (d *Docker) removeUnusedVolume(ctx context.Context, name string) error {
	_, err := d.api.VolumeRemove(ctx, name, client.VolumeRemoveOptions{})
	if err != nil && !errdefs.IsNotFound(err) && !errdefs.IsConflict(err) {
		return fmt.Errorf("remove volume %s: %w", name, err)
	}
	return nil
}
