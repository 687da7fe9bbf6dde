package executor

// This file runs one pull for all attempts on this node that need an image, and gets the layers from another node if
// possible.

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/image"
	"github.com/docker/docker/client"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/imageshare"
	"github.com/codepr/narwhal/pipeline"
)

// imageRequest is one attempt's request for a pull.
type imageRequest struct {
	name   string
	auth   string // the credentials in the engine's encoding; empty if the job has none
	creds  credentialHash
	before string       // ID of the local image that has the name, if any
	report func(string) // writes a line to the attempt's log
}

func newImageRequest(t Task, name string, report func(string)) *imageRequest {
	host := registryOf(name)
	creds, hasCreds := t.Registries[host]
	r := &imageRequest{name: name, creds: creds.hash(host), report: report}
	if hasCreds {
		r.auth = authHeader(creds, host)
	}
	return r
}

// pullShared pulls the image, or waits for a pull that another attempt started. It returns an outcome if the pull
// failed, and an error if the engine or the disk failed.
func (d *Docker) pullShared(ctx context.Context, r *imageRequest) (*fsm.Outcome, error) {
	r.report("pulling image " + r.name)
	start := time.Now()
	key := fmt.Sprintf("%s %x", r.name, r.creds)
	defer d.pullWaiters.join(key, r)()
	// All attempts with the same image and credentials share one pull. It continues if the attempt that started it
	// is stopped, because others may be waiting. An attempt with other credentials makes its own request after the
	// current pull ends, so layers are not downloaded twice.
	pulled := d.pulls.DoChan(key, func() (any, error) {
		defer d.pullLocks.lock(pipeline.ImageName(r.name))()
		shared := *r
		shared.report = func(text string) { d.pullWaiters.report(key, text) }
		return d.pullAndRecord(context.WithoutCancel(ctx), &shared)
	})
	select {
	case result := <-pulled:
		if failed := result.Val.(*fsm.Outcome); failed != nil || result.Err != nil {
			return cloneOutcome(failed), result.Err
		}
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	r.report(fmt.Sprintf("pulled image %s in %s", r.name, time.Since(start).Round(100*time.Millisecond)))
	return nil, nil
}

// cloneOutcome copies an outcome, which may be nil, so that each attempt can change its own.
func cloneOutcome(o *fsm.Outcome) *fsm.Outcome {
	if o == nil {
		return nil
	}
	return new(*o)
}

// pullAndRecord pulls the image, and records its ID and the credentials that give access to it.
func (d *Docker) pullAndRecord(ctx context.Context, r *imageRequest) (failed *fsm.Outcome, err error) {
	ctx, cancel := context.WithTimeout(ctx, pullTimeout)
	defer cancel()
	hold := d.store.hold()
	defer hold.release()
	claim := d.sharer.Fetch(ctx, imageshare.Request{
		Name: r.name, Auth: r.auth, Report: r.report,
		BeforeLoad: func(id string) (func(), error) { return d.recordCopy(ctx, r.name, id, hold) },
	})
	defer claim.Release()
	if r.auth != "" {
		if err := d.intents.begin(r.name, r.before); err != nil {
			return nil, err
		}
		defer func() { err = errors.Join(err, d.endIntent(ctx, r.name)) }()
	}
	err = d.pull(ctx, r.name, image.PullOptions{RegistryAuth: r.auth}, r.report, claim.Progress)
	if client.IsErrConnectionFailed(err) {
		return nil, err
	}
	if err != nil {
		return d.pullFailure(r.name, err), nil
	}
	found, err := d.inspectImage(ctx, r.name, hold)
	if err != nil {
		return nil, err
	}
	entry := imageRecord{Names: []string{r.name}, Pulled: found.id != r.before, Private: r.auth != "", Used: time.Now()}
	return nil, d.store.add(found.id, entry, r.creds)
}

// endIntent removes a finished pull from the write-ahead list.
func (d *Docker) endIntent(ctx context.Context, name string) error {
	if ctx.Err() != nil { // the pull may still be running
		return nil
	}
	if err := d.markPrivateImages(ctx); err != nil { // the engine may have the image even if the pull failed
		return err
	}
	return d.intents.end(name)
}

// recordCopy records an image that is about to be loaded from another node. The image is private until a pull shows
// otherwise. If no pull succeeds, it has no time of use, so it is evicted first.
func (d *Docker) recordCopy(ctx context.Context, name, id string, hold *imageHold) (undo func(), err error) {
	hold.add(id)
	undo = func() {
		if _, err := d.api.ImageInspect(ctx, id); errdefs.IsNotFound(err) {
			_ = d.store.drop(id) // on error, the next write includes this change
		}
	}
	return undo, d.store.addIfUnknown(id, imageRecord{Names: []string{name}, Pulled: true, Private: true})
}

// pullFailure returns the outcome of an attempt whose image could not be pulled.
func (d *Docker) pullFailure(name string, err error) *fsm.Outcome {
	o := fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseImagePull, Message: fmt.Sprintf("pull image %s: %v", name, err)}
	o.Permanent = isPermanentPullError(err)
	switch {
	case errdefs.IsInvalidArgument(err):
		o.Cause = fsm.CauseConfig
	case d.cfg.SignIn != "" && isAuthError(err):
		o.Message += fmt.Sprintf("; add credentials with `%s %s`", d.cfg.SignIn, registryOf(name))
	}
	return &o
}

// isAuthError reports whether the registry requires or rejected credentials. The engine passes on only the error's
// text.
func isAuthError(err error) bool {
	return errorContains(err, "unauthorized", "denied", "no basic auth credentials", "authentication required")
}

// newSharer returns nil if the node does not share images.
func (d *Docker) newSharer() *imageshare.Sharer {
	if d.cfg.Peers == nil {
		return nil
	}
	return imageshare.New(imageshare.Config{
		Self: d.cfg.Node, Peers: d.cfg.Peers, Engine: d.puller, Dir: d.cfg.Dir, Log: d.log,
		Kind: func(ctx context.Context) (imageshare.Kind, error) {
			engine, err := d.engine(ctx)
			return imageshare.Kind{Arch: engine.Arch, Containerd: engine.containerdStore}, err
		},
	})
}

// ImageHandler returns the handler from which other nodes copy images, for paths that start with prefix. It sends
// private images too, so only cluster members may reach it. It returns nil if DockerConfig.Peers is nil.
func (d *Docker) ImageHandler(prefix string) http.Handler {
	if d.sharer == nil {
		return nil
	}
	return d.sharer.Handler(prefix)
}
