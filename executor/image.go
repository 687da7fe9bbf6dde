package executor

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/image"
	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/executor/internal/imagestore"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/imageshare"
	"github.com/codepr/narwhal/pipeline"
)

// PullPolicy determines when an image is pulled from its registry.
type PullPolicy string

// Pull policies.
const (
	PullIfNotPresent PullPolicy = "if-not-present" // the default
	PullAlways       PullPolicy = "always"         // even if it is present, because its tag may have moved
	PullNever        PullPolicy = "never"
)

// Validate returns an error if p is not a known policy.
func (p PullPolicy) Validate() error {
	switch p {
	case PullIfNotPresent, PullAlways, PullNever:
		return nil
	}
	return fmt.Errorf("unknown pull policy %q; use %s, %s or %s", string(p), PullIfNotPresent, PullAlways, PullNever)
}

// Credentials authenticate to a registry.
type Credentials struct{ Username, Password string }

// IdentityTokenUser is the Username of credentials whose Password is an OAuth identity token.
// Docker's credential helpers use the same name.
const IdentityTokenUser = imagestore.IdentityTokenUser

// String returns a placeholder, which keeps credentials out of messages.
func (Credentials) String() string { return "[credentials]" }

// imageInfo describes a local image.
type imageInfo struct {
	id       string
	user     string
	setsHome bool     // its environment has HOME
	volumes  []string // paths for which the engine creates a volume
	caFiles  []string // certificate files that its environment names
	command  imageCommand
	path     string          // its PATH, or the engine's default
	ready    *pipeline.Ready // its HEALTHCHECK, if any
	// checkInterval is the time between the first checks of its HEALTHCHECK, or 0 for the default.
	checkInterval time.Duration
	// withPackages is the ID of the package image in which the job's commands run instead, if there is one.
	withPackages string
	// unavailable is set if the image could not be pulled and the job runs without it. It holds the reason.
	unavailable *fsm.Outcome
}

// imagesOf returns the images of all of the attempt's containers, with the job's first.
func imagesOf(t Task) []string {
	names := []string{t.Work.Spec.Image}
	for _, s := range t.Work.Spec.Services {
		names = append(names, s.Image)
	}
	for _, s := range t.Work.Spec.Steps {
		if s.Image != "" && s.Skip == "" {
			names = append(names, s.Image)
		}
	}
	if name := t.nodeImage(); name != "" {
		names = append(names, name)
	}
	names = append(names, t.actionImages()...)
	slices.Sort(names[1:])
	return slices.Compact(names)
}

// ensureImages makes all of the attempt's images available, concurrently. It returns failed if a required image is
// unavailable, and err if the engine cannot be reached. It does not repeat the pulls of an earlier call for the attempt,
// whose result is in prefetched.
func (d *Docker) ensureImages(
	ctx context.Context, t Task, prefetched map[string]imageInfo, hold *imagestore.Hold,
) (images map[string]imageInfo, failed *fsm.Outcome, err error) {
	names := imagesOf(t)
	infos, failures := make([]imageInfo, len(names)), make([]*fsm.Outcome, len(names))
	group, ctx := errgroup.WithContext(ctx)
	for i, name := range names {
		group.Go(func() (err error) {
			earlier, checked := prefetched[name]
			if failures[i] = earlier.unavailable; failures[i] != nil {
				return nil
			}
			request := d.imageRequest(t, name)
			request.Checked = checked
			var found image.InspectResponse
			found, failures[i], err = d.store.Ensure(ctx, request, hold)
			if failures[i] == nil && err == nil {
				infos[i], err = d.describeImage(ctx, found)
			}
			return err
		})
	}
	err = group.Wait()
	images = make(map[string]imageInfo, len(names))
	for i, name := range names {
		if failures[i] != nil {
			if name == t.nodeImage() {
				failures[i].Message += nodeImageHelp
				return nil, failures[i], nil
			}
			step, allowed := imageUsers(t, name)
			if !allowed {
				if step != "" {
					failures[i].Message = "step " + step + ": " + failures[i].Message
				}
				return nil, failures[i], nil
			}
			infos[i].unavailable = failures[i]
		}
		images[name] = infos[i]
	}
	return images, nil, err
}

// imageUsers determines the effect of an unavailable image. allowed is true if only steps with allow_failure and
// optional actions use the image. Otherwise step is the first step that requires the image, or empty if the job itself,
// an action or a service requires it.
func imageUsers(t Task, image string) (step string, allowed bool) {
	spec := t.Work.Spec
	if image == spec.Image || slices.ContainsFunc(spec.Services, func(s pipeline.Service) bool { return s.Image == image }) {
		return "", false
	}
	if slices.Contains(t.actionImages(), image) && !slices.Contains(dockerUse(spec).Optional, image) {
		return "", false
	}
	for _, s := range spec.Steps {
		if s.Image == image && s.Skip == "" && !s.AllowFailure {
			return s.Name, false
		}
	}
	return "", true
}

// imageRequest returns the attempt's request for an image.
func (d *Docker) imageRequest(t Task, name string) imagestore.Request {
	r := imagestore.Request{
		Name: name, Policy: pullPolicyOf(t.Work.Spec, name), FollowTag: namedByWorkflow(t.Work.Spec, name),
		Report: func(text string) { t.logf(d.cfg.LogLimit, "%s", text) },
	}
	if creds, ok := t.Registries[imagestore.RegistryOf(name)]; ok {
		r.Credentials = new(imagestore.Credentials(creds))
	}
	return r
}

// namedByWorkflow reports whether an image is a workflow's container, service or Docker action. GitHub's runner pulls
// those for each job, and a workflow has no key to ask for that.
func namedByWorkflow(job *pipeline.Job, image string) bool {
	isContainer := image == job.Image && !replacesRunner(job)
	isService := slices.ContainsFunc(job.Services, func(s pipeline.Service) bool { return s.Image == image })

	return job.Workflow != nil && (isContainer || isService || slices.Contains(dockerUse(job).Images, image))
}

// isRoot reports whether a value of USER means root.
func isRoot(user string) bool {
	name, _, _ := strings.Cut(user, ":")
	return name == "" || name == "0" || name == "root"
}

// Images returns the tags and digests of the engine's images.
func (d *Docker) Images(ctx context.Context) ([]string, error) { return d.store.Names(ctx) }

// NextImage returns the time of last use of the image that Tidy would remove next. ok is false if no image can be
// removed.
func (d *Docker) NextImage(ctx context.Context) (used time.Time, ok bool, err error) {
	return d.store.NextEviction(ctx)
}

// Tidy prunes images, least recently used first, until it has freed want bytes or no image can be removed. An image
// can be removed if narwhal pulled it, no container uses it, and it has no tag that narwhal did not request. freed
// is the sum of the images' reported sizes, although layers that other images share remain on disk.
func (d *Docker) Tidy(ctx context.Context, want int64) (freed int64, err error) {
	freed, err = d.store.Evict(ctx, want)
	return freed, errors.Join(err, d.nodeJS.Evict(time.Now().Add(-nodeJSMinAge)))
}

// newSharer returns nil if the node does not share images.
func (d *Docker) newSharer() *imageshare.Sharer {
	if d.cfg.Peers == nil {
		return nil
	}
	return imageshare.New(imageshare.Config{
		Self: d.cfg.Node, Peers: d.cfg.Peers, Engine: d.puller.Client, Dir: d.cfg.Dir, Log: d.log,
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
