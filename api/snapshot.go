package api

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history"
	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// BackupFunc writes the logs and artifacts of a state's builds to w.
type BackupFunc func(ctx context.Context, w io.Writer, state *fsm.State) error

func (h *clusterHandler) registerSnapshot(reg *registrar) {
	reg.handle(&huma.Operation{
		OperationID: "read-snapshot", Method: http.MethodGet, Path: prefix + "/snapshot", Tags: []string{"cluster"},
		Summary: "Download a snapshot of the replicated state",
		Description: "The snapshot is in the nodes' storage format, and " + HeaderIndex +
			" is the index of its last entry. It contains encrypted secrets " +
			"but not their key; `narwhal snapshot save` adds the cluster keys. `narwhal snapshot restore` reads both. " +
			"The download is recorded in the audit log, unless it is a `stale` read without `history` or `files`.",
		Parameters: []*huma.Param{{
			Name: "history", In: "query", Schema: &huma.Schema{Type: "boolean"},
			Description: "Append the files of the archived builds, which a backup needs. The default is true, or false " +
				"for a `stale` read. Without this parameter, the request fails with 503 while some archived builds " +
				"are lost or the keys are being rotated.",
		}, {
			Name: "files", In: "query", Schema: &huma.Schema{Type: "boolean"},
			Description: "Append the archived builds, and then a tar archive of all finished logs and artifacts",
		}, {
			Name: "state_version", In: "query", Schema: &huma.Schema{Type: "integer"},
			Description: "The newest state version that the client can decode. A newer state is wrapped in an older " +
				"format, which `narwhal snapshot restore` unwraps.",
		}},
		Responses: map[string]*huma.Response{"200": {Description: "State snapshot", Content: map[string]*huma.MediaType{
			"application/octet-stream": {Schema: &huma.Schema{Type: "string", Format: "binary"}},
		}}},
	}, onReplica, h.sendSnapshot)
}

func (h *clusterHandler) sendSnapshot(w http.ResponseWriter, r *http.Request) {
	state, store := stateOf(r.Context()), historyStore(r.Context())
	withSegments, withFiles, p := snapshotContents(r.URL.Query(), state)
	if p != nil {
		p.write(w)
		return
	}
	version, p := clientStateVersion(r.URL.Query())
	if p != nil {
		p.write(w)
		return
	}

	if withFiles {
		state = h.awaitSealedLogs(r.Context(), state)
		w.Header().Set(HeaderIndex, strconv.FormatUint(state.Index(), 10))
	}
	if withSegments = withSegments && store != nil; withSegments {
		if err := store.Load(r.Context(), state.Manifest()); err != nil {
			problem(http.StatusServiceUnavailable, CodeNoCopy, "the build history is incomplete: %s; try again", err).write(w)
			return
		}
	}

	snapshot := state.SnapshotFor(version)
	h.auditSnapshot(r, withSegments, withFiles)
	w.Header().Set("Content-Type", "application/octet-stream")
	if withSegments && !withFiles { // behind a proxy that uses HTTP/1.0, only the length shows that this node has crashed
		size, _ := snapshot.WriteTo(io.Discard) // an error recurs below
		for segment := range history.BackupSegments(state) {
			size += segment.Size
		}
		w.Header().Set("Content-Length", strconv.FormatInt(size, 10))
	}
	_, err := snapshot.WriteTo(w)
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

// clientStateVersion returns the newest state version that the client of a download can decode. The CLIs of b1312b20 and
// 211aa235 do not send theirs, and are recognized by their parameters.
func clientStateVersion(q url.Values) (uint, *Problem) {
	if q.Has("state_version") {
		version, err := strconv.ParseUint(q.Get("state_version"), 10, 32)
		if err != nil {
			return 0, problem(http.StatusUnprocessableEntity, CodeInvalid,
				"state_version: want a number such as %d", fsm.StateVersion)
		}
		return uint(version), nil
	}

	if q.Get("consistent") == "true" && q.Get("history") == "true" && q.Has("files") {
		return stateversion.Reuse, nil
	}
	return fsm.StateVersion, nil
}

// sealTimeout limits the wait for the logs of finished jobs. After a host crash, a node waits 10 s for gossip before it
// seals the interrupted logs. A client waits 20 s for the response headers.
const sealTimeout = 13 * time.Second

// awaitSealedLogs returns a state that has the logs of the attempts that have ended in from. A log is sealed shortly
// after its attempt's result, and a backup has only sealed logs. After sealTimeout, it returns the current state.
func (h *clusterHandler) awaitSealedLogs(ctx context.Context, from *fsm.State) *fsm.State {
	ctx, cancel := context.WithTimeout(ctx, sealTimeout)
	defer cancel()
	for {
		state, changed := h.state.Watch()
		if ctx.Err() != nil || history.ExpectedSeals(state, from.Now()) == 0 {
			return state
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// snapshotContents returns what must follow the state in the response to a request.
//
// A client that does not mention the history may predate it, as the CLI of 9c40280 does. That client replaces its last
// backup with any response, and stores only one set of keys. It therefore gets a complete backup or an error.
func snapshotContents(q url.Values, state *fsm.State) (withSegments, withFiles bool, p *Problem) {
	if withSegments, p = boolOption(q, "history"); p != nil {
		return false, false, p
	}
	if withFiles, p = boolOption(q, "files"); p != nil {
		return false, false, p
	}
	if stale, _ := boolOption(q, "stale"); stale || q.Has("history") { // the router has validated it
		return withSegments || withFiles, withFiles, nil
	}
	const fix = "use `narwhal snapshot save` of this node's version, or add history=true to the request"
	if lost := state.Manifest().LostBuilds(); lost > 0 {
		return false, false, problem(http.StatusServiceUnavailable, CodeNoCopy,
			"%d archived builds are on no reachable node; to save the rest, %s", lost, fix)
	}
	if rotation, ok := state.KeyRotation(); ok && !rotation.Phase.Ended() {
		return false, false, problem(http.StatusServiceUnavailable, CodeConflict,
			"the cluster's keys are being rotated; try again afterwards, %s", fix)
	}
	return true, withFiles, nil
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
