package api

import (
	"context"
	"errors"
	"io/fs"
	"net/http"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/textfile"
	"github.com/codepr/narwhal/internal/origin"
	"github.com/codepr/narwhal/internal/peer"
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/pipeline"
)

// PipelineFile is the pipeline file of a build, as it is in the build's commit.
type PipelineFile struct {
	Path    string `json:"path" example:"narwhal.yml" doc:"Path in the repository; for a directory of pipelines, it ends with a slash"`
	Content string `json:"content" doc:"Text of the file, converted to UTF-8; for a directory, each file after a line '--- # PATH'"`
}

// pipelineFileCall takes a commit instead of a build ID, because a node without the Raft log does not know the build.
var pipelineFileCall = peer.Call[fsm.Commit, PipelineFile]{Path: nodePrefix + "/pipeline-file"}

const (
	pipelineFileTimeout = 5 * time.Second // for each node
	maxPipelineSources  = 4               // nodes that are asked for one file
)

// pipelineFileHandler reads pipeline files from the git mirrors of the nodes that ran a build.
type pipelineFileHandler struct {
	cluster  Cluster
	peers    *peerClient
	readFile func(ctx context.Context, c fsm.Commit) (path string, data []byte, err error)
}

func (h *pipelineFileHandler) register(reg *registrar) {
	huma.Register(reg.api, huma.Operation{
		OperationID: "build-pipeline", Method: http.MethodGet, Path: prefix + "/builds/{id}/pipeline",
		Tags: []string{"builds"}, Summary: "Get the pipeline file of a build", Middlewares: reg.routed(onReplica),
		Description: "The file is read from the git mirror of a node that ran the build. " +
			"For a build of one workflow, or without a pipeline file, it is the directory of the workflows.",
	}, h.show)
	handlePeer(reg, pipelineFileCall, h.readLocal)
}

type pipelineFileInput struct {
	ReadInput
	ID   fsm.BuildID `path:"id"`
	File string      `query:"file" doc:"If it is the path of a workflow, return the workflows even if there is a pipeline file"`
}

func (h *pipelineFileHandler) show(ctx context.Context, in *pipelineFileInput) (*struct{ Body PipelineFile }, error) {
	s := stateOf(ctx)
	b, ok := s.Build(in.ID)
	if !ok {
		return nil, buildNotFound(in.ID)
	}
	c, hasWorkflows := b.Commit, s.RunsWorkflows(b.Commit.Repo)
	c.Payload = nil
	if !hasWorkflows || c.Workflow == "" && !slices.Contains(workflow.Directories(""), path.Dir(in.File)) {
		file, err := h.read(ctx, b, c)
		if p, _ := errors.AsType[*Problem](err); !hasWorkflows || p == nil || p.Status != http.StatusNotFound {
			return file, err
		}
	}
	c.Workflow, c.Forge = "*", string(origin.SiteOf(s, c).Kind) // the forge selects the directory
	return h.read(ctx, b, c)
}

// read returns the pipeline file of c, which is the commit of b. If c names a workflow, it returns all workflows.
func (h *pipelineFileHandler) read(ctx context.Context, b *fsm.Build, c fsm.Commit) (*struct{ Body PipelineFile }, error) {
	nodes := h.sources(ctx, b)
	if len(nodes) == 0 {
		return nil, problem(http.StatusConflict, CodeConflict, "no node has fetched the commit of build %d", b.ID)
	}
	var failures []string
	for _, node := range nodes {
		file, err := h.readOn(ctx, node, c)
		switch p, _ := errors.AsType[*Problem](err); {
		case err == nil:
			return &struct{ Body PipelineFile }{file}, nil
		case p != nil && p.Status != http.StatusServiceUnavailable: // every node would respond the same way
			return nil, p
		case errors.Is(err, peer.ErrNoResponse):
			err = errors.New("it is unreachable")
		}
		failures = append(failures, "node "+h.peers.nodeName(node)+": "+err.Error())
	}
	return nil, problem(http.StatusServiceUnavailable, CodeNodeUnreachable,
		"cannot read the pipeline file of build %d (%s): read it in the repository, at commit %s",
		b.ID, strings.Join(failures, "; "), b.Commit.SHA)
}

// sources returns the nodes that have fetched the commit of a build. Nodes that are online come first.
func (h *pipelineFileHandler) sources(ctx context.Context, b *fsm.Build) []fsm.NodeID {
	s := stateOf(ctx)
	var online, offline []fsm.NodeID
	members := h.cluster.Members()
	for j := range s.Jobs(b.ID) {
		for _, a := range j.Attempts {
			_, a = logOrigin(ctx, s, j.ID, a)
			switch {
			case a.Node.IsWorker() || slices.Contains(online, a.Node) || slices.Contains(offline, a.Node):
			case slices.ContainsFunc(members, func(m Member) bool { return m.ID == a.Node && m.Alive }):
				online = append(online, a.Node)
			default:
				offline = append(offline, a.Node)
			}
		}
	}
	nodes := slices.Concat(online, offline)
	return nodes[:min(len(nodes), maxPipelineSources)]
}

// readOn reads a commit's pipeline file on a node. A Problem has status 503 if another node may have the file.
func (h *pipelineFileHandler) readOn(ctx context.Context, node fsm.NodeID, c fsm.Commit) (PipelineFile, error) {
	ctx, cancel := context.WithTimeout(ctx, pipelineFileTimeout)
	defer cancel()
	if node == h.cluster.Self() {
		return h.readLocal(ctx, c)
	}
	return callPeer(ctx, h.peers, pipelineFileCall, node, c)
}

func (h *pipelineFileHandler) readLocal(ctx context.Context, c fsm.Commit) (PipelineFile, error) {
	if h.readFile == nil {
		return PipelineFile{}, problem(http.StatusServiceUnavailable, CodeNoCopy, "it has no git mirrors")
	}
	path, data, err := h.readFile(ctx, c)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return PipelineFile{}, problem(http.StatusNotFound, CodeNotFound, "commit %s has no pipeline file", c.SHA)
	case err != nil:
		return PipelineFile{}, problem(http.StatusServiceUnavailable, CodeNoCopy, "%s", err)
	case len(data) > pipeline.MaxSize:
		return PipelineFile{}, problem(http.StatusUnprocessableEntity, CodeTooLarge,
			"%s has %d bytes; the limit for a pipeline file is %d", path, len(data), pipeline.MaxSize)
	}
	return PipelineFile{Path: path, Content: strings.ToValidUTF8(string(textfile.Decode(data)), "\uFFFD")}, nil
}
