package executor

// This file sends secrets to the standard input of a sidecar. The engine stores a container's settings on disk, but not
// its input.

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/docker/docker/api/types/container"

	"github.com/codepr/narwhal/internal/imagebuild"
)

func jsonInput[T imagebuild.Config](v *T) []byte {
	data, _ := json.Marshal(v) // cannot fail: the types hold only strings, numbers, lists and maps
	return data
}

// createAndStart starts a sidecar, and sends its input if it has any.
func (d *Docker) createAndStart(ctx context.Context, s *attemptSetup, spec containerSpec) error {
	spec.config.OpenStdin, spec.config.StdinOnce = spec.input != nil, spec.input != nil
	id, err := d.create(ctx, s, spec)
	if err != nil {
		return err
	}
	if spec.input == nil {
		return d.api.ContainerStart(ctx, id, container.StartOptions{})
	}
	ctx, cancel := context.WithTimeout(ctx, d.cfg.Answer)
	defer cancel()
	stdin, err := d.api.ContainerAttach(ctx, id, container.AttachOptions{Stream: true, Stdin: true})
	if err != nil {
		return fmt.Errorf("attach to the container: %w", err)
	}
	defer stdin.Close()
	defer context.AfterFunc(ctx, stdin.Close)()
	if err := d.api.ContainerStart(ctx, id, container.StartOptions{}); err != nil {
		return err
	}
	if _, err := stdin.Conn.Write(spec.input); err != nil {
		return fmt.Errorf("send secrets to the container: %w", err)
	}
	return nil
}
