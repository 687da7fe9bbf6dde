package api

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/textfile"
	"github.com/codepr/narwhal/pipeline"
)

// PipelineFile is the pipeline file of a build, as it is in the build's commit.
type PipelineFile struct {
	Path    string `json:"path" example:"narwhal.yml" doc:"Path in the repository; for a directory of pipelines, it ends with a slash"`
	Content string `json:"content" doc:"Text of the file, converted to UTF-8; for a directory, each file after a line '--- # PATH'"`
}

const (
	pipelineFilePath    = nodePrefix + "/pipeline-file"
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
		Description: "The file is read from the git mirror of a node that ran the build.",
	}, h.show)
	reg.peer.HandleFunc("POST "+pipelineFilePath, h.servePeer)
}

func (h *pipelineFileHandler) show(ctx context.Context, in *buildInput) (*struct{ Body PipelineFile }, error) {
	b, ok := stateOf(ctx).Build(in.ID)
	if !ok {
		return nil, buildNotFound(in.ID)
	}
	nodes := h.sources(ctx, b)
	if len(nodes) == 0 {
		return nil, problem(http.StatusConflict, CodeConflict, "no node has fetched the commit of build %d", b.ID)
	}
	var failures []string
	for _, node := range nodes {
		file, p := h.readOn(ctx, node, b.Commit)
		switch {
		case p == nil:
			return &struct{ Body PipelineFile }{file}, nil
		case p.Status != http.StatusServiceUnavailable: // every node would respond the same way
			return nil, p
		}
		failures = append(failures, "node "+h.peers.nodeName(node)+": "+p.Detail)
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
			case slices.Contains(online, a.Node) || slices.Contains(offline, a.Node):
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

// readOn reads a commit's pipeline file on a node. The problem has status 503 if another node may have the file.
func (h *pipelineFileHandler) readOn(ctx context.Context, node fsm.NodeID, c fsm.Commit) (PipelineFile, *Problem) {
	ctx, cancel := context.WithTimeout(ctx, pipelineFileTimeout)
	defer cancel()
	if node == h.cluster.Self() {
		return h.readLocal(ctx, c)
	}
	file, err := h.request(ctx, node, c)
	if p, ok := errors.AsType[*Problem](err); ok {
		return file, p
	}
	if err != nil {
		return file, problem(http.StatusServiceUnavailable, CodeNodeUnreachable, "%s", err)
	}
	return file, nil
}

func (h *pipelineFileHandler) readLocal(ctx context.Context, c fsm.Commit) (PipelineFile, *Problem) {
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

// servePeer takes a commit instead of a build ID, because a node without the Raft log does not know the build.
func (h *pipelineFileHandler) servePeer(w http.ResponseWriter, r *http.Request) {
	var c fsm.Commit
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxBody)).Decode(&c); err != nil {
		problem(http.StatusUnprocessableEntity, CodeInvalid, "%s", err).write(w)
		return
	}
	file, p := h.readLocal(r.Context(), c)
	if p != nil {
		p.write(w)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(file) // on a write error, the peer asks another node
}

func (h *pipelineFileHandler) request(ctx context.Context, node fsm.NodeID, c fsm.Commit) (file PipelineFile, err error) {
	body, err := json.Marshal(c)
	if err != nil {
		return file, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+string(node)+pipelineFilePath, bytes.NewReader(body))
	if err != nil {
		return file, err
	}
	resp, err := h.peers.roundTrip(node, req)
	if err != nil {
		return file, errors.New("it is unreachable")
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode == http.StatusOK {
		err = json.NewDecoder(resp.Body).Decode(&file)
		return file, err
	}
	var p Problem
	if json.NewDecoder(resp.Body).Decode(&p) != nil || p.Detail == "" {
		return file, fmt.Errorf("it responded with %s and may run an older version", resp.Status)
	}
	return file, &p
}
