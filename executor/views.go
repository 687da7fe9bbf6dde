package executor

// This file decides which views a job may have, and runs the mounter of package views.

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/pkg/stdcopy"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/executor/internal/emptyimage"
	"github.com/codepr/narwhal/executor/internal/label"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/buildcache"
	"github.com/codepr/narwhal/internal/job/views"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/internal/workflow/nativeartifact"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/supervise"
)

// mounterDataDir is the mount point of the data directory in the mounter.
const mounterDataDir = "/narwhal/data"

// mounterCapabilities has what the mounter needs to enter a job's mount namespace and to mount. An overlay also uses them to
// copy and delete files of any user.
var mounterCapabilities = []string{
	"SYS_ADMIN", "SYS_CHROOT", "SYS_PTRACE", "CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID", "MKNOD", "SETFCAP", "SETGID", "SETUID", "KILL",
}

// Views returns the node's unpacked caches, or nil if DockerConfig.Views is false.
func (d *Docker) Views() *views.Store { return d.views }

// ViewJob describes the attempt to the store that Docker.Views returns.
func (t Task) ViewJob() views.Job {
	job := views.Job{Ref: t.Ref, Dir: t.Dir, Repo: t.Work.Commit.Repo, Scopes: t.Work.Scopes}
	if t.Work.Spec == nil {
		return job
	}

	job.Trust = namespaceScope(t)
	job.Objects = t.ObjectsDir
	job.DiskBytes = t.Work.Spec.Resources.Disk

	asRunner := t.Work.Spec.Workflow != nil && t.Work.Spec.Workflow.AsRunner
	job.HasUser = asRunner || !rootOnly(t, nil)

	if isShared := hasStepContainers(t) || t.Work.Spec.HasHostAccess() || hasPrivateEngine(t); !isShared {
		job.Workspace = t.Workspace
	}
	return job
}

func (d *Docker) newViewStore() *views.Store {
	if !d.cfg.Views || d.cfg.Dir == "" {
		return nil
	}
	return views.NewStore(views.Config{
		Dir: d.cfg.Dir, Boot: supervise.BootID(), Start: d.startMounter, Container: d.runningContainer, Remove: d.removeDir,
		UnpackCommand: d.superviseCommand("--unpack-tree", "/"),
	})
}

// sweepTrees deletes the idle trees of a node whose views have been turned off.
func (d *Docker) sweepTrees(ctx context.Context) error {
	if d.views != nil || d.cfg.Dir == "" {
		return nil
	}
	_, err := views.NewStore(views.Config{Dir: d.cfg.Dir, Remove: d.removeDir}).Free(ctx, math.MaxInt64)
	return err
}

// checkViews returns the reason why jobs on this engine cannot have views, or nil.
func (e *Engine) checkViews() error {
	const minMajor, minMinor = 5, 10 // for the overlay's option "volatile"
	switch {
	case e.podman:
		return errors.New("this host has Podman")
	case e.Rootless || e.UserNS:
		return errors.New("this host's Docker is rootless or has userns-remap")
	case e.SELinux:
		return errors.New("this host's Docker uses SELinux")
	case e.hasKernelBefore(minMajor, minMinor):
		return fmt.Errorf("this host has Linux %s, which is older than %d.%d", e.kernel, minMajor, minMinor)
	}
	return nil
}

// offerViews returns nil if a job cannot have views, or has no use for them. chown is the result of prepareOwnership.
func (d *Docker) offerViews(ctx context.Context, s *attemptSetup, chown bool) (_ *views.Offer, err error) {
	t, job := s.t, s.t.Work.Spec
	if d.views == nil || len(t.Work.Scopes) == 0 || s.engine.checkViews() != nil || d.views.Failure() != nil {
		return nil, nil
	}
	if job.Resources.Disk > 0 && s.engine.DiskLimit { // the engine would not count the files in the overlay
		return nil, nil
	}

	var offer views.Offer
	if !chown && !t.ViewJob().HasUser { // changing owners is slow in a view
		if offer.Checkout, err = d.views.LendCheckout(ctx, t.ViewJob()); err != nil {
			return nil, err
		}
	}

	cachesGo := slices.Contains(job.BuildCache, buildcache.Go)
	if offer.Checkout || t.ViewJob().MayOpen() || mayRestoreLater(job) || cachesGo {
		return &offer, nil
	}
	return nil, nil
}

// mayRestoreLater reports whether a job may restore a cache or a tool while its steps run.
func mayRestoreLater(job *pipeline.Job) bool {
	spec := job.StepRuntime()
	return spec != nil && slices.ContainsFunc(spec.Actions, func(action jobspec.Action) bool {
		name, _, _ := strings.Cut(strings.ToLower(action.Uses), "@")
		return name != "actions/checkout" && !nativeartifact.Knows(action.Uses)
	})
}

func (d *Docker) runningContainer(ctx context.Context, ref fsm.AttemptRef) (id string, pid int, err error) {
	found, err := d.api.ContainerInspect(ctx, d.containerName(Task{Ref: ref}), client.ContainerInspectOptions{})
	if err != nil {
		return "", 0, fmt.Errorf("inspect the job's container: %w", err)
	}
	return found.Container.ID, found.Container.State.Pid, nil
}

// removeDir deletes a directory that may have files of other users.
func (d *Docker) removeDir(ctx context.Context, dir string) error {
	err := os.RemoveAll(dir)
	if errors.Is(err, fs.ErrPermission) {
		if err = d.EmptyDir(ctx, dir); err == nil {
			err = os.Remove(dir)
		}
	}
	return err
}

// startMounter starts a container that has only narwhal's binary and the data directory, and no network.
func (d *Docker) startMounter(ctx context.Context) (_ io.ReadWriteCloser, err error) {
	engine, err := d.engine(ctx)
	if err == nil {
		err = engine.checkViews()
	}
	if err != nil {
		return nil, err
	}

	profile, err := seccompAllowing([]string{"pivot_root"})
	if err != nil {
		return nil, err
	}

	suffix := strings.ToLower(rand.Text()[:8])
	name := fmt.Sprintf("narwhal-%s-%s-%s", d.cfg.Node, label.RoleMounter, suffix)
	conn := &mounterConn{d: d, ctx: d.cleanupContext(ctx), name: name, image: "narwhal.invalid/mounter:" + suffix}
	d.mounter.Store(&name)
	defer func() {
		if err != nil {
			err = fmt.Errorf("start the container that mounts caches: %w", errors.Join(err, conn.Close()))
		}
	}()

	labels := d.scope.Labels(label.RoleMounter)
	labels[label.Name] = name
	if err := emptyimage.Create(conn.ctx, d.api, conn.image, labels); err != nil {
		return nil, err
	}

	config := sidecarContainer(conn.image, d.superviseCommand("--mounter", mounterDataDir), labels)
	host := &container.HostConfig{
		NetworkMode: "none", PidMode: "host", ReadonlyRootfs: true, AutoRemove: true, Init: new(false),
		CapDrop: []string{"ALL"}, CapAdd: mounterCapabilities,
		SecurityOpt: []string{"no-new-privileges", "apparmor=unconfined", profile},
		LogConfig:   container.LogConfig{Type: "none"},
		Mounts:      append(d.binaryMounts(), mount.Mount{Type: mount.TypeBind, Source: d.cfg.Dir, Target: mounterDataDir}),
	}
	if _, err := d.api.ContainerCreate(conn.ctx, client.ContainerCreateOptions{
		Config:     config,
		HostConfig: host,
		Name:       name,
	}); err != nil {
		return nil, fmt.Errorf("create container: %w", err)
	}
	if err := conn.attach(); err != nil {
		return nil, fmt.Errorf("attach to the container: %w", err)
	}
	if _, err := d.api.ContainerStart(conn.ctx, name, client.ContainerStartOptions{}); err != nil {
		return nil, fmt.Errorf("start container: %w", err)
	}
	return conn, nil
}

// mounterConn is the standard input and output of a mounter. Closing it removes the container and its image.
type mounterConn struct {
	d           *Docker
	ctx         context.Context // it outlives any single call
	name, image string

	stream  client.ContainerAttachResult
	stdout  *io.PipeReader
	copying sync.WaitGroup
	closing sync.Once
}

func (c *mounterConn) attach() (err error) {
	options := client.ContainerAttachOptions{Stream: true, Stdin: true, Stdout: true}
	if c.stream, err = c.d.api.ContainerAttach(c.ctx, c.name, options); err != nil {
		return err
	}

	var w *io.PipeWriter
	c.stdout, w = io.Pipe()
	c.copying.Go(func() {
		_, err := stdcopy.StdCopy(w, io.Discard, c.stream.Reader)
		w.CloseWithError(err)
	})
	return nil
}

func (c *mounterConn) Read(p []byte) (int, error) { return c.stdout.Read(p) }

func (c *mounterConn) Write(p []byte) (int, error) { return c.stream.Conn.Write(p) }

func (c *mounterConn) Close() (err error) {
	c.closing.Do(func() {
		if c.stdout != nil {
			c.stream.Close()
			_ = c.stdout.Close() // it cannot fail
			c.copying.Wait()
		}

		if err = errors.Join(c.d.removeAndWait(c.ctx, c.name), c.d.removeMounterImage(c.ctx, c.image)); err != nil {
			c.d.log.Warn("leaving the container that mounts caches to the next start", "error", err)
		}
	})
	return err
}

func (d *Docker) isOwnMounter(labels map[string]string) bool {
	own := d.mounter.Load()
	return own != nil && labels[label.Role] == label.RoleMounter && labels[label.Name] == *own
}

// sweepMounterImages removes the images that a killed process has left.
func (d *Docker) sweepMounterImages(ctx context.Context) error {
	found, err := d.api.ImageList(ctx, client.ImageListOptions{Filters: d.scope.RoleFilter(label.RoleMounter)})
	for _, summary := range found.Items {
		if !d.isOwnMounter(summary.Labels) {
			err = errors.Join(err, d.removeMounterImage(ctx, summary.ID))
		}
	}
	return err
}

func (d *Docker) removeMounterImage(ctx context.Context, name string) error {
	_, err := d.api.ImageRemove(ctx, name, client.ImageRemoveOptions{Force: true})
	if err != nil && !errdefs.IsNotFound(err) && !errdefs.IsConflict(err) { // its container may still be exiting
		return fmt.Errorf("remove the mounter's image: %w", err)
	}
	return nil
}
