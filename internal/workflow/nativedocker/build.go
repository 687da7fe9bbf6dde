package nativedocker

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/codepr/narwhal/internal/job/imagebuild"
	"github.com/codepr/narwhal/internal/workflow/dockerinputs"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/nativecheckout"
	"github.com/codepr/narwhal/internal/workflow/steps"
	"github.com/codepr/narwhal/pipeline"
)

// maxSecret limits the size of a build's secret, in bytes. The builder passes it in a variable.
const maxSecret = 127 << 10

func inDir(dir, path string) string {
	if filepath.IsAbs(path) {
		return filepath.Clean(path)
	}
	return filepath.Join(dir, path)
}

func (r *Runner) build(ctx context.Context, step *steps.NativeStep) error {
	in, err := dockerinputs.ParseBuild(step.Inputs)
	if err = cmp.Or(err, in.CheckTags()); err != nil {
		return err
	}
	if r.Job.Docker.Builder == "" {
		return steps.Denied("it needs the image builder: " + r.Job.Docker.NoBuilder)
	}
	request, err := r.newRequest(step, in)
	if err != nil {
		return err
	}
	if err := r.addHelperLogins(ctx, step, request); err != nil {
		return err
	}
	secrets, err := r.addSecrets(&request.Build, step, in)
	if err != nil {
		return err
	}

	built, err := step.Build(ctx, steps.Process{
		Container: r.Job.Docker.Builder, Build: request, KeepLayers: in.Cached, Env: append(step.Env, secrets...),
	})
	if err != nil {
		return err
	}
	setOutputs(step.Outputs, in, built)
	return createCacheDirs(step, in.CacheDirs)
}

// createCacheDirs creates the directories of caches that are not exported, because a later step often moves them.
func createCacheDirs(step *steps.NativeStep, dirs []string) error {
	for _, dir := range dirs {
		if err := os.MkdirAll(inDir(step.GitHub.Get("workspace").String(), dir), 0o755); err != nil {
			return fmt.Errorf("cache-to: %w", err)
		}
	}
	return nil
}

func (r *Runner) newRequest(step *steps.NativeStep, in *dockerinputs.Build) (*imagebuild.Request, error) {
	r.files.Lock()
	defer r.files.Unlock()
	dir, file, err := r.sources(step, in)
	if err != nil {
		return nil, err
	}
	b := steps.BuildOf(dir, file)
	b.Target, b.Platforms, b.Labels, b.Tags, b.Push, b.NoCache = in.Target, in.Platforms, in.Labels, in.Tags, in.Push, in.NoCache
	b.Args = make(map[string]string)
	for _, arg := range in.Args {
		name, value, hasValue := strings.Cut(arg, "=")
		if !hasValue {
			value = step.Getenv(name)
		}
		if hasValue || value != "" {
			b.Args[name] = value
		}
	}

	request := &imagebuild.Request{
		Build: b, ByDigest: in.ByDigest, Annotations: in.Annotations, IndexAnnotations: in.IndexAnnotations,
		Cache: steps.CacheName(in.Context, in.File, in.Target, strings.Join(in.Platforms, ","), r.Job.Contexts.Get("matrix").Indented()),
	}
	for _, p := range r.Job.Ports {
		port := ":" + strconv.Itoa(p.Local)
		request.Local = append(request.Local, "localhost"+port, "127.0.0.1"+port)
	}
	request.Logins, err = configOf(step).logins()
	return request, err
}

// sources returns the absolute paths of the context and the Dockerfile.
func (r *Runner) sources(step *steps.NativeStep, in *dockerinputs.Build) (dir, file string, err error) {
	base, advice := step.GitHub.Get("workspace").String(), "check the path, and that an earlier step checks out the repository"
	dir = inDir(base, in.Context)
	if in.OfCommit {
		if base, err = nativecheckout.BuildContext(r.Job.Checkout); err != nil {
			return "", "", err
		}
		dir = filepath.Join(base, in.Context)
		base, advice = dir, `the context is the build's commit, so add "context: ." to use the workspace`
	}
	if file = filepath.Join(dir, "Dockerfile"); in.File != "" {
		file = inDir(base, in.File)
	}

	for _, path := range []string{dir, file} {
		switch info, err := os.Stat(path); {
		case !slices.ContainsFunc(r.Job.Docker.Shared, func(shared string) bool { return pipeline.IsWithin(path, shared) }):
			return "", "", fmt.Errorf("the builder cannot read %s; use a path in the workspace or in RUNNER_TEMP", path)
		case err != nil || info.IsDir() != (path == dir):
			return "", "", fmt.Errorf("the context or the Dockerfile %s does not exist; %s", path, advice)
		}
	}
	return dir, file, nil
}

// addSecrets adds the secrets of all three inputs to b, and returns the variables that hold them.
func (r *Runner) addSecrets(b *pipeline.ImageBuild, step *steps.NativeStep, in *dockerinputs.Build) (env []string, err error) {
	values := maps.Clone(in.Secrets)
	for _, value := range values {
		r.Mask(value)
	}
	for id, name := range in.SecretEnvs {
		values[id] = step.Getenv(name)
	}
	for id, path := range in.SecretFiles {
		data, err := os.ReadFile(inDir(step.GitHub.Get("workspace").String(), path))
		if err != nil {
			return nil, fmt.Errorf("secret-files: %w", err)
		}
		values[id] = string(data)
	}

	b.Secrets = make(map[string]string)
	for i, id := range slices.Sorted(maps.Keys(values)) {
		if len(values[id]) > maxSecret || !utf8.ValidString(values[id]) || strings.ContainsRune(values[id], 0) {
			return nil, fmt.Errorf("the secret %s must be text of at most %d KiB; encode binary data with base64", id, maxSecret>>10)
		}
		b.Secrets[id] = "NARWHAL_BUILD_SECRET_" + strconv.Itoa(i)
		env = append(env, b.Secrets[id]+"="+values[id])
	}
	return env, nil
}

func setOutputs(outputs map[string]string, in *dockerinputs.Build, built imagebuild.Result) {
	metadata := map[string]string{
		"containerimage.digest": built.Digest, "containerimage.config.digest": built.ID, "image.name": strings.Join(in.Tags, ","),
	}
	maps.DeleteFunc(metadata, func(_, value string) bool { return value == "" })
	outputs["digest"], outputs["imageid"] = built.Digest, cmp.Or(built.ID, built.Digest)
	outputs["metadata"] = expr.Strings(metadata).Indented()
}
