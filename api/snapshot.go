package api

import (
	"context"
	"io"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
)

// BackupFunc writes the logs and artifacts of a state's builds to w.
type BackupFunc func(ctx context.Context, w io.Writer, state *fsm.State) error

func (h *clusterHandler) registerSnapshot(reg *registrar) {
	reg.handle(&huma.Operation{
		OperationID: "read-snapshot", Method: http.MethodGet, Path: prefix + "/snapshot", Tags: []string{"cluster"},
		Summary: "Download a snapshot of the replicated state",
		Description: "The snapshot is in the nodes' storage format, and " + HeaderIndex +
			" is the index of its last entry. It contains encrypted secrets " +
			"but not their key; `narwhal snapshot save` adds the cluster keys. " +
			"The download is recorded in the audit log, unless it is a `stale` read without `history` or `files`.",
		Parameters: []*huma.Param{{
			Name: "history", In: "query", Schema: &huma.Schema{Type: "boolean"},
			Description: "Append the files of the archived builds, as a backup needs them",
		}, {
			Name: "files", In: "query", Schema: &huma.Schema{Type: "boolean"},
			Description: "Append the archived builds, and then a tar archive of all finished logs and artifacts",
		}},
		Responses: map[string]*huma.Response{"200": {Description: "State snapshot", Content: map[string]*huma.MediaType{
			"application/octet-stream": {Schema: &huma.Schema{Type: "string", Format: "binary"}},
		}}},
	}, onReplica, h.sendSnapshot)
}

func (h *clusterHandler) sendSnapshot(w http.ResponseWriter, r *http.Request) {
	withSegments, p := boolOption(r.URL.Query(), "history")
	if p != nil {
		p.write(w)
		return
	}
	withFiles, p := boolOption(r.URL.Query(), "files")
	if p != nil {
		p.write(w)
		return
	}
	state, store := stateOf(r.Context()), historyStore(r.Context())
	if withSegments = (withSegments || withFiles) && store != nil; withSegments {
		if err := store.Load(r.Context(), state.Manifest()); err != nil {
			problem(http.StatusServiceUnavailable, CodeNoCopy, "the build history is incomplete: %s; try again", err).write(w)
			return
		}
	}
	h.auditSnapshot(r, withSegments, withFiles)
	w.Header().Set("Content-Type", "application/octet-stream")
	_, err := state.WriteTo(w)
	if err == nil && withSegments {
		err = store.WriteBackup(r.Context(), w, state)
	}
	if err == nil && withFiles && h.backupFiles != nil {
		err = h.backupFiles(r.Context(), w, state)
	}
	if err != nil {
		h.log.Warn("cannot send the snapshot", "error", err)
		panic(http.ErrAbortHandler) // abort, so that the client does not take the truncated snapshot as complete
	}
}

// auditSnapshot records a download before it starts. A stale read of the state alone is not recorded, because clients
// use it to compare the nodes' states at one index, and the event would advance that index.
func (h *clusterHandler) auditSnapshot(r *http.Request, withSegments, withFiles bool) {
	stale, _ := boolOption(r.URL.Query(), "stale") // the router has validated it
	contents := "state"
	switch {
	case h.audit == nil:
		return
	case withFiles:
		contents = "state, history and files"
	case withSegments:
		contents = "state and history"
	case stale:
		return
	}
	h.audit(r.Context(), fsm.AuditSnapshotDownloaded, contents)
}
