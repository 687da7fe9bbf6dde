package executor

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/fsm"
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
const IdentityTokenUser = "<token>"

// String returns a placeholder, which keeps credentials out of messages.
func (Credentials) String() string { return "[credentials]" }

// credentialHash identifies credentials for one registry without holding the password.
type credentialHash [sha256.Size]byte

func (c Credentials) hash(host string) credentialHash {
	return sha256.Sum256([]byte(host + "\x00" + c.Username + "\x00" + c.Password))
}

// imageInfo describes a local image.
type imageInfo struct {
	id       string
	user     string
	setsHome bool     // its environment has HOME
	volumes  []string // paths for which the engine creates a volume
	caFiles  []string // certificate files that its environment names
	command  imageCommand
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
	slices.Sort(names[1:])
	return slices.Compact(names)
}

// ensureImages makes all of the attempt's images available, concurrently. It returns failed if a required image is
// unavailable, and err if the engine cannot be reached. It does not repeat the pulls of an earlier call for the attempt,
// whose result is in prefetched.
func (d *Docker) ensureImages(
	ctx context.Context, t Task, prefetched map[string]imageInfo, hold *imageHold,
) (images map[string]imageInfo, failed *fsm.Outcome, err error) {
	names := imagesOf(t)
	infos, failures := make([]imageInfo, len(names)), make([]*fsm.Outcome, len(names))
	group, ctx := errgroup.WithContext(ctx)
	for i, name := range names {
		group.Go(func() (err error) {
			earlier, checked := prefetched[name]
			if failures[i] = earlier.unavailable; failures[i] == nil {
				infos[i], failures[i], err = d.ensureImage(ctx, t, name, checked, hold)
			}
			return err
		})
	}
	err = group.Wait()
	images = make(map[string]imageInfo, len(names))
	for i, name := range names {
		if failures[i] != nil {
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

// imageUsers determines the effect of an unavailable image. allowed is true if only steps with allow_failure use the
// image. Otherwise step is the first step that requires the image, or empty if the job itself or a service requires
// it.
func imageUsers(t Task, image string) (step string, allowed bool) {
	spec := t.Work.Spec
	if image == spec.Image || slices.ContainsFunc(spec.Services, func(s pipeline.Service) bool { return s.Image == image }) {
		return "", false
	}
	for _, s := range spec.Steps {
		if s.Image == image && s.Skip == "" && !s.AllowFailure {
			return s.Name, false
		}
	}
	return "", true
}

// ensureImage makes one image available. A local image that was pulled with credentials is used only if the job has
// credentials that the registry accepted. checked is true if the pull policy was already applied for this attempt.
func (d *Docker) ensureImage(
	ctx context.Context, t Task, name string, checked bool, hold *imageHold,
) (imageInfo, *fsm.Outcome, error) {
	policy, refused := d.pullPolicy(t, name)
	switch {
	case refused != nil:
		return imageInfo{}, refused, nil
	case checked && policy == PullAlways:
		policy = PullIfNotPresent
	case !checked && policy == PullNever && pullPolicyOf(t.Work.Spec, name) == pipeline.PullAlways:
		t.logf(d.cfg.LogLimit, `image %s has "pull: always", but the node's pull policy is "never"`, name)
	}
	request := newImageRequest(t, name, func(text string) { t.logf(d.cfg.LogLimit, "%s", text) })
	found, allowed, err := d.localImage(ctx, request, hold)
	switch {
	case err != nil:
		return imageInfo{}, invalidNameOutcome(name, err), ignoreInvalidName(err)
	case allowed && policy != PullAlways:
		d.store.markUsed(found.id, time.Now())
		return found, nil, nil
	case policy == PullNever:
		return imageInfo{}, d.notPulledOutcome(name), nil
	}
	request.before = found.id
	if failed, err := d.pullShared(ctx, request); failed != nil || err != nil {
		return imageInfo{}, failed, err
	}
	if found, allowed, err = d.localImage(ctx, request, hold); err == nil && !allowed {
		return imageInfo{}, d.pullFailure(name, errors.New("it was removed or replaced right after the pull")), nil
	}
	return found, nil, err
}

// localImage looks up the requested image. allowed is true if it is present and the job may use it.
func (d *Docker) localImage(
	ctx context.Context, r *imageRequest, hold *imageHold,
) (found imageInfo, allowed bool, err error) {
	found, err = d.inspectImage(ctx, r.name, hold)
	if err != nil && !errdefs.IsNotFound(err) {
		return found, false, err
	}
	if err := d.markPrivateImages(ctx); err != nil {
		return found, false, err
	}
	return found, found.id != "" && d.store.allows(found.id, r.creds), nil
}

// invalidNameOutcome returns an outcome if the engine rejected the image name as invalid, and nil otherwise.
func invalidNameOutcome(name string, err error) *fsm.Outcome {
	if !errdefs.IsInvalidArgument(err) {
		return nil
	}
	return &fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseConfig, Message: fmt.Sprintf("image %q: %v", name, err)}
}

func ignoreInvalidName(err error) error {
	if errdefs.IsInvalidArgument(err) {
		return nil
	}
	return err
}

// inspectImage looks up a local image and adds it to hold.
func (d *Docker) inspectImage(ctx context.Context, name string, hold *imageHold) (imageInfo, error) {
	d.pruneMu.RLock()
	defer d.pruneMu.RUnlock()
	found, err := d.api.ImageInspect(ctx, name)
	if err != nil {
		return imageInfo{}, fmt.Errorf("inspect image: %w", err)
	}
	hold.add(found.ID)
	info := imageInfo{id: found.ID}
	if found.Config != nil {
		info.user, info.caFiles = found.Config.User, caFiles(found.Config.Env)
		info.command = imageCommand{found.Config.Entrypoint, found.Config.Cmd, found.Config.WorkingDir}
		info.setsHome = slices.ContainsFunc(found.Config.Env, func(entry string) bool {
			return strings.HasPrefix(entry, "HOME=") && entry != "HOME="
		})
		for path := range found.Config.Volumes {
			info.volumes = append(info.volumes, path)
		}
		slices.Sort(info.volumes)
	}
	return info, nil
}

// isRoot reports whether a value of USER means root.
func isRoot(user string) bool {
	name, _, _ := strings.Cut(user, ":")
	return name == "" || name == "0" || name == "root"
}

// registryOf returns the registry host of an image name. As in Docker, the first component is a host if it contains
// a dot or colon, or is "localhost".
func registryOf(name string) string {
	host, _, hasSlash := strings.Cut(name, "/")
	if !hasSlash || !strings.ContainsAny(host, ".:") && host != "localhost" {
		return "docker.io"
	}
	return host
}
