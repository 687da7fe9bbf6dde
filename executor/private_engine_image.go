package executor

// This file provides the image of the private engines: the operator's, or one that the node builds.

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/sha256"
	_ "embed" // for engineRecipe
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/build"
	"github.com/moby/moby/client"
	"golang.org/x/sync/semaphore"

	"github.com/codepr/narwhal/executor/internal/imagestore"
	"github.com/codepr/narwhal/internal/lib/engineclient"
)

//go:embed engine.Dockerfile
var engineRecipe []byte

const (
	engineBaseImage = "debian:13-slim"
	// engineImageMaxAge is the age at which the image is built again, with the distribution's updates.
	engineImageMaxAge = 30 * 24 * time.Hour
	// engineImageRetry is how long jobs start without the image after a failure to get it. Most never need it.
	engineImageRetry   = time.Hour
	engineBuildTimeout = 15 * time.Minute

	engineImageHelp = "; give the node an image with --engine-image"
)

// builtEngineImage returns the name of the image that nodes build. Its registry's domain cannot exist, so no pull can
// replace it.
func builtEngineImage() string {
	sum := sha256.Sum256(engineRecipe)
	return fmt.Sprintf("narwhal.invalid/engine:%x", sum[:6])
}

// engineImages holds the state of the attempts to get the image.
type engineImages struct {
	building *semaphore.Weighted
	failedAt atomic.Int64 // Unix time
}

func (e *engineImages) failedRecently() bool {
	return time.Since(time.Unix(e.failedAt.Load(), 0)) < engineImageRetry
}

// prefetchEngineImage gets the image before the job's steps start. Some clients do not wait long for their first response.
func (d *Docker) prefetchEngineImage(ctx context.Context, t Task, hold *imagestore.Hold) {
	if !hasPrivateEngine(t) || d.engineImages.failedRecently() {
		return
	}
	if host, err := d.engine(ctx); err != nil || host.checkPrivateEngine() != nil {
		return
	}

	report := func(text string) { t.logf(d.cfg.LogLimit, "%s", text) }
	if _, err := d.engineImage(ctx, t, hold, report); err != nil && ctx.Err() == nil {
		d.engineImages.failedAt.Store(time.Now().Unix())
		report(fmt.Sprintf("the job can run, but probably cannot use Docker: %v", err))
	}
}

// engineImage returns the ID of the image, which it pulls or builds if necessary.
func (d *Docker) engineImage(ctx context.Context, t Task, hold *imagestore.Hold, report func(string)) (string, error) {
	if name := d.builderConfig().EngineImage; name != "" {
		return d.pullForEngine(ctx, t, imagestore.Request{Name: name, Report: report}, hold)
	}

	old, current, err := d.findEngineImage(ctx)
	if current || err != nil {
		return old, err
	}
	if err := d.engineImages.building.Acquire(ctx, 1); err != nil {
		return "", err
	}
	defer d.engineImages.building.Release(1)
	if old, current, err = d.findEngineImage(ctx); current || err != nil { // another job may have built it
		return old, err
	}

	report("building the image of the job's Docker engine from " + engineBaseImage + "; later jobs reuse it")
	base, err := d.pullForEngine(ctx, t, imagestore.Request{Name: engineBaseImage, Report: report}, hold)
	if err == nil {
		err = d.buildEngineImage(ctx, base)
	}
	switch {
	case err != nil && old == "":
		return "", fmt.Errorf("%w%s", err, engineImageHelp)
	case err != nil:
		d.engineImages.failedAt.Store(time.Now().Unix())
		d.log.Warn("cannot update the image of the private engines", "error", err)
		return old, nil
	case old != "":
		_, _ = d.api.ImageRemove(ctx, old, client.ImageRemoveOptions{PruneChildren: true}) // it stays if a job uses it
	}
	return builtEngineImage(), nil
}

// findEngineImage returns the ID of the built image, or "" if there is none. current is false if it should be built.
func (d *Docker) findEngineImage(ctx context.Context) (id string, current bool, err error) {
	found, err := d.api.ImageInspect(ctx, builtEngineImage())
	if errdefs.IsNotFound(err) {
		return "", false, nil
	}
	if err != nil {
		return "", false, fmt.Errorf("inspect the engine's image: %w", err)
	}

	created, _ := time.Parse(time.RFC3339Nano, found.Created)
	return found.ID, time.Since(created) < engineImageMaxAge || d.engineImages.failedRecently(), nil
}

// pullForEngine makes an image present, with the job's credentials for its registry, and returns its ID.
func (d *Docker) pullForEngine(ctx context.Context, t Task, request imagestore.Request, hold *imagestore.Hold) (string, error) {
	request.Credentials = d.imageRequest(t, request.Name).Credentials
	found, failed, err := d.store.Ensure(ctx, request, hold)
	if failed != nil {
		return "", errors.New(failed.Message)
	}
	return found.ID, err
}

// buildEngineImage builds engineRecipe. All repositories share the result, so it depends on nothing of a job's.
func (d *Docker) buildEngineImage(ctx context.Context, base string) error {
	ctx, cancel := context.WithTimeout(ctx, engineBuildTimeout)
	defer cancel()

	var files bytes.Buffer
	archive := tar.NewWriter(&files)
	_ = archive.WriteHeader(&tar.Header{Name: "Dockerfile", Mode: 0o644, Size: int64(len(engineRecipe))}) // in memory
	_, _ = archive.Write(engineRecipe)
	_ = archive.Close()

	args := map[string]*string{"BASE": &base}
	for name, value := range d.builderConfig().EngineProxy { // the image does not record these
		args[name] = &value
	}
	response, err := d.puller.ImageBuild(ctx, &files, client.ImageBuildOptions{
		Tags: []string{builtEngineImage()}, BuildArgs: args, NoCache: true, Remove: true, ForceRemove: true,
		NetworkMode: "host", // the node's proxy may be on its loopback interface
		Version:     build.BuilderV1,
	})
	if err != nil {
		return fmt.Errorf("build the engine's image: %w", err)
	}
	defer func() { _ = response.Body.Close() }()
	return readBuildResult(response.Body)
}

// readBuildResult reads the messages of a build. Its error has the last line of output, which usually is the cause.
func readBuildResult(body io.Reader) error {
	var last string
	uncolor := strings.NewReplacer("\x1b[91m", "", "\x1b[0m", "")
	err := engineclient.ReadMessages(body, func(m engineclient.Message) {
		for line := range strings.Lines(uncolor.Replace(m.Output)) {
			line = strings.TrimSpace(line)
			if line != "" && !strings.Contains(strings.ToLower(line), "intermediate container") {
				last = line
			}
		}
	})

	if _, failed := errors.AsType[engineclient.Error](err); failed && last != "" {
		err = errors.New(last)
	}
	if err != nil {
		return fmt.Errorf("build the engine's image: %w", err)
	}
	return nil
}
