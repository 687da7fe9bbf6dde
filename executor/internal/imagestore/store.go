// Package imagestore pulls, records and evicts the images of a node's Docker engine.
//
// Invariant: a job gets an image that was pulled with credentials only if the registry has accepted the job's own
// credentials. That also holds after a crash during the pull. Only images that narwhal pulled or built are evicted, and
// none while a Hold has it.
//
// Start reading at Store.Ensure. Packages keeps the images that have the dependencies of a step.
package imagestore

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/image"
	"github.com/moby/moby/client"
	"golang.org/x/sync/singleflight"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/imageshare"
	"github.com/codepr/narwhal/pipeline"
)

// Config configures a Store.
type Config struct {
	API *client.Client
	// Puller has no response timeout, because a pull's headers arrive only after the registry responds.
	Puller *client.Client
	Sharer *imageshare.Sharer // nil if all layers come from registries
	Dir    string             // holds the records; if it is empty, they are kept only in memory
	Policy pipeline.PullPolicy
	// SignIn is the command that adds credentials. Pull errors suggest it, unless it is empty.
	SignIn string
	// Standalone is set if there is no other node, so an image that a policy forbids to pull is a permanent error.
	Standalone bool
	Log        *slog.Logger
}

// Store gives jobs access to the engine's images.
type Store struct {
	cfg     Config
	records *records
	intents *pullIntents

	pulls       singleflight.Group
	pullLocks   pullLocks
	pullWaiters pullWaiters
	pruneMu     sync.RWMutex // write-locked while an image is removed
	lowSpace    atomic.Bool
}

// Open reads the records that an earlier process left. It does not contact the engine.
func Open(cfg Config) (*Store, error) {
	images, err := openRecords(cfg.Dir)
	if err != nil {
		return nil, err
	}
	intents, err := openIntents(cfg.Dir)
	if err != nil {
		return nil, err
	}
	return &Store{cfg: cfg, records: images, intents: intents}, nil
}

// Request is a job's request for an image.
type Request struct {
	Name        string
	Credentials *Credentials        // for the image's registry; nil if the job has none
	Policy      pipeline.PullPolicy // the job's; may be empty
	Checked     bool                // an earlier Ensure has applied the policy for this attempt
	Report      func(string)        // writes a line to the job log
	// FollowTag asks for the image that the tag names now. It applies to an image that narwhal has pulled, because
	// others may be in no registry.
	FollowTag bool
}

// Ensure makes an image available and adds it to hold. It returns failed if the job cannot have the image, and err if
// the engine or the disk failed.
func (s *Store) Ensure(
	ctx context.Context, r Request, hold *Hold,
) (_ image.InspectResponse, failed *fsm.Outcome, err error) {
	var none image.InspectResponse
	policy, refused := s.pullPolicy(r.Policy, r.Name)
	switch {
	case refused != nil:
		return none, refused, nil
	case r.Checked && policy == pipeline.PullAlways:
		policy = pipeline.PullIfNotPresent
	case !r.Checked && policy == pipeline.PullNever && r.Policy == pipeline.PullAlways:
		r.Report(fmt.Sprintf(`image %s has "pull: always", but the node's pull policy is "never"`, r.Name))
	}
	request := newImageRequest(r)
	found, allowed, err := s.localImage(ctx, request, hold)
	switch {
	case err != nil:
		return none, invalidNameOutcome(r.Name, err), ignoreInvalidName(err)
	case allowed && policy != pipeline.PullAlways && !s.mustCheckTag(r, policy, found.ID):
		s.records.markUsed(found.ID, time.Now())
		return found, nil, nil
	case policy == pipeline.PullNever:
		return none, s.notPulledOutcome(r.Name), nil
	}
	request.before = found.ID
	if failed, err := s.pullShared(ctx, request); failed != nil || err != nil {
		return none, failed, err
	}
	if found, allowed, err = s.localImage(ctx, request, hold); err == nil && !allowed {
		return none, s.pullFailure(r.Name, errors.New("it was removed or replaced right after the pull")), nil
	}
	return found, nil, err
}

// mustCheckTag reports whether the registry must confirm that the local image id still has the requested tag. A local run
// does not ask, so that it works without a network.
func (s *Store) mustCheckTag(r Request, policy pipeline.PullPolicy, id string) bool {
	mayPull := policy == pipeline.PullIfNotPresent && !r.Checked && !s.cfg.Standalone
	hasDigest := strings.Contains(r.Name, "@")

	return r.FollowTag && mayPull && !hasDigest && s.records.wasPulledAs(id, r.Name)
}

// localImage looks up the requested image. allowed is true if it is present and the job may use it.
func (s *Store) localImage(
	ctx context.Context, r *imageRequest, hold *Hold,
) (found image.InspectResponse, allowed bool, err error) {
	found, err = s.Inspect(ctx, r.name, hold)
	if err != nil && !errdefs.IsNotFound(err) {
		return found, false, err
	}
	if err := s.markPrivateImages(ctx); err != nil {
		return found, false, err
	}
	return found, found.ID != "" && s.records.allows(found.ID, r.creds), nil
}

// Inspect looks up a local image and adds it to hold. It does not check whether a job may use the image.
func (s *Store) Inspect(ctx context.Context, name string, hold *Hold) (image.InspectResponse, error) {
	s.pruneMu.RLock()
	defer s.pruneMu.RUnlock()
	found, err := s.cfg.API.ImageInspect(ctx, name)
	if err != nil {
		return image.InspectResponse{}, fmt.Errorf("inspect image: %w", err)
	}
	hold.add(found.ID)
	return found.InspectResponse, nil
}

// SetLowSpace records whether disk space is short. If it is, no images are added for later jobs.
func (s *Store) SetLowSpace(low bool) { s.lowSpace.Store(low) }

// PullMissing pulls missing images for later jobs, one at a time, and reports no progress. If a pull fails, the job
// that needs the image repeats it and reports the error.
func (s *Store) PullMissing(ctx context.Context, requests []Request) {
	for _, r := range requests {
		if s.cfg.Policy == pipeline.PullNever || s.lowSpace.Load() {
			return
		}
		if _, err := s.cfg.API.ImageInspect(ctx, r.Name); !errdefs.IsNotFound(err) {
			continue
		}
		r.Report = func(string) {}
		if failed, err := s.pullShared(ctx, newImageRequest(r)); failed != nil {
			s.cfg.Log.Info("cannot pull image for a later job", "image", r.Name, "error", failed.Message)
		} else if err != nil {
			return
		}
	}
}

// Names returns the tags and digests of the engine's images.
func (s *Store) Names(ctx context.Context) ([]string, error) {
	found, err := s.cfg.API.ImageList(ctx, client.ImageListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list images: %w", err)
	}
	var names []string
	for _, i := range found.Items {
		for _, name := range slices.Concat(i.RepoTags, i.RepoDigests) {
			if !strings.HasPrefix(name, "<none>") {
				// Podman lists full names.
				names = append(names, strings.TrimPrefix(strings.TrimPrefix(name, "docker.io/library/"), "docker.io/"))
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}
