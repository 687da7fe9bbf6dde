package gateway

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/peer"
	"github.com/codepr/narwhal/internal/storage"
	"github.com/codepr/narwhal/internal/worker/permit"
	"github.com/codepr/narwhal/internal/worker/tunnel"
	"github.com/codepr/narwhal/secret"
)

func (g *Gateway) serveFile(w http.ResponseWriter, r *http.Request) {
	name := fileName{Kind: fsm.BlobKind(r.PathValue("kind")), Digest: r.PathValue("digest")}
	name.Ticket = fsm.NodeID(r.URL.Query().Get(tunnel.TicketParameter))
	permitted, err := g.askLeader(r.Context(), permitRequest{File: &name})
	if err != nil {
		peer.WriteError(w, err)
		return
	}
	g.Storage.ServeFile(w, r, name.Kind, permitted.File)
}

func (g *Gateway) receiveArchive(w http.ResponseWriter, r *http.Request) {
	receipt, err := g.storeArchive(r.Context(), r.PathValue("digest"), stallLimited{r.Body, http.NewResponseController(w)})
	if err != nil {
		peer.WriteError(w, err)
		return
	}
	w.Header().Set(tunnel.ReceiptHeader, receipt)
	w.WriteHeader(http.StatusNoContent)
}

// A receipt proves that a worker has uploaded a file. Without it, a worker could name the digest of another repository's
// file as its own artifact or cache, and then read it. The worker uses the receipt in place of a holder. It is receiptPrefix
// and the real fsm.Blob, encrypted for this worker and digest.
const receiptPrefix = "receipt:"

// proof identifies a receipt or a ticket.
type proof struct {
	prefix string
	worker fsm.NodeID
	digest string
}

func (p proof) name() string { return p.prefix + string(p.worker) + "/" + p.digest }

// sealHolder encrypts a value into the form of a holder.
func sealHolder[T any](secrets *secret.Box, p proof, value T) (fsm.NodeID, error) {
	text, err := json.Marshal(value)
	if err != nil {
		return "", err
	}

	sealed, err := secrets.Seal("", p.name(), string(text))
	return fsm.NodeID(p.prefix + base64.RawURLEncoding.EncodeToString(sealed)), err
}

// openHolder reverses sealHolder.
func openHolder[T any](secrets *secret.Box, p proof, holder fsm.NodeID) (value T, ok bool) {
	sealed, err := base64.RawURLEncoding.DecodeString(strings.TrimPrefix(string(holder), p.prefix))
	if err != nil {
		return value, false
	}

	text, err := secrets.Open("", p.name(), sealed)
	ok = err == nil && json.Unmarshal([]byte(text), &value) == nil
	return value, ok
}

func (g *Gateway) storeArchive(ctx context.Context, digest string, body io.Reader) (receipt string, err error) {
	if _, err := g.askLeader(ctx, permitRequest{}); err != nil {
		return "", err
	}
	stored, err := g.Storage.ReceiveArchive(ctx, digest, body)
	if err != nil {
		return "", err
	}
	holder, err := sealHolder(g.Secrets, proof{receiptPrefix, callerOf(ctx).ID(), stored.Digest}, stored)
	return string(holder), err
}

func (g *Gateway) receipts(worker fsm.NodeID) permit.Receipts {
	return func(claimed fsm.Blob) (stored fsm.Blob, ok bool) {
		for _, holder := range claimed.Holders {
			if strings.HasPrefix(string(holder), receiptPrefix) {
				return openHolder[fsm.Blob](g.Secrets, proof{receiptPrefix, worker, claimed.Digest}, holder)
			}
		}
		return stored, false
	}
}

func (g *Gateway) appendLog(ctx context.Context, chunk tunnel.LogChunk) (at tunnel.LogPosition, err error) {
	if err := g.authorizeLog(ctx, chunk.Ref); err != nil {
		return at, err
	}
	logs := g.Storage.WorkerLogs
	at.Node = g.Peers.Self()
	at.Size, err = logs.Append(callerOf(ctx).ID(), chunk.Ref, chunk.Offset, chunk.Data)
	if err == nil && chunk.Last && at.Size >= chunk.Offset+int64(len(chunk.Data)) {
		at.OneCopy, err = logs.Sync(ctx, chunk.Ref, at.Size)
	}
	if errors.Is(err, storage.ErrLogEnded) {
		err = peer.Errorf(http.StatusForbidden, "%s", err)
	}
	return at, err
}

// authorizeLog prefers this node's state, because each job sends output every second, also during an election.
func (g *Gateway) authorizeLog(ctx context.Context, ref fsm.AttemptRef) error {
	caller := callerOf(ctx)
	w, err := permit.Check(g.State(), caller.ID(), caller.Token)
	if err == nil && w.Log(ref) == nil && g.Cluster.HasLog() && !caller.Expired(time.Now()) {
		return nil
	}
	_, err = g.askLeader(ctx, permitRequest{Log: &ref})
	return err
}

// endedLogsCall is storage.EndedLogs on the leader.
var endedLogsCall = peer.Call[[]fsm.AttemptRef, []int64]{Path: "/node/v1/workers/ended-logs"}

// SealLogs has the logs of workers sealed when their attempts have ended, until ctx is done.
func (g *Gateway) SealLogs(ctx context.Context) error {
	return g.Storage.WorkerLogs.Run(ctx, func(ctx context.Context, refs []fsm.AttemptRef) ([]int64, error) {
		return endedLogsCall.OnLeader(ctx, g.Peers, refs)
	})
}

func (g *Gateway) endedLogs(_ context.Context, refs []fsm.AttemptRef) ([]int64, error) {
	if !g.Leading() {
		return nil, errNotLeader
	}
	s, sizes := g.State(), make([]int64, len(refs))
	for i, ref := range refs {
		j, ok := s.Job(ref.Job)
		if !ok || ref.N > len(j.Attempts) || j.Attempts[ref.N-1].Token != ref.Token {
			continue
		}
		sizes[i] = -1
		if a := j.Attempts[ref.N-1]; a.Status.Terminal() {
			sizes[i] = max(0, a.LogBytes+a.LogMissing)
		}
	}
	return sizes, nil
}
