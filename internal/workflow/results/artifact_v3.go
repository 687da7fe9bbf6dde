package results

import (
	"compress/gzip"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
)

const (
	runArtifactsPath = "/_apis/pipelines/workflows/{run}/artifacts"
	containersPath   = "_apis/resources/Containers/"
)

// containerService serves the protocol of upload-artifact and download-artifact up to version 3, which transfers each
// file on its own. Uploads with one name are merged, also those of several jobs.
type containerService struct {
	store *artifactStore
	blobs *blobService
	url   string

	mu         sync.Mutex
	containers map[string]*container // by name
}

// container holds the files that this job has uploaded under one name.
type container struct {
	artifact channel.Artifact
	files    map[string]*containerFile // by path in the artifact
}

type containerFile struct {
	*upload
	unzippedSize int64 // -1 if the upload is not compressed with gzip
}

type listing[T any] struct {
	Count int `json:"count"`
	Value []T `json:"value"`
}

type listedContainer struct {
	Name string `json:"name"`
	URL  string `json:"fileContainerResourceUrl"`
}

type listedItem struct {
	Path     string `json:"path"`
	Type     string `json:"itemType"`
	Length   int64  `json:"fileLength"`
	Location string `json:"contentLocation"`
}

func (s *containerService) register(mux *http.ServeMux) {
	s.containers = make(map[string]*container)
	mux.Handle("POST "+runArtifactsPath, handler(s.create))
	mux.Handle("PATCH "+runArtifactsPath, handler(s.finalize))
	mux.Handle("GET "+runArtifactsPath, handler(s.list))
	mux.Handle("PUT /"+containersPath+"{name}", handler(s.put))
	mux.Handle("GET /"+containersPath+"{name}", handler(s.listItems))
}

func (s *containerService) describe(name string) listedContainer {
	return listedContainer{name, s.url + containersPath + url.PathEscape(name)}
}

func (s *containerService) create(w http.ResponseWriter, r *http.Request) error {
	in, err := readJSON[struct {
		Name          string
		RetentionDays uint16
	}](r)
	if err != nil {
		return err
	}
	retention := min(time.Duration(in.RetentionDays)*24*time.Hour, channel.MaxRetention)
	a := channel.Artifact{Name: in.Name, Retention: retention}
	if err := a.Check(); err != nil {
		return invalid(err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.containers[a.Name] == nil {
		s.containers[a.Name] = &container{files: make(map[string]*containerFile)}
	}
	s.containers[a.Name].artifact = a
	writeJSON(w, http.StatusCreated, s.describe(a.Name))
	return nil
}

func (s *containerService) put(w http.ResponseWriter, r *http.Request) error {
	f, err := s.fileOf(r)
	if err == nil {
		err = f.putRange(r)
	}
	if err != nil {
		s.store.Warnf("a file of artifact %s was not saved: %v", r.PathValue("name"), err) // the client omits the cause
		return err
	}
	writeJSON(w, http.StatusCreated, struct{}{})
	return nil
}

// fileOf returns the file that a request uploads. The parts of a file arrive in order, so the first one replaces a file
// of an earlier upload.
func (s *containerService) fileOf(r *http.Request) (*containerFile, error) {
	name := r.PathValue("name")
	path, ok := strings.CutPrefix(r.URL.Query().Get("itemPath"), name+"/")
	if !ok {
		return nil, errorf(http.StatusBadRequest, "itemPath must start with the artifact's name")
	}
	size := int64(-1)
	if r.Header.Get("Content-Encoding") == "gzip" {
		var err error
		if size, err = strconv.ParseInt(r.Header.Get("X-Tfs-Filelength"), 10, 64); err != nil || size < 0 {
			return nil, errorf(http.StatusBadRequest, "a compressed file needs its size in x-tfs-filelength")
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.containers[name]
	if c == nil {
		return nil, errNoUpload
	}
	if old := c.files[path]; old != nil {
		if !strings.HasPrefix(r.Header.Get("Content-Range"), "bytes 0-") {
			return old, nil
		}
		old.discard()
	}
	c.files[path] = &containerFile{&upload{scratch: s.store.scratch, limit: s.store.ArtifactsLimit}, size}
	return c.files[path], nil
}

// finalize saves the container. It keeps the files, because a later step may add to them.
func (s *containerService) finalize(w http.ResponseWriter, r *http.Request) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.containers[r.URL.Query().Get("artifactName")]
	if c == nil {
		return errNoUpload
	}
	_, err := s.store.save(c.artifact, replaceExisting, func(add addFile) error {
		for _, path := range slices.Sorted(maps.Keys(c.files)) {
			if err := c.files[path].addTo(add, path); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		s.store.Warnf("artifact %s was not saved: %v", c.artifact.Name, err) // the client omits the cause
		return err
	}
	writeJSON(w, http.StatusOK, s.describe(c.artifact.Name))
	return nil
}

func (f *containerFile) addTo(add addFile, path string) error {
	if err := f.commitRanges(); err != nil {
		return err
	}
	content, size := f.open()
	defer content.Close()
	e := archive.Entry{Path: path, Size: size, Mode: 0o644, ModTime: time.Now()}
	var plain io.Reader = content
	if f.unzippedSize >= 0 {
		z, err := gzip.NewReader(content)
		if err != nil {
			return errorf(http.StatusBadRequest, "the file %.200q is damaged: %v", path, err)
		}
		plain, e.Size = z, f.unzippedSize
	}
	return add(e, plain)
}

func (s *containerService) list(w http.ResponseWriter, _ *http.Request) error {
	containers := []listedContainer{}
	for _, a := range s.store.list("") {
		if c := s.describe(a.Name); !slices.Contains(containers, c) {
			containers = append(containers, c)
		}
	}
	writeJSON(w, http.StatusOK, listing[listedContainer]{len(containers), containers})
	return nil
}

// listItems lists the files of all artifacts with a name. Of two files with one path, the later upload counts.
func (s *containerService) listItems(w http.ResponseWriter, r *http.Request) error {
	name, items, seen := r.PathValue("name"), []listedItem{}, make(map[string]bool)
	for _, a := range slices.Backward(s.store.list(name)) {
		z, err := s.store.open(r.Context(), a)
		if err != nil {
			s.store.Warnf("%v", err) // the client omits the cause
			return err
		}
		for _, f := range z.files {
			if !seen[f.name] {
				seen[f.name] = true
				items = append(items, listedItem{name + "/" + f.name, "file", f.size, s.blobs.downloadURL(f.download)})
			}
		}
	}
	writeJSON(w, http.StatusOK, listing[listedItem]{len(items), items})
	return nil
}
