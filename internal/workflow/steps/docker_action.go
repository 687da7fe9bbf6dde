package steps

// This file runs the actions that have an image or a Dockerfile.

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"

	"github.com/codepr/narwhal/internal/job/engine/enginesocket"
	"github.com/codepr/narwhal/internal/job/imagebuild"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/pipeline"
)

// Docker describes the engine and the further containers that a job's steps can use.
type Docker struct {
	// Socket is the socket of the host's engine. Private is true if the job has a private engine instead, which starts at
	// the first connection. If the job has neither, NoEngine says why, and what to do; it can be empty if the steps run on
	// the host.
	Socket  string `json:"socket,omitempty"`
	Private bool   `json:"private,omitempty"`
	// PrivateSocket is the path at which all of the job's containers have the socket of the private engine.
	PrivateSocket string `json:"private_socket,omitempty"`
	// Expected is true if the plan has found a step that uses the private engine.
	Expected bool   `json:"expected,omitempty"`
	NoEngine string `json:"no_engine,omitempty"`
	// Builder is the name of the builder's step container. If the job has none, NoBuilder says why, and what to do.
	Builder   string   `json:"builder,omitempty"`
	NoBuilder string   `json:"no_builder,omitempty"`
	Layers    string   `json:"layers,omitempty"` // the directory that the builder has as imagebuild.LayersDir
	Shared    []string `json:"shared,omitempty"` // the directories that all of the job's containers have

	Containers []Container `json:"containers,omitempty"`
}

// Container is a step container for a Docker action.
type Container struct {
	Name       string   `json:"name"`
	Image      string   `json:"image"`
	Entrypoint []string `json:"entrypoint,omitempty"` // of the image, like Cmd
	Cmd        []string `json:"cmd,omitempty"`
	// Missing says why the image could not be pulled. The container then does not exist, and has no Name.
	Missing string `json:"missing,omitempty"`
}

// GitHubDir is the directory in which Docker actions expect the job's directories.
const GitHubDir = "/github"

// runDocker runs a stage of a Docker action.
func (r *runner) runDocker(ctx context.Context, c *call, with, inputs expr.Value) Result {
	p := Process{Dir: r.Workspace, Command: c.Uses}
	program, env, err := r.dockerProgram(c, inputs)
	if image, ok := c.action.RegistryImage(); err == nil && ok {
		err = r.useContainer(c, &p, image, program)
	} else if err == nil {
		err = r.useBuilder(c, &p, program)
	}
	if err != nil {
		return r.fail(c, fmt.Errorf("%s: %w", c.Uses, err))
	}
	return r.runActionProcess(ctx, c, p, env, with)
}

// dockerProgram returns the process of a stage, and its variables. They include none of the job's image.
func (r *runner) dockerProgram(c *call, inputs expr.Value) (*imagebuild.Program, map[string]string, error) {
	a, home := c.action, filepath.Join(r.job.Temp, "_github_home")
	scope := expr.Scope{Contexts: c.scope.Contexts.With("inputs", inputs)}
	p := &imagebuild.Program{
		Entrypoint: [...]string{
			mainStage: cmp.Or(a.Entrypoint, inputs.Get("entrypoint").String()), preStage: a.Pre, postStage: a.Post,
		}[c.stage],
		Args: splitWords(inputs.Get("args").String()), Dir: r.Workspace,
		Aliases: map[string]string{
			GitHubDir + "/workspace": r.Workspace, GitHubDir + "/home": home, GitHubDir + "/workflow": filepath.Dir(r.eventPath()),
		},
	}
	args, errArgs := scope.Expand(a.Args)
	if !args.IsNull() {
		p.Args = nil
		for _, arg := range args.Items() {
			p.Args = append(p.Args, arg.String())
		}
	}
	defaults, errEnv := expandStrings(scope, a.Env, "runs.env")
	env := map[string]string{"CI": "true"}
	for name, value := range defaults.Fields() {
		env[name] = value.String()
	}
	maps.Copy(env, r.stepVariables(c))
	delete(env, "PATH")
	if env["USER"] == r.baseEnv["USER"] { // in narwhal.yml, the env context has the job's defaults
		delete(env, "USER")
	}
	env["HOME"] = home
	addActionVariables(env, c, inputs)
	_ = errors.Join(os.MkdirAll(home, 0o777), os.Chmod(home, 0o777)) // few actions need it; the image may have any user
	return p, env, cmp.Or(inKey("runs.args", errArgs), errEnv)
}

// useContainer makes p run in a container of the image. A step keeps its container, and shares one only if none is unused.
func (r *runner) useContainer(c *call, p *Process, image string, program *imagebuild.Program) (err error) {
	all := r.job.Docker.Containers
	for i, taken := 0, c.container == nil; taken && i < len(all); i++ {
		if all[i].Image == image {
			c.container = &all[i]
			_, taken = r.usedContainers.LoadOrStore(all[i].Name, true)
		}
	}
	switch {
	case r.job.Docker.Shared == nil:
		return unsupportedError{errors.New("this node runs jobs as plain processes, and a Docker action needs a container; " +
			"run the job on a node with Docker")}
	case c.container == nil:
		return unsupportedError{fmt.Errorf("the job has no container of %s, because its plan does not have that image; "+
			"if a step creates or changes the action, commit it to the repository", image)}
	case c.container.Missing != "":
		return errors.New(c.container.Missing)
	}
	p.Container, p.Aliases = c.container.Name, program.Aliases
	p.Argv, err = program.Argv(c.container.Entrypoint, c.container.Cmd)
	return err
}

// useBuilder makes p build the action's Dockerfile, and run in the result.
func (r *runner) useBuilder(c *call, p *Process, program *imagebuild.Program) error {
	file := filepath.Join(c.action.dir, c.action.Image)
	if r.job.Docker.Builder == "" {
		return Denied("an action with a Dockerfile needs the image builder: " + r.job.Docker.NoBuilder)
	}
	if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() {
		return fmt.Errorf("it has no file %s, which its action.yml names", c.action.Image)
	}

	if socket := r.job.Docker.PrivateSocket; socket != "" {
		program.Aliases[enginesocket.StandardPath] = socket
	}
	p.Container, p.KeepLayers = r.job.Docker.Builder, true
	p.Build = &imagebuild.Request{Build: BuildOf(filepath.Dir(file), file), Cache: CacheName(file), Program: program}
	return nil
}

// BuildOf returns the build of a context and a Dockerfile with absolute paths, for Process.Build.
func BuildOf(context, file string) pipeline.ImageBuild {
	return pipeline.ImageBuild{Context: strings.TrimPrefix(context, "/"), File: strings.TrimPrefix(file, "/")}
}

// CacheName returns the name of the layer cache of the builds that have the same identity.
func CacheName(identity ...string) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", identity))
	return hex.EncodeToString(sum[:16])
}
