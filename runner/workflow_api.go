package runner

import (
	"context"
	"errors"
	"net/http"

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

	response.File, err = s.stageArtifact(ctx, *stored, *response.API.Download)
	if errors.Is(err, ErrNoBlob) {
		return channel.Response{API: channel.APIError(http.StatusGone, "the artifact is lost; rebuild its commit")}, nil
	}
	return response, err
}

// stageRoots writes the host's root certificates into the input directory.
func (s *channelServer) stageRoots() (channel.Response, error) {
	const file = "roots.json"
	return channel.Response{File: file}, channel.WriteJSON(s.inDir(), file, tlstrust.SystemRoots())
}
