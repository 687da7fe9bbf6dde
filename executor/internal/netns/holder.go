package netns

// This file creates and removes holders, and their image.

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/executor/internal/emptyimage"
	"github.com/codepr/narwhal/executor/internal/label"
)

// networkFiles lists the files in /etc that the engine shares among the containers of a namespace.
var networkFiles = []string{"hostname", "hosts", "resolv.conf"}

// Mode returns the network mode of a container that joins the namespace.
func (ns *Namespace) Mode() container.NetworkMode { return container.NetworkMode("container:" + ns.id) }

// Exists reports whether the holder is still running. If it is not, the namespace has no connection to the network.
func (ns *Namespace) Exists() bool {
	_, err := ns.process.usage()
	return !errors.Is(err, errExited)
}

// CopyFiles writes the holder's networkFiles to dir, and returns their mounts. Every container that joins the namespace
// needs them. Otherwise it would get the holder's own files, and could change them for later jobs.
func (ns *Namespace) CopyFiles(dir string) (mounts []mount.Mount, err error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	for _, name := range networkFiles {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.WriteFile(path, ns.files[name], 0o644), os.Chmod(path, 0o644)); err != nil {
			return nil, err
		}
		mounts = append(mounts, mount.Mount{Type: mount.TypeBind, Source: path, Target: "/etc/" + name})
	}
	return mounts, nil
}

func (p *Pool) startHolder(ctx context.Context, ns *Namespace) (err error) {
	if ns.id, err = p.createHolder(ctx, ns.name); err != nil {
		return fmt.Errorf("create container: %w", err)
	}
	if _, err := p.cfg.API.ContainerStart(ctx, ns.id, client.ContainerStartOptions{}); err != nil {
		return fmt.Errorf("start container: %w", err)
	}
	found, err := p.cfg.API.ContainerInspect(ctx, ns.id, client.ContainerInspectOptions{})
	if err != nil {
		return fmt.Errorf("inspect container: %w", err)
	}
	if found.Container.State == nil || !found.Container.State.Running {
		return errExited
	}
	if ns.process, err = openProcess(found.Container.State.Pid, ns.id); err != nil {
		return err
	}
	if ns.files, err = ns.process.readFiles(found.Container.Config.Hostname); err != nil {
		return err
	}
	ns.created = time.Now()
	ns.initial, err = ns.process.usage()
	return err
}

func (p *Pool) createHolder(ctx context.Context, name string) (id string, err error) {
	network, err := p.cfg.Network(ctx)
	if err != nil {
		return "", err
	}
	// With narwhal's own user, narwhal can read the holder's files without being root.
	config := &container.Config{Image: p.imageName(), Entrypoint: p.cfg.Command,
		User: fmt.Sprintf("%d:%d", os.Geteuid(), os.Getegid()), Labels: p.cfg.Scope.Labels(label.RoleNetns)}
	config.Labels[label.Name] = name
	host := &container.HostConfig{
		NetworkMode: container.NetworkMode(network), Mounts: p.cfg.Mounts, Init: new(false),
		CapDrop: []string{"ALL"}, SecurityOpt: []string{"no-new-privileges"},
		LogConfig: container.LogConfig{Type: "none"},
	}
	p.imageMu.Lock()
	defer p.imageMu.Unlock()
	created, err := p.cfg.API.ContainerCreate(ctx, client.ContainerCreateOptions{
		Config:     config,
		HostConfig: host,
		Name:       name,
	})
	if errdefs.IsNotFound(err) {
		if err := emptyimage.Create(ctx, p.cfg.API, p.imageName(), p.cfg.Scope.Labels(label.RoleNetns)); err != nil {
			return "", err
		}
		created, err = p.cfg.API.ContainerCreate(ctx, client.ContainerCreateOptions{
			Config:     config,
			HostConfig: host,
			Name:       name,
		})
	}
	return created.ID, err
}

// imageName returns the name of the holders' image. It is empty: the image of a job could be private, or could make the
// holder run its code. No pull can replace it, because its registry's domain cannot exist.
func (p *Pool) imageName() string { return "narwhal.invalid/netns:" + string(p.cfg.Scope.Node) }

// remove removes the holder of a discarded namespace, and the image after the last one.
func (p *Pool) remove(ctx context.Context, ns *Namespace) error {
	_, err := p.cfg.API.ContainerRemove(ctx, ns.name, client.ContainerRemoveOptions{Force: true})
	if err != nil && !errdefs.IsNotFound(err) {
		return fmt.Errorf("remove container %s: %w", ns.name, err)
	}
	ns.process.close()
	p.mu.Lock()
	delete(p.byName, ns.name)
	p.mu.Unlock()
	return p.removeUnusedImage(ctx)
}

func (p *Pool) removeUnusedImage(ctx context.Context) error {
	p.imageMu.Lock()
	defer p.imageMu.Unlock()
	p.mu.Lock()
	holders := len(p.byName)
	p.mu.Unlock()
	if holders > 0 {
		return nil
	}
	found, err := p.cfg.API.ImageList(ctx, client.ImageListOptions{Filters: p.cfg.Scope.RoleFilter(label.RoleNetns)})
	errs := []error{err}
	for _, summary := range found.Items {
		_, err := p.cfg.API.ImageRemove(ctx, summary.ID, client.ImageRemoveOptions{})
		if !errdefs.IsNotFound(err) && !errdefs.IsConflict(err) { // a container of another kind may use it
			errs = append(errs, err)
		}
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("remove the image of the namespace holders: %w", err)
	}
	return nil
}
