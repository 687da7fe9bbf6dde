package executor

// This file gives a job a Docker engine of its own. Until the job first uses it, the job has only a socket and a few
// volumes more than others. Package enginesocket describes the start, and package engine the sidecar.

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/executor/internal/label"
	"github.com/codepr/narwhal/internal/job/engine/enginesocket"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/supervise"
)

// engineStartedFile is created in the attempt's directory before the engine's sidecar.
const engineStartedFile = "engine-started"

// sharedEngineSocket is the path of the engine's socket. All of the job's containers have it.
const sharedEngineSocket = containerJobDir + "/" + supervise.SocketsDir + "/" + enginesocket.ClientFile

// stepEngineSocket replaces sharedEngineSocket in the step containers of commands. It refuses binds of stepOwnedPaths.
const stepEngineSocket = containerJobDir + "/" + supervise.SocketsDir + "/" + enginesocket.StepClientFile

// The directories of the job's image that its engine may share.
const (
	containerTempDir = "/tmp"
	rootHome         = "/root"
	runnerHome       = "/home/runner"
	otherHomes       = "/home"
)

var engineDirs = []string{containerTempDir, rootHome, runnerHome, otherHomes}

// hasPrivateEngine reports whether the job gets its own engine. A job that asks for the host's has only that one.
func hasPrivateEngine(t Task) bool { return t.Work.Engine && t.Work.Spec != nil && !usesDocker(t) }

// StartedEngine reports whether the attempt has used its private engine, and so may have a sidecar.
func (t Task) StartedEngine() bool {
	if !hasPrivateEngine(t) {
		return false
	}
	_, err := os.Lstat(filepath.Join(t.Dir, engineStartedFile))
	return !errors.Is(err, fs.ErrNotExist)
}

// engineVolumes returns the directories of the job's image that become volumes, so that its engine can mount them. The
// kernel cannot map the owners of the files in a container's own file system.
func engineVolumes(t Task, images map[string]imageInfo) []string {
	switch job := t.Work.Spec; {
	case !hasPrivateEngine(t):
		return nil
	case replacesRunner(job):
		return []string{containerTempDir, rootHome, runnerHome}
	case isRoot(jobProfile(job).runsAs(images)):
		return []string{containerTempDir, rootHome}
	}
	return []string{containerTempDir, otherHomes}
}

// engineVolumeMounts returns the mounts of engineVolumes, which start with the image's files. They have no labels of the
// attempt, because a warm container has none yet.
func engineVolumeMounts(s *attemptSetup) (mounts []mount.Mount) {
	for _, dir := range engineVolumes(s.t, s.images) {
		options := &mount.VolumeOptions{Labels: s.t.scope().Labels(label.RoleVolume)}
		mounts = append(mounts, mount.Mount{Type: mount.TypeVolume, Target: dir, VolumeOptions: options})
	}
	return mounts
}

// privateEngineEnv returns the defaults for the clients of the job's engine.
func privateEngineEnv(t Task) []string {
	job := t.Work.Spec
	isPrivileged := func(s pipeline.Service) bool { return s.Host != nil && s.Host.Privileged }
	if !hasPrivateEngine(t) || job.Env["DOCKER_HOST"] != "" || slices.ContainsFunc(job.Services, isPrivileged) {
		return nil // the job uses another engine
	}
	return []string{
		"TESTCONTAINERS_HOST_OVERRIDE=localhost",
		"TESTCONTAINERS_RYUK_DISABLED=true", // it would only remove containers that end with the job anyway
		"BUILDKIT_NO_CLIENT_TOKEN=true",     // the engine fetches a registry's tokens, with the node's certificates
	}
}

// shareEngine gives the step containers of commands and actions the socket of the job's engine. The former also get the
// job's /tmp, which is what a container of the engine finds there.
func (d *Docker) shareEngine(ctx context.Context, t Task, job string, specs []containerSpec) error {
	if !hasPrivateEngine(t) || len(specs) == 0 {
		return nil
	}
	found, err := d.api.ContainerInspect(ctx, job, client.ContainerInspectOptions{})
	if err != nil {
		return fmt.Errorf("inspect container: %w", err)
	}

	for i := range specs {
		spec := &specs[i]
		switch {
		case spec.commands:
			spec.config.Env = append(spec.config.Env, "DOCKER_HOST=unix://"+stepEngineSocket)
		case spec.action:
			spec.config.Env = append(spec.config.Env, "DOCKER_HOST=unix://"+sharedEngineSocket)
		}
		for _, m := range found.Container.Mounts {
			if spec.commands && m.Type == mount.TypeVolume && m.Destination == containerTempDir {
				spec.mounts = append(spec.mounts, mount.Mount{Type: mount.TypeBind, Source: m.Source, Target: m.Destination})
			}
		}
	}
	return nil
}

// stepOwnedPaths returns the paths at which a step container can have other files than the job's container.
func stepOwnedPaths(t Task) []string {
	paths := []string{rootHome, otherHomes}
	for _, step := range t.Work.Spec.Steps {
		if step.Host == nil {
			continue
		}
		for _, v := range step.Host.Volumes {
			paths = append(paths, v.Target)
		}
	}
	return paths
}

// watchEngineRequest starts the job's engine if its supervisor asks for it. After stop has returned, no sidecar is created.
func (r *dockerRun) watchEngineRequest(ctx context.Context) (stop func()) {
	if !hasPrivateEngine(r.t) {
		return func() {}
	}

	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		if err := r.serveServices(ctx); err != nil {
			r.d.log.Warn("cannot serve a job's requests for its services", "attempt", r.t.Ref.String(), "error", err)
		}
	})
	watching.Go(func() {
		enginesocket.Respond(ctx, filepath.Join(r.t.Dir, supervise.SocketsDir), func(ctx context.Context) error {
			err := r.startEngine(ctx)
			if err != nil && ctx.Err() == nil { // the job reports it too, but only the operator can fix it
				r.d.log.Warn("cannot start a job's Docker engine", "attempt", r.t.Ref.String(), "error", err)
			}
			return err
		})
	})
	return func() {
		cancel()
		watching.Wait()
	}
}
