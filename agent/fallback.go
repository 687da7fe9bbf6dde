package agent

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// These timeouts are short enough to leave the leader time to commit within the four seconds that a webhook may
// take.
const (
	confirmTimeout = 1500 * time.Millisecond // wait for the broker before also sending to the leader
	checkTimeout   = time.Second             // for the leader to check a request's clone URL
)

// FallbackQueue is the Queue of a node with RabbitMQ. It publishes to the broker. If the broker
// is disconnected, blocked, slow or rejects a message, it also sends the message to the leader,
// and the first to store it wins. A message that reaches both is a redelivery and builds once.
type FallbackQueue struct {
	Broker *Publisher
	Leader LeaderQueue
	// Relay, if not nil, tells whether the leader consumes from Broker. If it does not and the queue is empty, messages
	// go to the leader first, because in the queue they would depend on this node alone.
	Relay *Relay
	// State returns this node's state, which a request's clone URL is checked against if no leader responds.
	State func() *fsm.State
	Log   *slog.Logger
}

// Publish implements Queue.
func (q FallbackQueue) Publish(ctx context.Context, c fsm.Commit, delivery string) (Receipt, error) {
	m := newMessage(c, delivery)
	// A webhook that the broker has stored must be built, so the queue limit is checked first. This node's state may
	// be stale, or empty if it has no Raft log, so only the leader rejects.
	if q.State != nil && (q.State().Index() == 0 || m.checkQueue(q.State) != nil) {
		if err := q.checkWithLeader(ctx, m); isDeclined(err) {
			return Receipt{}, err
		}
	}
	return q.store(ctx, m)
}

// checkWithLeader asks the leader whether it would accept m.
func (q FallbackQueue) checkWithLeader(ctx context.Context, m message) error {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	_, err := q.Leader.submit(ctx, LeaderRequest{message: m, CheckOnly: true})
	return err
}

// Forget implements Queue.
func (q FallbackQueue) Forget(ctx context.Context, d Deletion, delivery string) error {
	_, err := q.store(ctx, message{Version: deletionVersion, Deleted: &d, Delivery: delivery})
	return err
}

// submit implements requestQueue. The clone URL is checked first, because the consumer
// cannot report a rejection to the sender.
func (q FallbackQueue) submit(ctx context.Context, request LeaderRequest) (Receipt, error) {
	if request.Again != "" {
		return q.Leader.submit(ctx, request)
	}
	switch err := q.checkWithLeader(ctx, request.message); {
	case errors.Is(err, ErrBadCommit), isDeclined(err):
		return Receipt{}, err
	case err != nil && request.checkOrigin(q.State) != nil:
		return q.Leader.submit(ctx, request) // this node's state may be stale, so only the leader rejects
	}
	return q.store(ctx, request.message)
}

func (q FallbackQueue) store(ctx context.Context, m message) (Receipt, error) {
	directCtx, cancelDirect := context.WithTimeout(ctx, checkTimeout)
	defer cancelDirect()
	if q.Relay != nil && q.Relay.mayBypassBroker(directCtx) {
		if receipt, err := q.Leader.submit(directCtx, LeaderRequest{message: m}); !errors.Is(err, ErrUnavailable) {
			return receipt, err
		}
	}

	ctx, cancel := context.WithCancel(ctx)
	var publishing sync.WaitGroup
	defer publishing.Wait()
	defer cancel()
	published := make(chan struct{})
	var brokerErr error
	publishing.Go(func() {
		defer close(published)
		if brokerErr = q.Broker.publishMessage(ctx, &m); brokerErr == nil {
			cancel() // ends the call to the leader
		}
	})
	if q.Broker.Connected() {
		select {
		case <-published:
			if brokerErr == nil {
				return Receipt{}, nil
			}
		case <-time.After(confirmTimeout):
		}
	}
	receipt, err := q.Leader.submit(ctx, LeaderRequest{message: m})
	if err == nil {
		q.Log.Warn("RabbitMQ is unavailable; the leader stored the message", "key", m.key(), "repo", m.repo())
	}
	if !errors.Is(err, ErrUnavailable) {
		return receipt, err
	}
	<-published
	if brokerErr == nil {
		return Receipt{}, nil
	}
	return Receipt{}, errors.Join(brokerErr, err)
}
