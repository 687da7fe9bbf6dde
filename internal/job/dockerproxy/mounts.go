package dockerproxy

// This file changes the mounts of a new container. The engine creates missing volumes without labels, so the proxy
// requests them explicitly.

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/internal/lib/engineclient"
)

// engineAPI is the part of the engine's API that the proxy calls itself.
type engineAPI interface {
	// createVolume creates a volume. It does not change an existing one.
	createVolume(ctx context.Context, options client.VolumeCreateOptions) error
	// imageVolumes returns the VOLUME paths of an image, or an error if the image is not present.
	imageVolumes(ctx context.Context, image string) (map[string]struct{}, error)
	// running returns the running containers that have a label, as KEY=VALUE.
	running(ctx context.Context, label string) ([]container.Summary, error)
}

type engineClient struct{ api *engineclient.Conn }

func newEngineClient(socket string) (engineClient, error) {
	api, err := engineclient.Connect("unix://"+socket, nil, 0)
	return engineClient{api}, err
}

func (c engineClient) createVolume(ctx context.Context, options client.VolumeCreateOptions) error {
	_, err := c.api.VolumeCreate(ctx, options)
	return err
}

func (c engineClient) imageVolumes(ctx context.Context, image string) (map[string]struct{}, error) {
	found, err := c.api.ImageInspect(ctx, image)
	if err != nil || found.Config == nil {
		return nil, err
	}
	return found.Config.Volumes, nil
}

// hostConfig has the fields of a container's HostConfig that decide which volumes the engine creates.
type hostConfig struct {
	Binds        []string
	Mounts       []struct{ Target string }
	Tmpfs        map[string]string
	VolumesFrom  []string
	VolumeDriver string
}

func (p *proxy) editContainer(ctx context.Context, body object) error {
	host, err := get[hostConfig](body, "HostConfig")
	if err != nil {
		return err
	}
	anonymous, err := p.anonymousVolumes(ctx, body, host)
	if err != nil {
		return err
	}
	return errors.Join(p.addLabel(body), updateObject(body, "HostConfig", func(config object) error {
		return errors.Join(
			p.addGatewayBindings(config),
			update(config, "Binds", func(binds []string) ([]string, error) {
				return binds, p.editBinds(ctx, binds, host.VolumeDriver)
			}),
			update(config, "Mounts", func(mounts []object) ([]object, error) {
				mounts = append(mounts, anonymous...)
				return mounts, p.editMounts(mounts)
			}),
		)
	}))
}

// editBinds translates the host paths in entries of the form SOURCE:TARGET[:OPTIONS], and creates the named volumes.
func (p *proxy) editBinds(ctx context.Context, binds []string, driver string) error {
	for i, bind := range binds {
		switch source, rest, ok := strings.Cut(bind, ":"); {
		case !ok || source == "":
		case path.IsAbs(source):
			host, readOnly := p.hostPath(source)
			if target, options, _ := strings.Cut(rest, ":"); readOnly {
				rest = target + ":" + withReadOnly(options)
			}
			binds[i] = host + ":" + rest
		default:
			labels := map[string]string{p.cfg.Label: p.cfg.Value}
			if err := p.engine.createVolume(ctx, client.VolumeCreateOptions{Name: source, Driver: driver, Labels: labels}); err != nil {
				return fmt.Errorf("create volume %s: %w", source, err)
			}
		}
	}
	return nil
}

// editMounts translates the sources of bind mounts, and labels the volumes that do not exist yet.
func (p *proxy) editMounts(mounts []object) error {
	for _, m := range mounts {
		kind, err := get[mount.Type](m, "Type")
		switch kind {
		case mount.TypeBind:
			err = p.editBindMount(m)
		case mount.TypeVolume:
			err = updateObject(m, "VolumeOptions", p.addLabel)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (p *proxy) editBindMount(m object) error {
	var readOnly bool
	err := update(m, "Source", func(source string) (host string, _ error) {
		host, readOnly = p.hostPath(source)
		return host, nil
	})
	if err != nil || !readOnly {
		return err
	}
	return update(m, "ReadOnly", func(bool) (bool, error) { return true, nil })
}

// anonymousVolumes returns a mount for each volume path of the container or its image that has no mount. Without a
// label, such a volume would remain if the job removed only its container.
func (p *proxy) anonymousVolumes(ctx context.Context, body object, host hostConfig) (mounts []object, err error) {
	image, errImage := get[string](body, "Image")
	own, errVolumes := get[map[string]struct{}](body, "Volumes")
	if err := errors.Join(errImage, errVolumes); err != nil || len(host.VolumesFrom) > 0 || host.VolumeDriver != "" {
		return nil, err // a mount would override the other container's volume, or ignore the driver
	}
	inherited, _ := p.engine.imageVolumes(ctx, image) // the engine reports a missing image in its own response
	mounted := host.targets()
	for _, target := range slices.Concat(slices.Sorted(maps.Keys(own)), slices.Sorted(maps.Keys(inherited))) {
		if target = path.Clean(target); path.IsAbs(target) && !mounted[target] {
			mounted[target] = true
			quoted, _ := json.Marshal(target) // strings always encode
			mounts = append(mounts, object{"Type": json.RawMessage(`"volume"`), "Target": quoted})
		}
	}
	return mounts, nil
}

// targets returns the set of the container's paths that have a mount.
func (h hostConfig) targets() map[string]bool {
	set := make(map[string]bool)
	for _, bind := range h.Binds {
		parts := strings.Split(bind, ":")
		set[path.Clean(parts[min(1, len(parts)-1)])] = true
	}
	for _, m := range h.Mounts {
		set[path.Clean(m.Target)] = true
	}
	for target := range h.Tmpfs {
		set[path.Clean(target)] = true
	}
	return set
}
