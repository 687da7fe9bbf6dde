package results

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
)

// runBackendID is the run's ID in the protocol. The server has only one run.
const runBackendID = "run"

// artifactService serves the protocol of upload-artifact and download-artifact from version 4.
type artifactService struct {
	store   *artifactStore
	blobs   *blobService
	pending table[string, pendingArtifact] // by name
}

type pendingArtifact struct {
	artifact channel.Artifact
	upload   *upload
}

// artifactRequest and artifactResponse have the fields of all methods.
type artifactRequest struct {
	// Job is the value that ListArtifacts has returned, which is the artifact's ID.
	Job        string      `json:"workflow_job_run_backend_id"`
	Name       string      `json:"name"`
	MediaType  string      `json:"mime_type"`
	ExpiresAt  time.Time   `json:"expires_at"`
	Size       json.Number `json:"size"`
	Hash       string      `json:"hash"`
	NameFilter string      `json:"name_filter"`
	IDFilter   json.Number `json:"id_filter"`
}

type artifactResponse struct {
	OK          bool             `json:"ok,omitempty"`
	UploadURL   string           `json:"signed_upload_url,omitempty"`
	DownloadURL string           `json:"signed_url,omitempty"`
	ID          uint64           `json:"artifact_id,string,omitempty"`
	Artifacts   []listedArtifact `json:"artifacts,omitempty"`
}

// listedArtifact has no digest, because a download has the files of the upload, but not the bytes of its zip file.
type listedArtifact struct {
	Run       string    `json:"workflow_run_backend_id"`
	Job       uint64    `json:"workflow_job_run_backend_id,string"`
	ID        uint64    `json:"database_id,string"`
	Name      string    `json:"name"`
	Size      int64     `json:"size,string"`
	CreatedAt time.Time `json:"created_at"`
}

func (s *artifactService) register(mux *http.ServeMux) {
	handleTwirp(mux, "ArtifactService/CreateArtifact", s.create)
	handleTwirp(mux, "ArtifactService/FinalizeArtifact", s.finalize)
	handleTwirp(mux, "ArtifactService/ListArtifacts", s.list)
	handleTwirp(mux, "ArtifactService/GetSignedArtifactURL", s.signedURL)
	handleTwirp(mux, "ArtifactService/DeleteArtifact", s.delete)
}

func (s *artifactService) create(_ context.Context, in artifactRequest) (artifactResponse, error) {
	a := channel.Artifact{Name: in.Name}
	// A zip file that is uploaded as it is differs from a zipped artifact only in its name.
	if in.MediaType != zipType || strings.HasSuffix(strings.ToLower(in.Name), ".zip") {
		a.MediaType = in.MediaType
	}
	if !in.ExpiresAt.IsZero() {
		a.Retention = min(max(time.Until(in.ExpiresAt).Round(time.Hour), time.Hour), channel.MaxRetention)
	}
	if err := a.Check(); err != nil {
		return artifactResponse{}, invalid(err)
	}
	if len(s.store.list(a.Name)) > 0 {
		return artifactResponse{}, errorf(http.StatusConflict,
			"this workflow run already has an artifact named %s; use another name, or set overwrite: true", a.Name)
	}
	u := &upload{scratch: s.store.scratch, limit: s.store.ArtifactsLimit}
	s.pending.put(a.Name, pendingArtifact{a, u})
	return artifactResponse{OK: true, UploadURL: s.blobs.uploadURL(u)}, nil
}

func (s *artifactService) finalize(_ context.Context, in artifactRequest) (artifactResponse, error) {
	p, ok := s.pending.take(in.Name)
	if !ok {
		return artifactResponse{}, errNoUpload
	}
	size := integer(in.Size)
	path, err := p.upload.assemble("", size)
	if err != nil {
		return artifactResponse{}, err
	}
	defer remove(path)
	f, err := os.Open(path)
	if err != nil {
		return artifactResponse{}, err
	}
	defer f.Close()
	if err := checkHash(io.NewSectionReader(f, 0, size), in.Hash); err != nil {
		return artifactResponse{}, err
	}
	id, err := s.store.save(p.artifact, func(add addFile) error {
		if p.artifact.MediaType == "" {
			return unzip(path, add)
		}
		return add(archive.Entry{Path: in.Name, Size: size, Mode: 0o644, ModTime: time.Now()}, f)
	})
	return artifactResponse{OK: true, ID: id}, err
}

func checkHash(content io.Reader, want string) error {
	if want == "" {
		return nil
	}
	sum := sha256.New()
	if _, err := io.Copy(sum, content); err != nil {
		return err
	}
	if got := "sha256:" + hex.EncodeToString(sum.Sum(nil)); got != want {
		return errorf(http.StatusBadRequest, "the upload is damaged: its hash is %s, and not %.100s", got, want)
	}
	return nil
}

// list returns the newest artifact of each name. GitHub rejects a name that a parallel job has used, but a job here
// does not see the artifacts of jobs that are still running. The conflict is therefore reported when it has an effect.
func (s *artifactService) list(_ context.Context, in artifactRequest) (out artifactResponse, _ error) {
	listed := make(map[string]bool)
	for _, a := range slices.Backward(s.store.list(in.NameFilter)) {
		switch {
		case in.IDFilter != "" && uint64(integer(in.IDFilter)) != a.ID:
		case listed[a.Name]:
			s.store.Warnf("parallel jobs have uploaded artifacts named %s, and only the last one is used; "+
				"give each its own name", a.Name)
		default:
			listed[a.Name] = true
			out.Artifacts = append(out.Artifacts, listedArtifact{runBackendID, a.ID, a.ID, a.Name, a.Bytes, createdAt(a)})
		}
	}
	return out, nil
}

// find returns the artifact that a request names.
func (s *artifactService) find(in artifactRequest) (channel.Artifact, error) {
	all := s.store.list(in.Name)
	if len(all) == 0 || in.Name == "" {
		return channel.Artifact{}, errorf(http.StatusNotFound, "this workflow run has no artifact named %.255q", in.Name)
	}
	for _, a := range all {
		if strconv.FormatUint(a.ID, 10) == in.Job {
			return a, nil
		}
	}
	return all[len(all)-1], nil
}

func (s *artifactService) signedURL(ctx context.Context, in artifactRequest) (artifactResponse, error) {
	a, err := s.find(in)
	if err != nil {
		return artifactResponse{}, err
	}
	z, err := s.store.open(ctx, a)
	if err != nil {
		return artifactResponse{}, err
	}
	d := z.whole
	if a.MediaType != "" && len(z.files) == 1 {
		d = z.files[0].download
		d.mediaType, d.name = a.MediaType, a.Name
	}
	return artifactResponse{DownloadURL: s.blobs.downloadURL(d)}, nil
}

func (s *artifactService) delete(_ context.Context, in artifactRequest) (artifactResponse, error) {
	a, err := s.find(in)
	if err == nil {
		err = s.store.delete(a.Name)
	}
	return artifactResponse{OK: true, ID: a.ID}, err
}
