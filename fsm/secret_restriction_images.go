package fsm

// This file restricts secrets to plugin images.

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/distribution/reference"

	"github.com/codepr/narwhal/pipeline"
)

const maxImages = 50

// LimitsImages reports whether r restricts a secret to plugin images. r may be nil.
func (r *Restriction) LimitsImages() bool { return r != nil && len(r.Images) > 0 }

// ParseImages validates the images of a restriction, and returns their full names, such as docker.io/plugins/s3. A name
// keeps its digest, or else its tag.
func ParseImages(images []string) (full []string, err error) {
	if len(images) > maxImages {
		return nil, fmt.Errorf("images: got %d images; the limit is %d", len(images), maxImages)
	}
	for _, image := range images {
		ref, err := reference.ParseNormalizedNamed(strings.TrimSpace(image))
		if err != nil {
			return nil, fmt.Errorf("images: invalid image %.80q: use a lower-case name without wildcards, such as "+
				"plugins/s3, plugins/s3:1.4 or plugins/s3@sha256:…", image)
		}
		name := ref.String()
		if !reference.IsNameOnly(ref) {
			name = pipeline.ImageName(name)
		}
		if !slices.Contains(full, name) {
			full = append(full, name)
		}
	}
	return full, nil
}

func describeImages(images []string) string {
	if len(images) == 1 {
		return "the plugin " + images[0]
	}
	return "the plugins " + strings.Join(images, ", ")
}

// admitsImage reports whether an image is one of r.Images. An entry without a tag or digest admits any. If the image has
// both a tag and a digest, only the digest counts, because the engine ignores the tag.
func (r *Restriction) admitsImage(image string) bool {
	ref, err := reference.ParseDockerRef(image)
	return err == nil && (slices.Contains(r.Images, ref.Name()) || slices.Contains(r.Images, ref.String()))
}

// imageRefusal returns the rule that withholds a secret with a restriction to images from a job, or "". name is the
// job's name for the secret. r may be nil.
func (r *Restriction) imageRefusal(job *pipeline.Job, name string) string {
	if !r.LimitsImages() {
		return ""
	}
	reason := whyShared(job, name)
	for i := 0; i < len(job.Steps) && reason == ""; i++ {
		if step := &job.Steps[i]; step.Skip == "" && slices.Contains(step.SecretNames(), name) {
			if reason = r.whyStepRefused(step); reason != "" {
				reason = "step " + step.Name + " " + reason
			}
		}
	}
	if reason == "" {
		return ""
	}
	return "secret " + name + " is restricted to " + describeImages(r.Images) + ", but " + reason
}

// whyShared describes a use of the secret outside a step, or returns "".
func whyShared(job *pipeline.Job, name string) string {
	for _, s := range job.Services {
		if slices.Contains(slices.Collect(maps.Values(s.SecretEnv)), name) {
			return "service " + s.Name + " uses it"
		}
	}
	if slices.Contains(job.SharedSecretNames(), name) {
		return `the job gives it to all steps; move it to the "settings" of the plugin`
	}
	return ""
}

// whyStepRefused returns the rest of a sentence about a step that could run other code than that of r.Images, or "".
func (r *Restriction) whyStepRefused(step *pipeline.Step) string {
	const remove = ", which can change the code that the plugin runs; remove it"
	switch c := step.Container; {
	case step.Plugin == nil:
		return `is not a plugin; use the secret in the "settings" of a plugin`
	case !r.admitsImage(step.Image):
		return "uses the image " + pipeline.ImageName(step.Image)
	case len(step.Env)+len(step.SecretEnv) > 0, step.Runtime != nil && len(step.Runtime.Env) > 0:
		return `has "env"` + remove
	case c != nil && len(c.Entrypoint) > 0:
		return `has "entrypoint"` + remove
	case c != nil && c.User != "":
		return `has "user"` + remove
	case step.Host != nil && len(step.Host.Volumes) > 0:
		return `has "volumes"` + remove
	}
	return ""
}
