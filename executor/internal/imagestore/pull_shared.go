package imagestore

// This file runs one pull for all attempts on this node that need an image, and gets the layers from another node if
// possible.

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/imageshare"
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

func newImageRequest(from Request) *imageRequest {
	host := RegistryOf(from.Name)
	r := &imageRequest{name: from.Name, creds: Credentials{}.hash(host), report: from.Report}
	if c := from.Credentials; c != nil {
		r.creds, r.auth = c.hash(host), authHeader(*c, host)
	}
	return r
}

// pullShared pulls the image, or waits for a pull that another attempt started. It returns an outcome if the pull
// failed, and an error if the engine or the disk failed.
func (s *Store) pullShared(ctx context.Context, r *imageRequest) (*fsm.Outcome, error) {
	r.report("pulling image " + r.name)
	start := time.Now()
	key := fmt.Sprintf("%s %x", r.name, r.creds)
	defer s.pullWaiters.join(key, r)()
	// All attempts with the same image and credentials share one pull. It continues if the attempt that started it
	// is stopped, because others may be waiting. An attempt with other credentials makes its own request after the
	// current pull ends, so layers are not downloaded twice.
	pulled := s.pulls.DoChan(key, func() (any, error) {
		defer s.pullLocks.lock(pipeline.ImageName(r.name))()
		shared := *r
		shared.report = func(text string) { s.pullWaiters.report(key, text) }
		return s.pullAndRecord(context.WithoutCancel(ctx), &shared)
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
func (s *Store) pullAndRecord(ctx context.Context, r *imageRequest) (failed *fsm.Outcome, err error) {
	ctx, cancel := context.WithTimeout(ctx, pullTimeout)
	defer cancel()
	hold := s.Hold()
	defer hold.Release()
	claim := s.cfg.Sharer.Fetch(ctx, imageshare.Request{
		Name: r.name, Auth: r.auth, Report: r.report,
		BeforeLoad: func(id string) (func(), error) { return s.recordCopy(ctx, r.name, id, hold) },
	})
	defer claim.Release()
	if r.auth != "" {
		if err := s.intents.begin(r.name, r.before); err != nil {
			return nil, err
		}
		defer func() { err = errors.Join(err, s.endIntent(ctx, r.name)) }()
	}
	err = s.pull(ctx, r.name, client.ImagePullOptions{RegistryAuth: r.auth}, r.report, claim.Progress)
	if client.IsErrConnectionFailed(err) {
		return nil, err
	}
	if err != nil {
		return s.pullFailure(r.name, err), nil
	}
	found, err := s.Inspect(ctx, r.name, hold)
	if err != nil {
		return nil, err
	}
	entry := imageRecord{Names: []string{r.name}, Pulled: found.ID != r.before, Private: r.auth != "", Used: time.Now()}
	return nil, s.records.add(found.ID, entry, r.creds)
}

// endIntent removes a finished pull from the write-ahead list.
func (s *Store) endIntent(ctx context.Context, name string) error {
	if ctx.Err() != nil { // the pull may still be running
		return nil
	}
	if err := s.markPrivateImages(ctx); err != nil { // the engine may have the image even if the pull failed
		return err
	}
	return s.intents.end(name)
}

// recordCopy records an image that is about to be loaded from another node. The image is private until a pull shows
// otherwise. If no pull succeeds, it has no time of use, so it is evicted first.
func (s *Store) recordCopy(ctx context.Context, name, id string, hold *Hold) (undo func(), err error) {
	hold.add(id)
	undo = func() {
		if _, err := s.cfg.API.ImageInspect(ctx, id); errdefs.IsNotFound(err) {
			_ = s.records.drop(id) // on error, the next write includes this change
		}
	}
	return undo, s.records.addIfUnknown(id, imageRecord{Names: []string{name}, Pulled: true, Private: true})
}
