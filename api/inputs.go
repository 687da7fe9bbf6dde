package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/origin"
	"github.com/codepr/narwhal/internal/peer"
	"github.com/codepr/narwhal/pipeline"
)

// DeclaredInputs lists the inputs that a pipeline file accepts for manual builds.
type DeclaredInputs struct {
	Inputs []pipeline.Input `json:"inputs" doc:"Inputs in file order"`
}

// inputsCall takes a commit instead of a build ID, because a node without the Raft log does not know the build.
var inputsCall = peer.Call[fsm.Commit, DeclaredInputs]{Path: nodePrefix + "/inputs"}

const (
	inputsTimeout   = 10 * time.Second
	inputsErrorTTL  = time.Minute // how long a failure to read a file is cached
	maxCachedInputs = 1000
)

// inputCache caches the declared inputs of builds. The file of a commit never changes.
type inputCache struct {
	mu      sync.Mutex
	entries map[fsm.BuildID]cachedInputs
}

type cachedInputs struct {
	inputs  []pipeline.Input
	err     error
	expires time.Time // zero means never
}

// inputHandler finds the inputs that the pipeline file of a build declares.
type inputHandler struct {
	state    State
	cluster  Cluster
	peers    *peerClient
	readFile func(ctx context.Context, c fsm.Commit) ([]pipeline.Input, error)

	now func() time.Time

	cache inputCache
}

func (h *inputHandler) register(reg *registrar) {
	huma.Register(reg.api, huma.Operation{
		OperationID: "build-inputs", Method: http.MethodGet, Path: prefix + "/builds/{id}/inputs", Tags: []string{"builds"},
		Summary: "List the inputs that the narwhal.yml of a build declares", Middlewares: reg.routed(onReplica),
	}, func(ctx context.Context, in *buildInput) (*struct{ Body DeclaredInputs }, error) {
		b, ok := stateOf(ctx).Build(in.ID)
		if !ok {
			return nil, buildNotFound(in.ID)
		}
		inputs, err := h.inputsOf(ctx, b)
		if err != nil {
			return nil, inputsProblem(b, err)
		}
		return &struct{ Body DeclaredInputs }{DeclaredInputs{append([]pipeline.Input{}, inputs...)}}, nil
	})
	handlePeer(reg, inputsCall, func(ctx context.Context, c fsm.Commit) (DeclaredInputs, error) {
		inputs, err := h.readInputs(ctx, c)
		if err != nil && !hasStatus(err, http.StatusUnprocessableEntity) {
			err = problem(http.StatusNotFound, CodeNotFound, "%s", err)
		}
		return DeclaredInputs{inputs}, err
	})
}

// cachedError is a failure to read a file, which is returned again for inputsErrorTTL.
type cachedError struct{ error }

func (e cachedError) Unwrap() error { return e.error }

// inputsProblem converts an error of Inputs. The status is 503 only if a retry can succeed.
func inputsProblem(b *fsm.Build, err error) *Problem {
	if p, ok := errors.AsType[*Problem](err); ok {
		return p
	}
	p := problem(http.StatusServiceUnavailable, CodeNodeUnreachable, "cannot read the inputs of build %d: %s", b.ID, err)
	if _, ok := errors.AsType[cachedError](err); ok {
		p.retryAfter = strconv.Itoa(int(inputsErrorTTL.Seconds()))
	}
	return p
}

// Inputs returns the inputs that the pipeline file of a build declares. It asks the node that planned the build,
// because that node has the commit.
func (s *Server) Inputs(ctx context.Context, b *fsm.Build) ([]pipeline.Input, error) {
	return s.inputs.inputsOf(ctx, b)
}

// inputsOf implements Server.Inputs.
func (h *inputHandler) inputsOf(ctx context.Context, b *fsm.Build) ([]pipeline.Input, error) {
	plan, ok := withArchived(ctx, h.state.State(), b.ID).Job(fsm.JobID{Build: b.ID})
	if !ok || !plan.Status.Terminal() {
		return nil, fmt.Errorf("build %d is not planned yet", b.ID)
	}
	if len(plan.Attempts) == 0 {
		return nil, problem(http.StatusConflict, CodeConflict, "build %d ended before its pipeline file was read", b.ID)
	}
	now := h.now()
	h.cache.mu.Lock()
	entry, ok := h.cache.entries[b.ID]
	h.cache.mu.Unlock()
	if ok && (entry.expires.IsZero() || now.Before(entry.expires)) {
		return entry.inputs, entry.err
	}
	ctx, cancel := context.WithTimeout(ctx, inputsTimeout)
	defer cancel()
	_, a := logOrigin(ctx, h.state.State(), plan.ID, plan.Attempts[len(plan.Attempts)-1])
	if slices.ContainsFunc(h.cluster.Members(), func(m Member) bool { return m.ID == a.Node && !m.Alive }) {
		return nil, fmt.Errorf("node %s, which planned the build, is offline", h.peers.nodeName(a.Node))
	}
	c := b.Commit
	c.Payload = nil
	if c.Workflow != "" {
		c.Forge = string(origin.SiteOf(h.state.State(), c).Kind) // it selects the directory of the workflows
	}
	if a.Node == h.cluster.Self() {
		entry.inputs, entry.err = h.readInputs(ctx, c)
	} else {
		entry.inputs, entry.err = h.requestInputs(ctx, a.Node, c)
	}
	if entry.expires = (time.Time{}); entry.err != nil {
		entry.expires, entry.err = now.Add(inputsErrorTTL), cachedError{entry.err}
	}
	if ctx.Err() != nil {
		return nil, fmt.Errorf("timed out reading the pipeline file: %w", ctx.Err()) // not cached: another caller may have more time
	}
	h.cache.mu.Lock()
	defer h.cache.mu.Unlock()
	if h.cache.entries == nil || len(h.cache.entries) >= maxCachedInputs {
		h.cache.entries = make(map[fsm.BuildID]cachedInputs)
	}
	h.cache.entries[b.ID] = entry
	return entry.inputs, entry.err
}

func (h *inputHandler) readInputs(ctx context.Context, c fsm.Commit) ([]pipeline.Input, error) {
	if h.readFile == nil {
		return nil, fmt.Errorf("git is unavailable because node %s runs no jobs", h.peers.nodeName(h.cluster.Self()))
	}
	inputs, err := h.readFile(ctx, c)
	if _, invalid := errors.AsType[pipeline.Errors](err); invalid {
		return nil, problem(http.StatusUnprocessableEntity, CodeInvalid, "the pipeline file is invalid: %s", err)
	}
	return inputs, err
}

func (h *inputHandler) requestInputs(ctx context.Context, node fsm.NodeID, c fsm.Commit) ([]pipeline.Input, error) {
	declared, err := callPeer(ctx, h.peers, inputsCall, node, c)
	switch {
	case err == nil, hasStatus(err, http.StatusUnprocessableEntity):
		return declared.Inputs, err
	case errors.Is(err, peer.ErrNoResponse):
		return nil, fmt.Errorf("node %s, which planned the build, is unreachable", h.peers.nodeName(node))
	}
	// A wrapped Problem would give its status to the client.
	return nil, fmt.Errorf("node %s, which planned the build: %s", h.peers.nodeName(node), err.Error())
}
