package registrytest

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"runtime"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/types"
	docker "github.com/moby/moby/client"
)

// The image is stored under this name only. ServeHTTP maps all other names to it.
const (
	repositoryPath = "/v2/shell"
	manifestPath   = repositoryPath + "/manifests/latest"
)

// shellLayer returns a tar file with a static shell, and a random file that makes the layer unique.
func shellLayer() ([]byte, error) {
	busybox, err := os.ReadFile("/bin/busybox")
	if err != nil {
		return nil, fmt.Errorf("%w: run scripts/deps.sh busybox", err)
	}
	var layer bytes.Buffer
	w := tar.NewWriter(&layer)
	for _, f := range []struct {
		name string
		data []byte
	}{{"bin/", nil}, {"bin/sh", busybox}, {"unique", []byte(rand.Text())}} {
		if err := w.WriteHeader(&tar.Header{Name: f.name, Mode: 0o755, Size: int64(len(f.data))}); err != nil {
			return nil, err
		}
		if _, err := w.Write(f.data); err != nil {
			return nil, err
		}
	}
	err = w.Close()
	return layer.Bytes(), err
}

// pushImage stores an image with one layer in the registry, and returns the layer's digest.
func pushImage(registry http.Handler) (v1.Hash, error) {
	data, err := shellLayer()
	if err != nil {
		return v1.Hash{}, err
	}
	layer, err := pushBlob(registry, types.DockerUncompressedLayer, data)
	if err != nil {
		return v1.Hash{}, err
	}
	data, err = json.Marshal(v1.ConfigFile{
		Architecture: runtime.GOARCH, OS: "linux", Config: v1.Config{Env: []string{"PATH=/bin"}},
		RootFS: v1.RootFS{Type: "layers", DiffIDs: []v1.Hash{layer.Digest}},
	})
	if err != nil {
		return v1.Hash{}, err
	}
	config, err := pushBlob(registry, types.DockerConfigJSON, data)
	if err != nil {
		return v1.Hash{}, err
	}
	data, err = json.Marshal(v1.Manifest{
		SchemaVersion: 2, MediaType: types.DockerManifestSchema2, Config: config, Layers: []v1.Descriptor{layer},
	})
	if err != nil {
		return v1.Hash{}, err
	}
	return layer.Digest, upload(registry, http.MethodPut, manifestPath, types.DockerManifestSchema2, data)
}

func pushBlob(registry http.Handler, mediaType types.MediaType, data []byte) (v1.Descriptor, error) {
	digest, size, err := v1.SHA256(bytes.NewReader(data))
	if err != nil {
		return v1.Descriptor{}, err
	}
	err = upload(registry, http.MethodPost, repositoryPath+"/blobs/uploads/?digest="+digest.String(), mediaType, data)
	return v1.Descriptor{MediaType: mediaType, Size: size, Digest: digest}, err
}

func upload(registry http.Handler, method, path string, mediaType types.MediaType, data []byte) error {
	req, resp := httptest.NewRequest(method, path, bytes.NewReader(data)), httptest.NewRecorder()
	req.Header.Set("Content-Type", string(mediaType))
	registry.ServeHTTP(resp, req)
	if resp.Code != http.StatusCreated {
		return fmt.Errorf("%s %s: status %d: %s", method, path, resp.Code, resp.Body)
	}
	return nil
}

// removePulledImages removes from the Docker daemon all images that were pulled from host.
func removePulledImages(host string) error {
	ctx := context.Background() // the test's context is already canceled
	c, err := docker.New(docker.FromEnv)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	images, err := c.ImageList(ctx, docker.ImageListOptions{})
	if err != nil {
		return err
	}
	fromHost := func(name string) bool { return strings.HasPrefix(name, host+"/") }
	for _, i := range images.Items {
		if !slices.ContainsFunc(append(i.RepoTags, i.RepoDigests...), fromHost) {
			continue
		}
		if _, err := c.ImageRemove(ctx, i.ID, docker.ImageRemoveOptions{Force: true}); err != nil && !errdefs.IsNotFound(err) {
			return err
		}
	}
	return nil
}
