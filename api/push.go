package api

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"strconv"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/display"
)

// PushResult is the response to a push.
type PushResult struct {
	Build  Build        `json:"build"`
	Bundle string       `json:"bundle" doc:"SHA-256 of the bundle"`
	Size   int64        `json:"size" doc:"Size of the bundle in bytes"`
	Copies int          `json:"copies" doc:"Number of nodes that store the bundle: 2, or 1 in a single-node cluster"`
	Nodes  []fsm.NodeID `json:"nodes"`

	RepoCreated bool `json:"repo_created,omitempty" doc:"True if the repository did not exist before this push"`
}

// pushHandler accepts the git bundles that "narwhal push" uploads.
type pushHandler struct {
	*responder
	cluster Cluster
	state   State
	builds  *buildHandler
	bundles Bundles
	peers   *peerClient

	replicate   func(context.Context, fsm.Blob) ([]fsm.NodeID, error) // see Deps.ReplicateBundle
	checkCommit func(fsm.Commit) error
	bundleLimit int64

	remoteBase func(context.Context, string, []string, int64) (*fsm.Blob, error) // see Deps.RemoteBase
	created    createdBases
}

func (h *pushHandler) register(reg *registrar) {
	param := func(name, description string, required bool) *huma.Param {
		return &huma.Param{
			Name: name, In: "query",
			Description: description,
			Required:    required, Schema: &huma.Schema{Type: "string"},
		}
	}
	reg.handle(&huma.Operation{
		OperationID: "push", Method: http.MethodPost, Path: prefix + "/push", Tags: []string{"builds"},
		Summary: "Upload a commit and build it",
		Description: "The body is a git bundle that contains the commit. " +
			"The response is sent after two nodes have stored the bundle, if the cluster has two. " +
			"Served by the leader; other nodes forward the request.",
		Parameters: []*huma.Param{
			param("repo", "Repository name", true), param("sha", "Commit SHA", true),
			param("ref", "Git ref; defaults to the default branch", false), param("message", "", false),
			param("author", "", false), param("event", whenEventDoc, false), param("workflow", workflowDoc, false),
			{
				Name: "input", In: "query",
				Description: "Input for narwhal.yml, as name=value; can be repeated",
				Schema:      &huma.Schema{Type: "array", Items: &huma.Schema{Type: "string"}},
			},
			{
				Name: "base", In: "query",
				Description: "SHA-256 of an earlier bundle whose objects this one omits; can be repeated, oldest first. " +
					"If one is unavailable, the response is 409 with the code base_missing",
				Schema: &huma.Schema{Type: "array", Items: &huma.Schema{Type: "string"}},
			},
			{
				Name: "Idempotency-Key", In: "header",
				Description: "Requests with the same token and key take effect once",
				Schema:      &huma.Schema{Type: "string"},
			},
		},
		RequestBody: &huma.RequestBody{Required: true, Content: map[string]*huma.MediaType{
			"application/octet-stream": {Schema: &huma.Schema{Type: "string", Format: "binary"}},
		}},
		Responses: map[string]*huma.Response{"201": {Description: "Accepted", Content: map[string]*huma.MediaType{
			"application/json": {Schema: reg.openAPI.Components.Schemas.Schema(reflect.TypeFor[PushResult](), true, "")},
		}}},
	}, proxyToLeader, h.push)
	h.registerBases(reg)
	h.registerRemoteBase(reg)
}

func (h *pushHandler) push(w http.ResponseWriter, r *http.Request) {
	pushed, index, err := h.accept(w, r)
	if err != nil {
		h.writeError(w, err)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set(HeaderIndex, strconv.FormatUint(index, 10))
	w.WriteHeader(http.StatusCreated)
	_ = json.NewEncoder(w).Encode(pushed) // if this fails, a retry with the same key finds the build
}

func (h *pushHandler) accept(w http.ResponseWriter, r *http.Request) (*PushResult, uint64, error) {
	q := r.URL.Query()
	key := r.Header.Get("Idempotency-Key")
	if len(key) > maxIdempotencyKey {
		return nil, 0, problem(http.StatusUnprocessableEntity, CodeInvalid,
			"Idempotency-Key: must be at most %d bytes", maxIdempotencyKey)
	}
	repo := requestedRepo(r.Context(), h.state.State(), q.Get("repo"))
	commit := fsm.Commit{
		Repo: repo, SHA: q.Get("sha"), Ref: q.Get("ref"), Event: fsm.EventManual, Message: q.Get("message"),
		Author: q.Get("author"), WhenEvent: fsm.Event(q.Get("event")), Workflow: q.Get("workflow"),
		Bundle: strings.Repeat("0", 64), Holders: []fsm.NodeID{h.cluster.Self()}, // placeholders, to validate before the upload
	}
	if commit.Ref == "" {
		commit.Ref = h.state.State().DefaultRef(commit.Repo)
	}
	if !callerOf(r.Context()).CanSee(commit.Repo) {
		return nil, 0, outOfScope(r.Context(), commit.Repo)
	}
	if err := checkDoctorRepo(r.Context(), h.state.State(), commit.Repo); err != nil { // before the upload
		return nil, 0, err
	}
	if err := h.checkCommit(withShortText(commit)); err != nil {
		return nil, 0, problem(http.StatusUnprocessableEntity, CodeInvalid, "%s", err)
	}
	if p := cmp.Or(applyWhenEvent(h.state.State(), &commit), applyWorkflow(h.state.State(), &commit)); p != nil {
		return nil, 0, p
	}
	inputs, err := parseInputs(q["input"])
	if err != nil {
		return nil, 0, problem(http.StatusUnprocessableEntity, CodeInvalid, "%s", err)
	}
	if len(q["base"]) > maxBases {
		return nil, 0, problem(http.StatusUnprocessableEntity, CodeInvalid,
			"base: got %d, the maximum is %d", len(q["base"]), maxBases)
	}
	add := fsm.AddBuild{Key: buildKey(r.Context(), h.state, Idempotency{key}), Commit: commit, Inputs: inputs}
	return h.storeAndBuild(w, r, add)
}

// storeAndBuild stores the request's bundle and creates the build.
func (h *pushHandler) storeAndBuild(w http.ResponseWriter, r *http.Request, add fsm.AddBuild) (*PushResult, uint64, error) {
	digest, size, err := h.store(w, r)
	if err != nil {
		return nil, 0, err
	}
	if add.Commit.BundleBases, err = h.acceptBases(r.Context(), add.Commit.Repo, r.URL.Query()["base"]); err != nil {
		return nil, 0, err
	}
	holders, err := h.replicate(r.Context(), fsm.Blob{Digest: digest, Size: size})
	if err != nil {
		h.log.Warn("cannot replicate a bundle", "digest", digest, "error", err)
		return nil, 0, problem(http.StatusServiceUnavailable, CodeNoCopy,
			"push rejected because the bundle could not be replicated to a second node: check `narwhal nodes` and try again")
	}
	add.Commit.Bundle, add.Commit.Holders = digest, holders
	_, existed := h.state.State().Repo(add.Commit.Repo)
	built, err := h.builds.addBuild(r.Context(), add)
	if err != nil {
		return nil, 0, err
	}
	_, exists := h.state.State().Repo(add.Commit.Repo)
	return &PushResult{
		Build: built.Body, Bundle: digest, Size: size, Copies: len(holders), Nodes: holders,
		RepoCreated: exists && !existed,
	}, built.Index, nil
}

// withShortText shortens a commit's message and author in the same way as for a webhook, so that a request can
// contain any text that git accepts.
func withShortText(c fsm.Commit) fsm.Commit {
	c.Message, c.Author = display.Line(c.Message, display.MaxSubject), display.Line(c.Author, display.MaxAuthor)
	return c
}

// parseInputs parses name=value pairs.
func parseInputs(pairs []string) (map[string]string, error) {
	inputs := make(map[string]string, len(pairs))
	for _, pair := range pairs {
		name, value, ok := strings.Cut(pair, "=")
		if _, twice := inputs[name]; !ok || twice {
			return nil, fmt.Errorf("input %.60q: expected name=value with a unique name", pair)
		}
		inputs[name] = value
	}
	return inputs, checkInputs(inputs)
}

// store saves the request body in this node's bundle store.
func (h *pushHandler) store(w http.ResponseWriter, r *http.Request) (digest string, size int64, err error) {
	body := bufio.NewReader(http.MaxBytesReader(w, r.Body, h.bundleLimit))
	const magic = "# v2 git bundle\n" // or v3, which has the same length
	head, err := body.Peek(len(magic))
	if text := string(head); err == nil && text != magic && text != strings.Replace(magic, "2", "3", 1) ||
		errors.Is(err, io.EOF) {
		return "", 0, problem(http.StatusUnprocessableEntity, CodeInvalid,
			"the request body is not a git bundle: create one with `git bundle create`")
	}
	if err == nil {
		digest, size, err = h.bundles.Put(r.Context(), body, h.bundleLimit)
	}
	var tooLarge *http.MaxBytesError
	switch {
	case errors.As(err, &tooLarge):
		return "", 0, problem(http.StatusRequestEntityTooLarge, CodeTooLarge,
			"the bundle exceeds the push limit of %d MiB: let the cluster fetch the commit from a git server instead",
			h.bundleLimit>>20)
	case err != nil && r.Context().Err() != nil:
		return "", 0, r.Context().Err()
	case err != nil:
		return "", 0, fmt.Errorf("store bundle: %w", err)
	}
	return digest, size, nil
}
