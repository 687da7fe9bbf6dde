package imagebuild

// This file runs a program in a built image, for an action that has a Dockerfile.

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	v1 "github.com/google/go-containerregistry/pkg/v1"
)

// ErrProgramFailed is returned if the image was built, but Request.Program did not succeed.
var ErrProgramFailed = errors.New("the program failed")

// Program describes a process in an image.
type Program struct {
	Entrypoint string   `json:"entrypoint,omitempty"` // if set, it replaces the image's ENTRYPOINT and CMD
	Args       []string `json:"args,omitempty"`       // if set, they replace the image's CMD
	Dir        string   `json:"dir"`
	// Aliases maps further paths to the job's directories and sockets that appear there.
	Aliases map[string]string `json:"aliases,omitempty"`
}

// Argv returns the command line in an image with the given ENTRYPOINT and CMD.
func (p *Program) Argv(entrypoint, cmd []string) ([]string, error) {
	if p.Entrypoint != "" {
		entrypoint, cmd = []string{p.Entrypoint}, nil
	}
	if len(p.Args) > 0 {
		cmd = p.Args
	}
	if len(entrypoint)+len(cmd) == 0 {
		return nil, configErrorf(`the image has no ENTRYPOINT and no CMD; set "entrypoint" or "args"`)
	}
	return slices.Concat(entrypoint, cmd), nil
}

// runProgram runs the request's program in the image that build has just returned.
func (b *buildah) runProgram(ctx context.Context, image v1.Image) error {
	const container = "action"
	p := b.cfg.request.Program
	config, err := image.ConfigFile()
	if err != nil {
		return fmt.Errorf("read the built image: %w", err)
	}
	argv, err := p.Argv(config.Config.Entrypoint, config.Config.Cmd)
	if err != nil {
		return err
	}
	if output, ok := b.run(ctx, true, "from", "--pull-never", "--name="+container, builtImage); !ok {
		return fmt.Errorf("create the container: %s", lastLine(output))
	}

	args := []string{"run", "--isolation=chroot", sharedNetwork, "--workingdir=" + p.Dir,
		"--volume=" + jobDir + ":" + jobDir + ":rbind"}
	for _, alias := range slices.Sorted(maps.Keys(p.Aliases)) {
		args = append(args, "--volume="+p.Aliases[alias]+":"+alias)
	}
	args = slices.Concat(b.globalArgs(), args, []string{"--", container}, b.cfg.Launcher)
	if !b.step.Launch(ctx, args, b.env(), argv) {
		return ErrProgramFailed
	}
	return nil
}
