package executor

// This file gives a job's container the node for its JavaScript actions. The files are in InDir, which every job's
// container mounts read-only, so a warm container needs no further mount.

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"path/filepath"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/executor/internal/label"
	"github.com/codepr/narwhal/executor/internal/nodejs"
	"github.com/codepr/narwhal/fsm"
)

// An image's node is removed when no job has used it for nodeJSExpiry, or for nodeJSMinAge if the disk is short of space.
const (
	nodeJSExpiry = 7 * 24 * time.Hour
	nodeJSMinAge = time.Hour
)

const nodeImageHelp = "; JavaScript actions need this image, which the setting actions-node-image selects"

func newNodeJSStore(dataDir string) *nodejs.Store {
	if dataDir == "" {
		return nodejs.NewStore("")
	}
	return nodejs.NewStore(filepath.Join(dataDir, "nodejs"))
}

// nodeImage returns the image that provides the job's node, or "" if it needs none.
func (t Task) nodeImage() string {
	if spec := t.Work.Spec.StepRuntime(); spec == nil || !spec.NodeJS || t.Work.Workflow == nil {
		return ""
	}
	return t.Work.Workflow.Actions.NodeImage
}

// installNodeJS adds node to the attempt's directory if the job needs it. It returns failed if the image has no usable one.
func (d *Docker) installNodeJS(ctx context.Context, t Task, images map[string]imageInfo) (failed *fsm.Outcome, err error) {
	name := t.nodeImage()
	if name == "" {
		return nil, nil
	}
	err = d.nodeJS.Install(ctx, images[name].id, filepath.Join(t.Dir, InDir, path.Base(nodejs.Dir)), func(dir string) error {
		t.logf(d.cfg.LogLimit, "copying node from image %s", name)
		return d.extractNodeJS(ctx, t, images[name], dir)
	})
	if err == nil {
		return nil, nil
	}
	err = fmt.Errorf("image %s: %w", name, err)
	if errors.Is(err, nodejs.ErrUnusable) {
		return &fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseConfig, Message: err.Error() + nodeImageHelp}, nil
	}
	return nil, err
}

// extractNodeJS reads the image's files through a container that never starts. It has the attempt's labels, so that Sweep
// keeps it meanwhile, and removes it after a crash.
func (d *Docker) extractNodeJS(ctx context.Context, t Task, image imageInfo, dir string) (err error) {
	config := &container.Config{Image: image.id, Cmd: []string{"none"}, Labels: labels(t, label.RoleProbe, "")}
	// Do not cancel the request. The engine would create the container anyway.
	created, err := d.api.ContainerCreate(d.cleanupContext(ctx), client.ContainerCreateOptions{
		Config:     config,
		HostConfig: &container.HostConfig{NetworkMode: "none"},
	})
	if err != nil {
		return fmt.Errorf("create container: %w", err)
	}
	defer func() { err = errors.Join(err, d.remove(d.cleanupContext(ctx), created.ID)) }()
	err = nodejs.Extract(nodejs.Image{Path: image.path, Open: func(file string) (io.ReadCloser, error) {
		return d.openContainerFile(ctx, created.ID, file)
	}}, dir)
	// The engine responds in the same way for a missing file and a missing container.
	if _, gone := d.api.ContainerInspect(ctx, created.ID, client.ContainerInspectOptions{}); gone != nil {
		return fmt.Errorf("inspect container: %w", gone)
	}
	return err
}
