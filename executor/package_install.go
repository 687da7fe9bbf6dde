package executor

// This file builds a package image. The container that installs the packages has no secrets, no workspace, no host
// access and none of the job's commands.

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/moby/moby/api/pkg/stdcopy"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"
	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/executor/internal/label"
	"github.com/codepr/narwhal/joblog"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/supervise"
)

const (
	installTimeout   = 10 * time.Minute
	maxInstallOutput = 1 << 20 // bytes in the job log
)

// installSpec describes the build of a package image.
type installSpec struct {
	container string // name
	step      *pipeline.Step
	request   *packageRequest
	base      imageInfo
}

// buildPackageImage installs the packages in a new container and commits it. It returns "" if the base image already has
// them, or has no package manager.
func (d *Docker) buildPackageImage(ctx context.Context, t Task, spec installSpec) (string, error) {
	defer func() {
		cleanup, cancel := context.WithTimeout(d.cleanupContext(ctx), time.Minute)
		defer cancel()
		if err := d.remove(cleanup, spec.container); err != nil {
			d.log.Warn("cannot remove the container of a package installation", "error", err)
		}
	}()
	if err := d.createInstaller(ctx, t, spec); err != nil {
		return "", err
	}
	code, err := d.runInstaller(ctx, t, spec)
	switch {
	case err != nil || code == supervise.ExitNothingInstalled:
		return "", err
	case code != 0:
		return "", fmt.Errorf("the installation exited with code %d", code)
	}
	// Do not cancel the request. The engine would create the image anyway.
	committed, err := d.api.ContainerCommit(d.cleanupContext(ctx), spec.container, client.ContainerCommitOptions{
		Comment: "narwhal: " + strings.Join(spec.request.packages, " "), Config: &container.Config{User: spec.base.user},
		NoPause: true, // the container has exited
	})
	if err != nil {
		return "", fmt.Errorf("commit container: %w", err)
	}
	return "sha256:" + strings.TrimPrefix(committed.ID, "sha256:"), nil // Podman omits the prefix
}

// createInstaller creates the container. It gets only the job's CPU and memory limits and its CA bundle.
func (d *Docker) createInstaller(ctx context.Context, t Task, spec installSpec) (err error) {
	limits := t.Work.Spec.Resources
	limits.Disk = 0 // a package's script could ignore a failed write
	s := &attemptSetup{images: map[string]imageInfo{spec.base.id: spec.base}, t: Task{
		Ref: t.Ref, Cluster: t.Cluster, Node: t.Node,
		Work: link.Work{CABundle: spec.request.caBundle, Spec: &pipeline.Job{Resources: limits}},
	}}
	if s.engine, err = d.engine(ctx); err != nil {
		return err
	}
	// The installer is not in the CPU budget, so on a partial node it gets only the job's reservation.
	s.t.Work.Spec.CPUBurst = t.Work.Spec.CPUBurst && !d.cpuCapacity(s.engine).partial()
	if s.network, err = d.nets.EnsureShared(ctx); err != nil {
		return err
	}
	config := container.Config{Entrypoint: d.superviseCommand("--install", "/"), OpenStdin: true, StdinOnce: true}
	if !isRoot(spec.base.user) {
		config.User = "0:0"
	}
	_, err = d.create(ctx, s, containerSpec{
		role: label.RolePackages, name: spec.container, image: spec.base.id, mounts: d.binaryMounts(), config: config,
	})
	return err
}

// runInstaller runs the container, copies its output to the job log, and returns its exit code. The request goes to its
// standard input, because a commit stores a container's arguments and variables in the image.
func (d *Docker) runInstaller(ctx context.Context, t Task, spec installSpec) (code int, err error) {
	timeout := min(installTimeout, cmp.Or(spec.step.Timeout, t.Work.Spec.Timeout, installTimeout))
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	options := client.ContainerAttachOptions{Stream: true, Stdin: true, Stdout: true, Stderr: true}
	stream, err := d.api.ContainerAttach(ctx, spec.container, options)
	if err != nil {
		return 0, fmt.Errorf("attach to the container: %w", err)
	}
	defer stream.Close()
	defer context.AfterFunc(ctx, stream.Close)()
	if _, err := d.api.ContainerStart(ctx, spec.container, client.ContainerStartOptions{}); err != nil {
		return 0, fmt.Errorf("start container: %w", err)
	}
	_, err = stream.Conn.Write(jsonInput(&supervise.Step{Dependencies: spec.request.packages, Env: spec.request.env}))
	if err == nil {
		err = t.logOutput(d.cfg.LogLimit, stream.Reader)
	}
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return 0, fmt.Errorf("the installation took longer than %s", timeout)
	}
	if err != nil {
		return 0, err
	}
	wait := d.api.ContainerWait(ctx, spec.container, client.ContainerWaitOptions{
		Condition: container.WaitConditionNotRunning,
	})
	select {
	case exit := <-wait.Result:
		return int(exit.StatusCode), nil
	case err := <-wait.Error:
		return 0, fmt.Errorf("wait for container: %w", err)
	}
}

// logOutput reads a container's output stream to its end, and writes the first lines to the job log.
func (t Task) logOutput(logLimit int64, stream io.Reader) error {
	log, err := joblog.Create(t.log(), logLimit)
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }()
	log.Mask(t.Mask())
	output, w := io.Pipe()
	var copying errgroup.Group
	copying.Go(func() error {
		_, err := stdcopy.StdCopy(w, w, stream)
		return errors.Join(err, w.Close())
	})
	for lines := bufio.NewScanner(io.LimitReader(output, maxInstallOutput)); lines.Scan(); {
		log.Printf("%s", lines.Bytes())
	}
	_, _ = io.Copy(io.Discard, output) // cannot fail
	return copying.Wait()
}
