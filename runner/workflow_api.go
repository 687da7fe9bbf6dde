package runner

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/internal/lib/tlstrust"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
)

// apiFunc is the type of Config.ActionsAPI.
type apiFunc = func(context.Context, fsm.AttemptRef, channel.APIRequest) (channel.APIResponse, *fsm.Blob, error)

// callAPI passes a request for runs to the leader, and stages the archive of a download. If the leader may be too old,
// the request goes to the forge.
func (s *channelServer) callAPI(ctx context.Context, request channel.APIRequest) (response channel.Response, err error) {
	if s.api == nil || s.task.Work.StateVersion < stateversion.SafeDefaults {
		return response, nil
	}

	// An invalid manifest is reported when the job ends.
	request.Pending, _ = readOutputJSON[channel.Manifest](s.task, channel.ManifestFile, channel.MaxManifestSize)

	var stored *fsm.Blob
	if response.API, stored, err = s.api(ctx, s.task.Ref, request); err != nil || stored == nil {
		return response, err
	}

	response.File, err = s.stageOneArtifact(ctx, *stored, response.API.Download)
	if errors.Is(err, ErrNoBlob) {
		return channel.Response{API: channel.APIError(http.StatusGone, "the artifact is lost; rebuild its commit")}, nil
	}
	return response, err
}

// stageOneArtifact places an archive with only the artifact a in the input directory, and returns its name. The stored
// archive can also have artifacts that their run has deleted, which a job of another run must not read.
func (s *channelServer) stageOneArtifact(ctx context.Context, stored fsm.Blob, a *channel.Artifact) (file string, err error) {
	file = fmt.Sprintf("artifact-%s-%d", filepath.Base(stored.Digest), a.ID)
	if _, err := os.Lstat(filepath.Join(s.inDir(), file)); err == nil {
		return file, nil
	}

	path, err := s.blobs.Path(ctx, stored)
	if err != nil {
		return "", err
	}
	in, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer in.Close()

	out, err := os.CreateTemp(s.inDir(), "tmp-")
	if err != nil {
		return "", err
	}
	defer os.Remove(out.Name())

	if err := errors.Join(archive.Filter(ctx, out, in, []string{a.Name}, archive.Limits{}), out.Close()); err != nil {
		return "", err
	}
	return file, channel.Publish(out.Name(), filepath.Join(s.inDir(), file))
}

// stageRoots writes the host's root certificates into the input directory.
func (s *channelServer) stageRoots() (channel.Response, error) {
	const file = "roots.json"
	return channel.Response{File: file}, channel.WriteJSON(s.inDir(), file, tlstrust.SystemRoots())
}
