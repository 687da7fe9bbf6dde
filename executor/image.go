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
	"github.com/docker/docker/api/types/image"
	"github.com/docker/docker/client"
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
// unavailable, and err if the engine cannot be reached.
func (d *Docker) ensureImages(ctx context.Context, t Task, hold *imageHold) (images map[string]imageInfo, failed *fsm.Outcome, err error) {
	names := imagesOf(t)
	infos, failures := make([]imageInfo, len(names)), make([]*fsm.Outcome, len(names))
	group, ctx := errgroup.WithContext(ctx)
	for i, name := range names {
		group.Go(func() (err error) {
			infos[i], failures[i], err = d.ensureImage(ctx, t, name, hold)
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
// credentials that the registry accepted.
func (d *Docker) ensureImage(ctx context.Context, t Task, name string, hold *imageHold) (imageInfo, *fsm.Outcome, error) {
	policy, refused := d.pullPolicy(t, name)
	if refused != nil {
		return imageInfo{}, refused, nil
	}
	host := registryOf(name)
	creds, hasCreds := t.Registries[host]
	found, err := d.inspectImage(ctx, name, hold)
	if err != nil && !errdefs.IsNotFound(err) {
		return imageInfo{}, invalidNameOutcome(name, err), ignoreInvalidName(err)
	}
	present := err == nil
	if err := d.markPrivateImages(ctx); err != nil {
		return imageInfo{}, nil, err
	}
	if present && policy != PullAlways && d.store.allows(found.id, creds.hash(host)) {
		d.store.markUsed(found.id, time.Now())
		return found, nil, nil
	}
	if policy == PullNever {
		return imageInfo{}, d.notPulledOutcome(name), nil
	}
	if hasCreds {
		if err := d.intents.begin(name, found.id); err != nil {
			return imageInfo{}, nil, err
		}
	}
	pulled, failed, err := d.pullAndRecord(ctx, t, name, found.id, hold)
	if hasCreds && ctx.Err() == nil { // if ctx has ended, the pull may still be running
		// The engine may have the image even if the pull failed.
		recordErr := d.markPrivateImages(ctx)
		if recordErr == nil {
			recordErr = d.intents.end(name)
		}
		err = errors.Join(err, recordErr)
	}
	return pulled, failed, err
}

// pullAndRecord pulls the image, and records its ID and the credentials that give access to it.
func (d *Docker) pullAndRecord(ctx context.Context, t Task, name, before string, hold *imageHold) (imageInfo, *fsm.Outcome, error) {
	host := registryOf(name)
	creds, hasCreds := t.Registries[host]
	if failed, err := d.pullShared(ctx, t, name, creds, hasCreds); failed != nil || err != nil {
		return imageInfo{}, failed, err
	}
	found, err := d.inspectImage(ctx, name, hold)
	if err != nil {
		return imageInfo{}, nil, err
	}
	entry := imageRecord{Names: []string{name}, Pulled: found.id != before, Private: hasCreds, Used: time.Now()}
	return found, nil, d.store.add(found.id, entry, creds.hash(host))
}

// pullShared pulls the image, or waits for a pull that another attempt started.
func (d *Docker) pullShared(ctx context.Context, t Task, name string, creds Credentials, hasCreds bool) (*fsm.Outcome, error) {
	t.logf(d.cfg.LogLimit, "pulling image %s", name)
	start := time.Now()
	key := fmt.Sprintf("%s %x", name, creds.hash(""))
	defer d.pullWaiters.join(key, &t)()
	// All attempts with the same image and credentials share one pull. It continues if the attempt that started it
	// is stopped, because others may be waiting. An attempt with other credentials makes its own request after the
	// current pull ends, so layers are not downloaded twice.
	pulled := d.pulls.DoChan(key, func() (any, error) {
		defer d.pullLocks.lock(name)()
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), pullTimeout)
		defer cancel()
		options := image.PullOptions{}
		if hasCreds {
			options.RegistryAuth = authHeader(creds, registryOf(name))
		}
		return nil, d.pull(ctx, name, options, func(text string) { d.pullWaiters.report(key, d.cfg.LogLimit, text) })
	})
	var err error
	select {
	case result := <-pulled:
		err = result.Err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if client.IsErrConnectionFailed(err) {
		return nil, err
	}
	if err != nil {
		o := fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseImagePull, Message: fmt.Sprintf("pull image %s: %v", name, err)}
		o.Permanent = isPermanentPullError(err)
		switch {
		case errdefs.IsInvalidArgument(err):
			o.Cause = fsm.CauseConfig
		case d.cfg.SignIn != "" && isAuthError(err):
			o.Message += fmt.Sprintf("; add credentials with `%s %s`", d.cfg.SignIn, registryOf(name))
		}
		return &o, nil
	}
	t.logf(d.cfg.LogLimit, "pulled image %s in %s", name, time.Since(start).Round(100*time.Millisecond))
	return nil, nil
}

// isAuthError reports whether the registry requires or rejected credentials. The engine passes on only the error's
// text.
func isAuthError(err error) bool {
	return errorContains(err, "unauthorized", "denied", "no basic auth credentials", "authentication required")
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
