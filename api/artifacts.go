package api

import (
	"context"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"path"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/fsm"
)

// ArtifactList describes the artifacts of one attempt of a job.
type ArtifactList struct {
	Job       fsm.JobID     `json:"job"`
	Name      string        `json:"name"`
	Attempt   int           `json:"attempt"`
	Artifacts fsm.Artifacts `json:"artifacts"`
	Selected  string        `json:"selected,omitempty" doc:"Name of the artifact whose files are listed; absent if all are"`
	Files     []Artifact    `json:"files" doc:"Files in archive order, without directories; at most 10,000"`
	More      bool          `json:"more,omitempty" doc:"True if the list is truncated; the archive contains all files"`
}

// Artifact is one file in an artifact archive.
type Artifact struct {
	Path string `json:"path" doc:"A byte that is not valid UTF-8 is written as \\xNN"`
	Size int64  `json:"size" doc:"Size in bytes"`
	Mode string `json:"mode" example:"-rw-r--r--"`
}

// artifactHandler lists and serves the artifacts of jobs.
type artifactHandler struct {
	*responder
	blobs Blobs
	now   func() time.Time
}

func (h *artifactHandler) register(reg *registrar) {
	huma.Register(reg.api, huma.Operation{
		OperationID: "list-artifacts", Method: http.MethodGet, Path: prefix + "/jobs/{id}/artifacts",
		Tags:        []string{"artifacts"},
		Summary:     "List the artifacts of a job",
		Middlewares: reg.withETag(fromStateAndNode),
	}, h.listArtifacts)
	registerDownload(reg, "artifact-archive", "/jobs/{id}/artifacts/archive",
		"Download all artifacts of a job as a tar.zst archive", h.sendArchive,
		&huma.Param{
			Name: "name", In: "query", Schema: &huma.Schema{Type: "string"},
			Description: "Download only the files of the artifact with this name",
		})
	registerDownload(reg, "artifact-file", "/jobs/{id}/artifacts/file", "Download one artifact of a job", h.sendArtifact,
		&huma.Param{
			Name: "path", In: "query", Required: true, Schema: &huma.Schema{Type: "string"},
			Description: "File path, as in the artifact list",
		})
}

// registerDownload registers a route that responds with binary data.
func registerDownload(reg *registrar, id, path, summary string, handle http.HandlerFunc, extra ...*huma.Param) {
	params := []*huma.Param{
		{Name: "id", In: "path", Required: true, Schema: &huma.Schema{Type: "string"}, Example: "42.1"},
		{
			Name: "attempt", In: "query", Schema: &huma.Schema{Type: "integer"},
			Description: "Attempt number; defaults to the latest attempt that has artifacts",
		},
	}
	reg.handle(&huma.Operation{
		OperationID: id, Method: http.MethodGet, Path: prefix + path, Tags: []string{"artifacts"},
		Summary:    summary,
		Parameters: append(params, extra...),
		Responses: map[string]*huma.Response{"200": {Description: "File contents", Content: map[string]*huma.MediaType{
			"application/octet-stream": {Schema: &huma.Schema{Type: "string", Format: "binary"}},
		}}},
	}, onReplica, handle)
}

// artifactsOf returns the artifacts of attempt n of a job. If n is 0, it uses the latest attempt that has artifacts.
// If name is not empty, they must include that artifact.
func (h *artifactHandler) artifactsOf(s *fsm.State, id string, n int, name string) (*ArtifactList, error) {
	j, err := findJob(s, id)
	if err != nil {
		return nil, err
	}
	var found *ArtifactList
	for i := range j.Attempts {
		if a := &j.Attempts[i]; a.Artifacts != nil && (n == 0 || n == a.N) {
			found = &ArtifactList{Job: j.ID, Name: j.Name, Attempt: a.N, Artifacts: *a.Artifacts}
		}
	}
	if found == nil {
		return nil, problem(http.StatusNotFound, CodeNotFound,
			"job %s (%s) has no artifacts: declare them in narwhal.yml, or upload them in the workflow", j.ID, j.Name)
	}
	if s.Expired(j.ID, &found.Artifacts, h.now()) { // the state's time does not advance in an idle cluster
		return nil, problem(http.StatusGone, CodeGone,
			"the artifacts of job %s expired at %s", j.ID, found.Artifacts.ExpireAt.Format("2006-01-02 15:04:05 MST"))
	}
	if _, ok := found.Artifacts.Find(name); name != "" && !ok {
		return nil, problem(http.StatusNotFound, CodeNotFound, "job %s has no artifact named %.100q: %s",
			j.ID, name, artifactNames(&found.Artifacts))
	}
	found.Selected = name
	return found, nil
}

// artifactNames describes the names of a job's artifacts, for an error message.
func artifactNames(a *fsm.Artifacts) string {
	var names []string
	for _, named := range a.Named {
		names = append(names, named.Name)
	}
	if len(names) == 0 {
		return "its artifacts have no names"
	}
	return "it has " + strings.Join(names, ", ")
}

// subsets returns the names of the selected artifacts, or nil if all are selected.
func (l *ArtifactList) subsets() []string {
	if l.Selected != "" {
		return []string{l.Selected}
	}
	return l.Artifacts.Uploaded()
}

func (h *artifactHandler) listArtifacts(ctx context.Context, in *artifactsInput) (*struct{ Body ArtifactList }, error) {
	list, err := h.artifactsOf(stateOf(ctx), in.ID, in.Attempt, in.Name)
	if err != nil {
		return nil, err
	}
	f, err := h.fetchArchive(ctx, list)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	list.Files = []Artifact{}
	subsets := list.subsets()
	err = archive.Each(ctx, f, archiveLimits, func(e archive.Entry, _ io.Reader) error {
		if e.Mode.IsDir() || !e.In(subsets) {
			return nil
		}
		if len(list.Files) == maxListedFiles {
			return errListFull
		}
		list.Files = append(list.Files, Artifact{Path: listedPath(e.Path), Size: e.Size, Mode: e.Mode.String()})
		return nil
	})
	if list.More = errors.Is(err, errListFull); err != nil && !list.More {
		return nil, h.asProblem(fmt.Errorf("list artifacts of job %s: %w", list.Job, err))
	}
	return &struct{ Body ArtifactList }{*list}, nil
}

// listedPath escapes the bytes of a file name that JSON cannot represent.
func listedPath(name string) string {
	var out strings.Builder
	for name != "" {
		r, size := utf8.DecodeRuneInString(name)
		if r == utf8.RuneError && size == 1 {
			fmt.Fprintf(&out, `\x%02x`, name[0])
		} else {
			out.WriteString(name[:size])
		}
		name = name[size:]
	}
	return out.String()
}

// maxListedFiles limits the length of an artifact list.
const maxListedFiles = 10_000

var errListFull = errors.New("artifact list is full")

// archiveLimits limits the reading of archives, which are untrusted because jobs create them.
var archiveLimits = archive.Limits{}

// fetchArchive opens an archive that has at least the selected artifacts.
func (h *artifactHandler) fetchArchive(ctx context.Context, list *ArtifactList) (io.ReadCloser, error) {
	f, err := h.blobs.Fetch(ctx, list.Artifacts.Archive)
	if errors.Is(err, ErrNoBlob) && !errors.Is(err, ErrBucket) {
		advice := fmt.Sprintf("try again when one of %v is back", list.Artifacts.Archive.Holders)
		if errors.Is(err, blob.ErrNotFound) || errors.Is(err, blob.ErrGone) {
			advice = fmt.Sprintf("they were evicted or lost; to create them again, run `narwhal retry %s`", list.Job)
		}
		return nil, problem(http.StatusServiceUnavailable, CodeNodeUnreachable,
			"no reachable node has the artifacts of job %s: %s (%s)", list.Job, advice, err)
	}
	if err != nil {
		return nil, h.asProblem(err)
	}

	parts := list.parts()
	file, ok := f.(io.ReaderAt)
	if parts == nil || !ok {
		return f, nil
	}

	var sections []io.Reader
	for _, part := range parts {
		sections = append(sections, io.NewSectionReader(file, part.Offset, part.Length))
	}
	return selectedParts{archive.Part(io.MultiReader(sections...)), f}, nil
}

// selectedParts is an archive that has only the selected artifacts.
type selectedParts struct {
	io.Reader
	io.Closer
}

// parts returns the selected artifacts if each has its own part of the archive, and otherwise nil.
func (l *ArtifactList) parts() (parts []fsm.NamedArtifact) {
	for _, name := range l.subsets() {
		named, _ := l.Artifacts.Find(name)
		if named.Length == 0 {
			return nil
		}
		parts = append(parts, named)
	}
	return parts
}

// openRequested parses a download request and opens its archive. If ok is false, it has written an error response.
func (h *artifactHandler) openRequested(w http.ResponseWriter, r *http.Request) (list *ArtifactList, f io.ReadCloser, ok bool) {
	n := 0
	var err error
	if text := r.URL.Query().Get("attempt"); text != "" {
		if n, err = strconv.Atoi(text); err != nil || n < 1 {
			problem(http.StatusUnprocessableEntity, CodeInvalid, "attempt: must be a positive number").write(w)
			return nil, nil, false
		}
	}
	if list, err = h.artifactsOf(stateOf(r.Context()), r.PathValue("id"), n, r.URL.Query().Get("name")); err == nil {
		f, err = h.fetchArchive(r.Context(), list)
	}
	if err != nil {
		h.writeError(w, err)
		return nil, nil, false
	}
	return list, f, true
}

func (h *artifactHandler) sendArchive(w http.ResponseWriter, r *http.Request) {
	list, f, ok := h.openRequested(w, r)
	if !ok {
		return
	}
	defer func() { _ = f.Close() }()
	name := fmt.Sprintf("%s-%d", list.Job, list.Attempt)
	if list.Selected != "" {
		name += "-" + list.Selected
	}
	setDownloadHeaders(w, name+".tar.zst", list.Artifacts.Archive.Size)
	if list.subsets() != nil {
		w.Header().Del("Content-Length") // it is that of all artifacts
		if err := writeSubsets(r.Context(), w, f, list.subsets()); err != nil {
			h.log.Debug("sending artifact archive failed", "job", list.Job, "error", err)
			panic(http.ErrAbortHandler) // abort, so that the client does not take the truncated archive as complete
		}
		return
	}
	if _, err := io.Copy(w, f); err != nil {
		h.log.Debug("sending artifact archive failed", "job", list.Job, "error", err)
	}
}

// writeSubsets writes an archive with only some artifacts. f is the result of fetchArchive.
func writeSubsets(ctx context.Context, w io.Writer, f io.Reader, subsets []string) error {
	if _, ok := f.(selectedParts); !ok {
		return archive.Filter(ctx, w, f, subsets, archiveLimits)
	}

	_, err := io.Copy(w, f)
	return err
}

func (h *artifactHandler) sendArtifact(w http.ResponseWriter, r *http.Request) {
	list, f, ok := h.openRequested(w, r)
	if !ok {
		return
	}
	defer func() { _ = f.Close() }()
	name, uploaded := r.URL.Query().Get("path"), list.Artifacts.Uploaded()
	err := archive.Each(r.Context(), f, archiveLimits, func(e archive.Entry, content io.Reader) error {
		if !e.Mode.IsRegular() || e.Link != "" || !e.In(uploaded) || e.Path != name && listedPath(e.Path) != name {
			return nil
		}
		setDownloadHeaders(w, path.Base(listedPath(e.Path)), e.Size)
		if _, err := io.Copy(w, content); err != nil {
			h.log.Debug("sending artifact failed", "job", list.Job, "error", err)
			panic(http.ErrAbortHandler) // abort, so that the client does not take the truncated file as complete
		}
		return errArtifactSent
	})
	if err == nil {
		problem(http.StatusNotFound, CodeNotFound,
			"job %s has no artifact %q: check its artifact list", list.Job, name).write(w)
	} else if !errors.Is(err, errArtifactSent) {
		h.writeError(w, fmt.Errorf("read artifact of job %s: %w", list.Job, err))
	}
}

// errArtifactSent ends the search for a file in an archive.
var errArtifactSent = errors.New("artifact was sent")

// attachment returns the Content-Disposition value for a file name (RFC 6266).
func attachment(name string) string {
	return mime.FormatMediaType("attachment", map[string]string{"filename": name})
}

// setDownloadHeaders forces a download, so that a browser never renders job output in narwhal's origin.
func setDownloadHeaders(w http.ResponseWriter, name string, size int64) {
	h := w.Header()
	h.Set("Content-Type", "application/octet-stream")
	h.Set("Content-Length", strconv.FormatInt(size, 10))
	h.Set("Content-Disposition", attachment(name))
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Content-Security-Policy", "sandbox")
}

// artifactsInput selects a job and an attempt.
type artifactsInput struct {
	ReadInput
	ID      string `path:"id" pattern:"^[0-9]+\\.[0-9]+$" example:"42.1"`
	Attempt int    `query:"attempt" minimum:"0" doc:"Attempt number; defaults to the latest attempt that has artifacts"`
	Name    string `query:"name" maxLength:"255" doc:"List only the files of the artifact with this name"`
}
