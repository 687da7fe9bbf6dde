package agent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/origin"
)

// LeaderQueue sends commits to the leader's LeaderHandler, which writes them to the replicated log. It is the queue
// of a node without RabbitMQ, and the fallback of a node with it.
type LeaderQueue struct {
	Client LeaderClient

	// Call is used if Client is nil.
	//
	// Deprecated: Set Client.
	Call func(ctx context.Context, request, reply any) error
}

// LeaderClient is the connection from a node to the leader's LeaderHandler. In a running node it is
// commitClient (internal/node/webhooks.go).
type LeaderClient interface {
	// SubmitCommit posts the request as JSON and returns the leader's reply. It retries while the
	// leadership changes, until ctx is done.
	SubmitCommit(ctx context.Context, request LeaderRequest) (LeaderResponse, error)
}

// LeaderRequest is the JSON body that a node sends to the leader: a commit or a deletion. If Again is set, the
// commit is built even if it was built before. Requests with the same Again create one build.
type LeaderRequest struct {
	message
	Again string `json:"again,omitempty"`
	// CheckOnly asks the leader only to check the clone URL and the queue limit. A leader of an older
	// version builds the commit, and treats the message that follows as a redelivery.
	CheckOnly bool `json:"check_only,omitempty"`
	// FromBroker is true if a Relay took the message from RabbitMQ.
	FromBroker bool `json:"from_broker,omitempty"`
	// Move, if set, replaces the commit or deletion.
	Move *MoveRequest `json:"move,omitempty"`
	// StateVersion is the sender's fsm.StateVersion. It is 0 up to unreportedStateVersion.
	StateVersion uint `json:"state_version,omitempty"`
}

const unreportedStateVersion = 6

// checkVersion rejects the request of a node that is too old for the state. Such a node has verified the webhook without
// the cluster's settings, such as the repository's own secret. The rejection is permanent, so that the node does not
// send the same webhook again after its upgrade. state may be nil.
func (r *LeaderRequest) checkVersion(state func() *fsm.State) error {
	if state == nil || state().Version() <= max(r.StateVersion, unreportedStateVersion) {
		return nil
	}
	return fmt.Errorf("%w: the node that received it is too old to apply the cluster's settings; "+
		"upgrade that node, then send it again", ErrBadCommit)
}

// LeaderResponse is the leader's reply to a LeaderRequest. Bad is the validation error, if any. The other fields are
// as in Receipt.
type LeaderResponse struct {
	Build fsm.BuildID `json:"build,omitempty"`
	Known bool        `json:"known,omitempty"`
	Late  bool        `json:"late,omitempty"`
	Bad   string      `json:"bad,omitempty"`
	// QueueFull is true if the repository is at its queue limit. Bad is then set too, so that a node of an older
	// version also rejects the webhook.
	QueueFull bool `json:"queue_full,omitempty"`
	// Disabled is true if the repository is disabled. Bad is then set too.
	Disabled bool `json:"disabled,omitempty"`
	// Ignored is true if the event starts no build. Bad is then the reason.
	Ignored bool `json:"ignored,omitempty"`
}

// Publish implements Queue.
func (q LeaderQueue) Publish(ctx context.Context, c fsm.Commit, delivery string) (Receipt, error) {
	return q.submit(ctx, LeaderRequest{message: newMessage(c, delivery)})
}

// Forget implements Queue.
func (q LeaderQueue) Forget(ctx context.Context, d Deletion, delivery string) error {
	_, err := q.submit(ctx, LeaderRequest{message: message{Version: deletionVersion, Deleted: &d, Delivery: delivery}})
	return err
}

// Again builds a commit even if it was built before; see Record.
func (q LeaderQueue) Again(ctx context.Context, c fsm.Commit, key string) (Receipt, error) {
	return q.submit(ctx, LeaderRequest{message: newMessage(c, ""), Again: key})
}

// submit implements requestQueue.
func (q LeaderQueue) submit(ctx context.Context, request LeaderRequest) (Receipt, error) {
	client := q.Client
	if client == nil {
		client = untypedClient(q.Call)
	}
	request.StateVersion = fsm.StateVersion
	reply, err := client.SubmitCommit(ctx, request)
	if err != nil {
		return Receipt{}, fmt.Errorf("%w: send %s to the leader: %w", ErrUnavailable, request.key(), err)
	}
	if reply.Disabled {
		return Receipt{}, fmt.Errorf("%w%s", fsm.ErrRepoDisabled, strings.TrimPrefix(reply.Bad, fsm.ErrRepoDisabled.Error()))
	}
	if reply.Ignored {
		return Receipt{}, fmt.Errorf("%w%s", activity.ErrIgnored, strings.TrimPrefix(reply.Bad, activity.ErrIgnored.Error()))
	}
	if strings.HasPrefix(reply.Bad, fmt.Sprint("version ", activityVersion)) { // each release words the rest differently
		return Receipt{}, activity.ErrOldCluster
	}
	if reply.QueueFull {
		return Receipt{}, fmt.Errorf("%w%s", fsm.ErrQueueFull, strings.TrimPrefix(reply.Bad, fsm.ErrQueueFull.Error()))
	}
	if reply.Bad != "" {
		return Receipt{}, fmt.Errorf("%w: %s", ErrBadCommit, strings.TrimPrefix(reply.Bad, ErrBadCommit.Error()+": "))
	}
	return Receipt{Build: reply.Build, Known: reply.Known, Late: reply.Late}, nil
}

// LeaderHandler receives LeaderRequests by POST and proposes them. Only cluster nodes can reach it. It responds with
// 503 if this node is not the leader. Overtaken reports whether a branch has been pushed again since its deletion.
type LeaderHandler struct {
	Proposer  Proposer
	Overtaken SupersededFunc
	// Made returns the build that was created with an idempotency key.
	Made func(key string) (fsm.BuildID, bool)
	// State returns the leader's state, which a request's clone URL is checked against. Optional.
	State func() *fsm.State
	// Move follows a rename at a forge. Its error wraps ErrBadCommit if it rejects the request. Optional.
	Move func(ctx context.Context, move MoveRequest) error
	Log  *slog.Logger
}

// ServeHTTP implements http.Handler.
func (h *LeaderHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var request LeaderRequest
	err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxMessageBody)).Decode(&request)
	if err == nil && (request.Move == nil || h.Move == nil) {
		err = request.check()
	}
	if err != nil {
		writeJSON(w, http.StatusOK, LeaderResponse{Bad: err.Error()})
		return
	}
	receipt, err := h.handle(r.Context(), &request)
	switch {
	case errors.Is(err, ErrBadCommit):
		writeJSON(w, http.StatusOK, LeaderResponse{Bad: err.Error()})
	case errors.Is(err, fsm.ErrQueueFull):
		writeJSON(w, http.StatusOK, LeaderResponse{Bad: err.Error(), QueueFull: true})
	case errors.Is(err, activity.ErrIgnored):
		writeJSON(w, http.StatusOK, LeaderResponse{Bad: err.Error(), Ignored: true})
	case errors.Is(err, fsm.ErrRepoDisabled):
		writeJSON(w, http.StatusOK, LeaderResponse{Bad: err.Error(), Disabled: true})
	case err != nil:
		h.Log.Warn("cannot propose a commit received from a node", "key", request.key(), "repo", request.repo(), "error", err)
		writeJSON(w, http.StatusServiceUnavailable,
			problem{Title: "commit not accepted", Status: http.StatusServiceUnavailable, Detail: err.Error()})
	default:
		writeJSON(w, http.StatusOK, LeaderResponse{Build: receipt.Build, Known: receipt.Known, Late: receipt.Late})
	}
}

// handle proposes the request's commit or deletion.
func (h *LeaderHandler) handle(ctx context.Context, request *LeaderRequest) (Receipt, error) {
	if err := request.checkVersion(h.State); err != nil {
		h.Log.Warn("rejected a commit from an outdated node; find it with `narwhal nodes` and upgrade it", "repo", request.repo())
		return Receipt{}, err
	}
	if request.Move != nil && h.Move != nil {
		return Receipt{}, h.Move(ctx, *request.Move)
	}
	queue := LogQueue{Proposer: h.Proposer, Overtaken: h.Overtaken}
	if request.Deleted != nil {
		return Receipt{}, queue.Forget(ctx, *request.Deleted, request.Delivery)
	}
	if err := request.checkOrigin(h.State); err != nil {
		return Receipt{}, err
	}
	if request.CheckOnly {
		return Receipt{}, request.checkQueue(h.State)
	}
	if request.FromBroker {
		return queue.propose(ctx, request.brokerCommand().AddBuild)
	}
	if request.Again == "" {
		return queue.propose(ctx, request.command().AddBuild)
	}
	original, built := h.Made(request.Commit.Key())
	if request.Commit.Activity != nil { // the commit of the first build is not in the webhook
		original = 0
	} else if !built { // not a retry, and the ref may have moved since the delivery
		request.Commit.Unverified = true
	}
	key, user := origin.SplitReplayKey(request.Again)
	return queue.propose(ctx, &fsm.AddBuild{Key: "replay:" + key, Commit: request.Commit, RetryOf: original, By: user})
}
