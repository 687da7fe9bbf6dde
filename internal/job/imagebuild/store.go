package imagebuild

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"strings"
	"syscall"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/codepr/narwhal/internal/job/registry"
)

// maxJSONSize limits the size of a manifest or an image's configuration.
const maxJSONSize = 4 << 20

// store keeps repositories in a flat directory. It serves the part of the OCI distribution protocol that buildah uses.
// The job can write to the directory, so the store does not follow links out of it.
type store struct {
	root  *os.Root
	cache cacheUse
}

func manifestFile(repository, tag string) string { return "manifest-" + repository + "-" + tag }
func uploadFile(id string) string                { return "upload-" + id }
func blobFile(digest string) string              { return "blob-" + strings.TrimPrefix(digest, "sha256:") }

func openStore(dir string) (*store, error) {
	err := os.MkdirAll(dir, 0o755)
	var root *os.Root
	if err == nil {
		root, err = os.OpenRoot(dir)
	}
	if err != nil {
		return nil, fmt.Errorf("open the layer directory: %w", err)
	}
	return &store{root: root}, nil
}

func (s *store) close() { _ = s.root.Close() }

// open opens a regular file.
func (s *store) open(name string, flag int) (*os.File, error) {
	return onlyRegular(s.root.OpenFile(name, flag|syscall.O_NONBLOCK, 0o644)) // opening a FIFO must not block
}

// onlyRegular returns the results of opening a file, or an error if it is not a regular file.
func onlyRegular(file *os.File, err error) (*os.File, error) {
	if err != nil {
		return nil, err
	}
	if info, err := file.Stat(); err != nil || !info.Mode().IsRegular() {
		return nil, errors.Join(fmt.Errorf("%s is not a regular file", file.Name()), file.Close())
	}
	return file, nil
}

// readJSON reads a manifest or a configuration.
func (s *store) readJSON(name string) ([]byte, error) {
	file, err := s.open(name, os.O_RDONLY)
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }()
	return io.ReadAll(io.LimitReader(file, maxJSONSize))
}

// write copies data to a file, which it opens with the additional flag.
func (s *store) write(name string, flag int, data io.Reader) error {
	file, err := s.open(name, os.O_WRONLY|flag)
	if err != nil {
		return err
	}
	_, err = io.Copy(file, data)
	return errors.Join(err, file.Close())
}

// register adds the store's routes.
func (s *store) register(mux *http.ServeMux) {
	handle := func(method, path string, handler func(http.ResponseWriter, *http.Request) error) {
		mux.HandleFunc(method+" /v2/"+storePath+"/{repository}"+path, func(w http.ResponseWriter, r *http.Request) {
			switch err := handler(w, r); {
			case errors.Is(err, fs.ErrNotExist):
				registry.WriteError(w, http.StatusNotFound, "MANIFEST_UNKNOWN", "not found")
			case err != nil:
				registry.WriteError(w, http.StatusBadRequest, "UNKNOWN", err.Error())
			}
		})
	}
	handle(http.MethodGet, "/manifests/{tag}", s.getManifest)
	handle(http.MethodPut, "/manifests/{tag}", s.putManifest)
	handle(http.MethodGet, "/blobs/{digest}", s.getBlob)
	handle(http.MethodPost, "/blobs/uploads/{$}", s.startUpload)
	handle(http.MethodPatch, "/blobs/uploads/{id}", s.continueUpload)
	handle(http.MethodPut, "/blobs/uploads/{id}", s.finishUpload)
}

func (s *store) getManifest(w http.ResponseWriter, r *http.Request) error {
	name := manifestFile(r.PathValue("repository"), r.PathValue("tag"))
	image, err := s.image(name)
	if err != nil {
		return err
	}
	if !s.cache.read(name, image) {
		return fs.ErrNotExist
	}
	w.Header().Set("Content-Type", string(image.mediaType()))
	http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(image.raw))
	return nil
}

func (s *store) putManifest(w http.ResponseWriter, r *http.Request) error {
	name := manifestFile(r.PathValue("repository"), r.PathValue("tag"))
	data, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxJSONSize))
	if err != nil {
		return err
	}
	old, _ := s.readJSON(name) // it usually does not exist
	if err := s.write(name, os.O_CREATE|os.O_TRUNC, bytes.NewReader(data)); err != nil {
		return err
	}
	s.cache.wrote(name, !bytes.Equal(old, data))
	w.WriteHeader(http.StatusCreated)
	return nil
}

func (s *store) getBlob(w http.ResponseWriter, r *http.Request) error {
	file, err := s.open(blobFile(r.PathValue("digest")), os.O_RDONLY)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }()
	w.Header().Set("Content-Type", "application/octet-stream")
	http.ServeContent(w, r, "", time.Time{}, file)
	return nil
}

func (s *store) startUpload(w http.ResponseWriter, r *http.Request) error {
	id := rand.Text()
	if err := s.write(uploadFile(id), os.O_CREATE|os.O_EXCL, http.NoBody); err != nil {
		return err
	}
	w.Header().Set("Location", r.URL.Path+id)
	w.WriteHeader(http.StatusAccepted)
	return nil
}

func (s *store) continueUpload(w http.ResponseWriter, r *http.Request) error {
	if err := s.write(uploadFile(r.PathValue("id")), os.O_APPEND, r.Body); err != nil {
		return err
	}
	w.Header().Set("Location", r.URL.Path)
	w.WriteHeader(http.StatusAccepted)
	return nil
}

// finishUpload does not verify the digest. Buildah verifies it on a pull, and the remote registry on a push.
func (s *store) finishUpload(w http.ResponseWriter, r *http.Request) error {
	digest, err := v1.NewHash(r.URL.Query().Get("digest"))
	if err != nil {
		return err
	}
	upload := uploadFile(r.PathValue("id"))
	if err := s.write(upload, os.O_APPEND, r.Body); err != nil {
		return err
	}
	if err := s.root.Rename(upload, blobFile(digest.String())); err != nil {
		return err
	}
	w.WriteHeader(http.StatusCreated)
	return nil
}
