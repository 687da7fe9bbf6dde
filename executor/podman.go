package executor

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/internal/lib/engineclient"
	"github.com/codepr/narwhal/internal/lib/errmark"
)

// This file handles the differences of Podman's Docker-compatible API. `make test-podman` tests it.

// isPodman reads a header of the ping response, which the client omits. Podman takes seconds to report its version.
func isPodman(ctx context.Context, api *engineclient.Conn) (bool, error) {
	host, isTCP := strings.CutPrefix(api.DaemonHost(), "tcp://")
	if !isTCP {
		host = client.DummyHost
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodHead, "http://"+host+"/_ping", nil)
	if err != nil {
		return false, err
	}
	resp, err := api.Transport.RoundTrip(req)
	if err != nil {
		return false, err
	}
	return resp.Header.Get("Libpod-Api-Version") != "", resp.Body.Close()
}

// isConflict reports whether a container's name is in use, or its state does not allow the call. Podman responds with
// status 500 where Docker sends 409.
func isConflict(err error) bool {
	return errdefs.IsConflict(err) ||
		isEngineError(err) && errmark.Contains(err, "that name is already in use", "container state improper")
}

// adaptToPodman changes a container's settings, so that Podman confines it as Docker would. It writes a file to dir,
// or to the temporary directory if dir is empty. The caller must call cleanup after it has created the container.
func adaptToPodman(host *container.HostConfig, user, dir string) (cleanup func(), err error) {
	if err := checkPodmanMounts(host.Mounts); err != nil {
		return nil, err
	}
	if host.Privileged {
		return func() {}, nil
	}
	if !isRoot(user) {
		host.CapAdd = nil // Podman gives these to every user, and Docker only to root
	}
	// Podman's default profile allows user namespaces, and it reads other profiles only from files.
	i := slices.IndexFunc(host.SecurityOpt, func(option string) bool { return strings.HasPrefix(option, seccompOption) })
	if i < 0 {
		option, err := seccompAllowing(nil)
		if err != nil {
			return nil, err
		}
		i, host.SecurityOpt = len(host.SecurityOpt), append(host.SecurityOpt, option)
	}
	file, err := os.CreateTemp(dir, "narwhal-seccomp-*.json")
	if err != nil {
		return nil, err
	}
	cleanup = func() { os.Remove(file.Name()) }
	_, err = file.WriteString(strings.TrimPrefix(host.SecurityOpt[i], seccompOption))
	if err := errors.Join(err, file.Close()); err != nil {
		cleanup()
		return nil, err
	}
	host.SecurityOpt[i] = seccompOption + file.Name()
	return cleanup, nil
}

var errPodmanMount = errdefs.ErrInvalidArgument.WithMessage("Podman cannot mount the path")

// checkPodmanMounts rejects paths that Podman would misread. It joins a mount's fields with commas and parses the
// result, so an image with VOLUME "/x,type=bind,source=/" would get the host's files.
func checkPodmanMounts(mounts []mount.Mount) error {
	for _, m := range mounts {
		for _, path := range []string{m.Source, m.Target} {
			if strings.ContainsAny(path, ",\"\r\n") {
				return fmt.Errorf("%w %q; remove its commas, quotes and line breaks, or use Docker", errPodmanMount, path)
			}
		}
	}
	return nil
}
