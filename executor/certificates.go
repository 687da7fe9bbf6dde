package executor

import (
	"archive/tar"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/internal/lib/engineclient"
	"github.com/codepr/narwhal/internal/lib/tlstrust"
	"github.com/codepr/narwhal/pipeline"
)

const (
	// containerCABundle is the file that tlstrust.RootVariables name in a container.
	containerCABundle = "/narwhal/ca-bundle.pem"
	// maxRootsFile limits the size of a certificate file that is read from an image.
	maxRootsFile = 4 << 20
)

// caFiles returns the distinct files that tlstrust.RootVariables name in env.
func caFiles(env []string) (files []string) {
	for _, entry := range env {
		name, file, _ := strings.Cut(entry, "=")
		if slices.Contains(tlstrust.RootVariables(), name) && path.IsAbs(file) && !slices.Contains(files, file) {
			files = append(files, file)
		}
	}
	return files
}

// withCAVariables returns a container's environment with the variables that select containerCABundle. The pipeline's
// own values take precedence.
func withCAVariables(env []string) []string {
	added := slices.DeleteFunc(tlstrust.RootEnv(containerCABundle), func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		return slices.ContainsFunc(env, func(own string) bool { return strings.HasPrefix(own, name+"=") })
	})
	return append(added, env...)
}

// installCABundle makes a container that has not started trust the certificates in bundle, in addition to its image's
// roots. It writes containerCABundle, and extends the system's store for programs that read no variable, such as apt.
// It writes nothing to the volumes of access, which may be nil.
func (d *Docker) installCABundle(
	ctx context.Context, id string, image imageInfo, access *pipeline.HostAccess, bundle string,
) error {
	store, roots, err := d.readSystemRoots(ctx, id)
	if err != nil {
		return err
	}
	system := tlstrust.Join(roots, []byte(bundle))
	all := system
	for _, file := range image.caFiles {
		resolved, data, err := d.readContainerFile(ctx, id, file)
		if err != nil {
			return err
		}
		if resolved != store {
			all = tlstrust.Join(all, data)
		}
	}
	files := map[string][]byte{store: system, containerCABundle: all}
	// The store is regenerated from this directory when the job installs or updates the package ca-certificates.
	anchors := "/usr/local/share/ca-certificates"
	if strings.HasPrefix(store, "/etc/pki/") {
		anchors = "/etc/pki/ca-trust/source/anchors"
	}
	for i, certificate := range strings.SplitAfter(bundle, "-----END CERTIFICATE-----\n") {
		if certificate != "" {
			files[fmt.Sprintf("%s/narwhal-%d.crt", anchors, i+1)] = []byte(certificate)
		}
	}
	if err := d.omitFilesInVolumes(ctx, id, access, files); err != nil {
		return err
	}
	archive, err := tarOf(files)
	if err != nil {
		return err
	}
	_, err = d.api.CopyToContainer(ctx, id, client.CopyToContainerOptions{DestinationPath: "/", Content: archive})
	return err
}

// omitFilesInVolumes deletes the entries of files that would be written to the host. access may be nil.
func (d *Docker) omitFilesInVolumes(ctx context.Context, id string, access *pipeline.HostAccess, files map[string][]byte) error {
	if access == nil {
		return nil
	}
	links := &containerLinks{api: d.api, id: id, resolved: map[string]string{"/": "/"}}
	for _, volume := range access.Volumes {
		target := links.resolve(ctx, volume.Target)
		maps.DeleteFunc(files, func(file string, _ []byte) bool {
			dir, name := path.Split(file) // a link with the file's own name would be replaced, not followed
			return strings.HasPrefix(path.Join(links.resolve(ctx, dir), name)+"/", target+"/")
		})
	}
	return links.err
}

// containerLinks resolves the symbolic links in the paths of a container.
type containerLinks struct {
	api      *engineclient.Conn
	id       string
	resolved map[string]string
	err      error // the first failure
}

// resolve returns an absolute path without links. The file need not exist.
func (l *containerLinks) resolve(ctx context.Context, file string) string {
	file = path.Clean(file)
	if known, ok := l.resolved[file]; ok {
		return known
	}
	result := path.Join(l.resolve(ctx, path.Dir(file)), path.Base(file))
	switch found, err := l.api.ContainerStatPath(ctx, l.id, client.ContainerStatPathOptions{Path: result}); {
	case err != nil && !errdefs.IsNotFound(err):
		l.err = cmp.Or(l.err, fmt.Errorf("resolve %s: %w", file, err))
	case found.Stat.Mode&fs.ModeSymlink != 0:
		result = found.Stat.LinkTarget
	}
	l.resolved[file] = result
	return result
}

// readSystemRoots returns the path and the contents of a container's root certificates. An image without any gets those
// of the node, because a job may install programs that need public roots.
func (d *Docker) readSystemRoots(ctx context.Context, id string) (store string, roots []byte, err error) {
	for _, file := range tlstrust.SystemRootPaths() {
		if store, roots, err = d.readContainerFile(ctx, id, file); err != nil || len(roots) > 0 {
			return store, roots, err
		}
	}
	return tlstrust.SystemRootPaths()[0], tlstrust.SystemRoots(), nil
}

// readContainerFile reads a file of a container, and returns its path after resolving a symbolic link. data is empty if
// it is not a regular file.
func (d *Docker) readContainerFile(ctx context.Context, id, file string) (resolved string, data []byte, err error) {
	f, err := d.openContainerFile(ctx, id, file)
	if errors.Is(err, fs.ErrNotExist) {
		return f.path, nil, nil
	}
	if err != nil {
		return "", nil, err
	}
	defer func() { _ = f.Close() }()
	if f.size > maxRootsFile {
		return f.path, nil, nil
	}
	if data, err = io.ReadAll(io.LimitReader(f, maxRootsFile)); err != nil {
		return "", nil, fmt.Errorf("read %s: %w", f.path, err)
	}
	return f.path, data, nil
}

// tarOf returns an archive of world-readable files, given by absolute path.
func tarOf(files map[string][]byte) (io.Reader, error) {
	var buf bytes.Buffer
	w := tar.NewWriter(&buf)
	for name, data := range files {
		header := &tar.Header{Name: name[1:], Mode: 0o644, Size: int64(len(data)), ModTime: time.Now()}
		if err := w.WriteHeader(header); err != nil {
			return nil, err
		}
		if _, err := w.Write(data); err != nil {
			return nil, err
		}
	}
	return &buf, w.Close()
}

// hostCAEnv returns baseEnv for a job that runs as processes. If the job has a CA bundle, it writes a file with the bundle
// and the host's roots to the attempt's directory, and adds the variables that select that file.
func hostCAEnv(t Task, baseEnv []string) ([]string, error) {
	if t.Work.CABundle == "" {
		return baseEnv, nil
	}
	all := tlstrust.Join(tlstrust.SystemRoots(), []byte(t.Work.CABundle))
	for _, file := range caFiles(baseEnv) {
		data, err := os.ReadFile(file)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("add the CA bundle: %w", err)
		}
		all = tlstrust.Join(all, data)
	}
	file := filepath.Join(t.Dir, "ca-bundle.pem")
	if err := os.WriteFile(file, all, 0o644); err != nil {
		return nil, fmt.Errorf("add the CA bundle: %w", err)
	}
	return slices.Concat(baseEnv, tlstrust.RootEnv(file)), nil
}
