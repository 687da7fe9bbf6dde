package results

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
	"github.com/codepr/narwhal/internal/workflow/results/resultspb"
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

func (s *artifactService) register(mux *http.ServeMux) {
	handleTwirp(mux, "ArtifactService/CreateArtifact", s.create)
	handleTwirp(mux, "ArtifactService/FinalizeArtifact", s.finalize)
	handleTwirp(mux, "ArtifactService/ListArtifacts", s.list)
	handleTwirp(mux, "ArtifactService/GetSignedArtifactURL", s.signedURL)
	handleTwirp(mux, "ArtifactService/DeleteArtifact", s.delete)
}

func (s *artifactService) create(_ context.Context, in *resultspb.NewArtifact) (*resultspb.Upload, error) {
	a := channel.Artifact{Name: in.Name}
	// A zip file that is uploaded as it is differs from a zipped artifact only in its name.
	if in.MimeType.GetValue() != zipType || strings.HasSuffix(strings.ToLower(in.Name), ".zip") {
		a.MediaType = in.MimeType.GetValue()
	}
	if expiry := in.ExpiresAt.AsTime(); in.ExpiresAt != nil && !expiry.IsZero() {
		a.Retention = min(max(time.Until(expiry).Round(time.Hour), time.Hour), channel.MaxRetention)
	}
	if err := a.Check(); err != nil {
		return nil, invalid(err)
	}
	if len(s.store.list(a.Name)) > 0 {
		return nil, nameInUse(a.Name)
	}
	u := &upload{scratch: s.store.scratch, limit: s.store.ArtifactsLimit}
	s.pending.put(a.Name, pendingArtifact{a, u})
	return &resultspb.Upload{Ok: true, SignedUploadUrl: s.blobs.uploadURL(u)}, nil
}

func (s *artifactService) finalize(_ context.Context, in *resultspb.UploadedArtifact) (*resultspb.ChangedArtifact, error) {
	p, ok := s.pending.take(in.Name)
	if !ok {
		return nil, errNoUpload
	}

	path, err := p.upload.assemble("", in.Size)
	if err != nil {
		return nil, err
	}
	defer remove(path)
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if err := checkHash(io.NewSectionReader(f, 0, in.Size), in.Hash.GetValue()); err != nil {
		return nil, err
	}
	if p.artifact.MediaType != "" {
		p.artifact.Digest = in.Hash.GetValue()
	}

	id, err := s.store.save(p.artifact, keepExisting, func(add addFile) error {
		if p.artifact.MediaType == "" {
			return unzip(path, add)
		}
		return add(archive.Entry{Path: in.Name, Size: in.Size, Mode: 0o644, ModTime: time.Now()}, f)
	})
	return &resultspb.ChangedArtifact{Ok: true, ArtifactId: int64(id)}, err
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

func (s *artifactService) list(_ context.Context, in *resultspb.ArtifactQuery) (*resultspb.ArtifactList, error) {
	all := s.store.list(in.NameFilter.GetValue())
	if in.IdFilter != nil {
		all = slices.DeleteFunc(all, func(a channel.Artifact) bool { return a.ID != uint64(in.IdFilter.Value) })
	}

	out := new(resultspb.ArtifactList)
	for _, a := range s.store.newest(all) {
		out.Artifacts = append(out.Artifacts, listEntry(a))
	}
	return out, nil
}

func listEntry(a channel.Artifact) *resultspb.Artifact {
	entry := &resultspb.Artifact{
		WorkflowRunBackendId:    runBackendID,
		WorkflowJobRunBackendId: strconv.FormatUint(a.ID, 10),
		DatabaseId:              int64(a.ID),
		Name:                    a.Name,
		Size:                    a.Bytes,
		CreatedAt:               timestamppb.New(a.CreatedAt()),
	}
	if a.Digest != "" {
		entry.Digest = wrapperspb.String(a.Digest)
	}
	return entry
}

// find returns the artifact that a request names.
func (s *artifactService) find(in *resultspb.ArtifactRef) (channel.Artifact, error) {
	all := s.store.list(in.Name)
	if len(all) == 0 || in.Name == "" {
		return channel.Artifact{}, errorf(http.StatusNotFound, "this workflow run has no artifact named %.255q", in.Name)
	}
	for _, a := range all {
		if strconv.FormatUint(a.ID, 10) == in.WorkflowJobRunBackendId {
			return a, nil
		}
	}
	return all[len(all)-1], nil
}

func (s *artifactService) signedURL(ctx context.Context, in *resultspb.ArtifactRef) (*resultspb.ArtifactURL, error) {
	a, err := s.find(in)
	if err != nil {
		return nil, err
	}
	z, err := s.store.open(ctx, a)
	if err != nil {
		return nil, err
	}
	return &resultspb.ArtifactURL{SignedUrl: s.blobs.downloadURL(z.asUploaded(a))}, nil
}

func (s *artifactService) delete(_ context.Context, in *resultspb.ArtifactRef) (*resultspb.ChangedArtifact, error) {
	a, err := s.find(in)
	if err == nil {
		err = s.store.delete(a.Name)
	}
	return &resultspb.ChangedArtifact{Ok: true, ArtifactId: int64(a.ID)}, err
}
