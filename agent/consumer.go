package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/lib/backoff"
)

const (
	prefetch        = 64 // also the maximum batch size
	minProposeDelay = 50 * time.Millisecond
	maxProposeDelay = 2 * time.Second
)

// Consumer writes the messages of RabbitMQ's queue to the replicated log, in the queue's order.
// It runs only on the leader. Two consumers may overlap briefly: the queue feeds one at a time,
// and the log recognizes a redelivery.
type Consumer struct {
	// Back is signaled whenever the consumer has (re)connected to the broker. Webhooks may have been lost while the
	// broker was down. Optional.
	Back chan<- struct{}
	// State returns the leader's state, which a request's clone URL is checked against. Optional.
	State func() *fsm.State

	broker     Broker
	names      topology
	proposer   Proposer
	superseded SupersededFunc
	log        *slog.Logger
}

// NewConsumer returns a consumer, which connects in Run. superseded must read the state that proposer updates. If
// proposer is a BatchProposer, queued commits share a log entry.
func NewConsumer(broker Broker, proposer Proposer, superseded SupersededFunc, log *slog.Logger) (*Consumer, error) {
	if err := broker.Validate(); err != nil {
		return nil, err
	}
	broker = broker.withDefaults()
	return &Consumer{broker: broker, names: broker.topology(), proposer: proposer, superseded: superseded, log: log}, nil
}

// Run consumes until ctx is done, and then returns nil. Messages that have not been proposed by then are redelivered
// to the next leader.
func (c *Consumer) Run(ctx context.Context) error {
	var consumers sync.WaitGroup
	for _, b := range c.broker.split() { // a publisher may have failed over to any of them
		consumers.Go(func() { b.runWithReconnect(ctx, "consume", c.log, c.session, nil) })
	}
	consumers.Wait()
	return nil
}

func (c *Consumer) session(ctx context.Context, _ string, conn *amqp.Connection, ready func()) error {
	ch, err := conn.Channel()
	if err != nil {
		return fmt.Errorf("open channel: %w", err)
	}
	if err := c.names.declare(ch); err != nil {
		return err
	}
	if err := ch.Qos(prefetch, 0, false); err != nil {
		return fmt.Errorf("set prefetch limit: %w", err)
	}
	deliveries, err := ch.Consume(c.names.commits, "", false, false, false, false, nil)
	if err != nil {
		return fmt.Errorf("consume %s: %w", c.names.commits, err)
	}
	ready()
	select {
	case c.Back <- struct{}{}:
	default: // Back is nil, or a signal is already pending
	}
	for {
		batch, err := nextBatch(ctx, deliveries)
		if err != nil {
			return err
		}
		if err := c.processBatch(ctx, ch, batch); err != nil {
			return err // closes the channel, so unacknowledged messages are redelivered
		}
	}
}

// nextBatch waits for one delivery and adds those that are already buffered. It never waits for more, so a batch
// holds the messages that arrived while the previous one was committed.
func nextBatch(ctx context.Context, deliveries <-chan amqp.Delivery) ([]amqp.Delivery, error) {
	var batch []amqp.Delivery
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case d, ok := <-deliveries:
		if !ok {
			return nil, fmt.Errorf("the broker canceled the consumer: %w", amqp.ErrClosed)
		}
		batch = append(batch, d)
	}
	for len(batch) < prefetch {
		select {
		case d, ok := <-deliveries:
			if !ok {
				return batch, nil // the next call returns the error
			}
			batch = append(batch, d)
		default:
			return batch, nil
		}
	}
	return batch, nil
}

// pending is a valid message that is not in the log yet.
type pending struct {
	message
	source *amqp.Delivery
}

// processBatch writes a batch to the log in order, and acknowledges each part once it is committed. After an error,
// the broker still has the rest.
func (c *Consumer) processBatch(ctx context.Context, ch amqp.Acknowledger, batch []amqp.Delivery) error {
	queue := make([]pending, 0, len(batch))
	for i := range batch {
		m, err := decodeMessage(batch[i].Body)
		if err == nil {
			queue = append(queue, pending{m, &batch[i]})
		} else if err := c.reject(ch, &batch[i], err); err != nil {
			return err
		}
	}
	for len(queue) > 0 {
		outcomes, err := c.proposeWithRetry(ctx, queue)
		if err != nil {
			return fmt.Errorf("propose %d of %d messages: %w", len(queue), len(batch), err)
		}
		if err := c.acknowledge(ch, queue, outcomes); err != nil {
			return err
		}
		queue = queue[len(outcomes):]
	}
	return nil
}

// acknowledge rejects the messages whose outcome is an error, and acknowledges the others with a single cumulative
// ack. The ack must not use the delivery tag of a rejected message, or the broker would close the channel.
func (c *Consumer) acknowledge(ch amqp.Acknowledger, queue []pending, outcomes []error) error {
	var last *amqp.Delivery
	for i, outcome := range outcomes {
		if outcome == nil {
			last = queue[i].source
		} else if err := c.reject(ch, queue[i].source, outcome); err != nil {
			return err
		}
	}
	if last == nil {
		return nil
	}
	if err := ch.Ack(last.DeliveryTag, true); err != nil {
		return fmt.Errorf("acknowledge: %w", err)
	}
	return nil
}

func (c *Consumer) reject(ch amqp.Acknowledger, d *amqp.Delivery, cause error) error {
	c.log.Error("dead-lettered a message from the commit queue",
		"queue", c.names.dead, "message", oneLine(d.MessageId, 80), "error", cause)
	if err := ch.Reject(d.DeliveryTag, false); err != nil {
		return fmt.Errorf("reject message: %w", err)
	}
	return nil
}

// proposeWithRetry calls propose until it succeeds, ctx ends or this node is not the leader.
// Returning a message to the broker instead would only use up its delivery limit.
func (c *Consumer) proposeWithRetry(ctx context.Context, queue []pending) ([]error, error) {
	delays := backoff.Exponential{First: minProposeDelay, Max: maxProposeDelay}
	for {
		outcomes, err := c.propose(ctx, queue)
		if len(outcomes) > 0 {
			return outcomes, nil
		}
		if errors.Is(err, ErrNotLeader) || ctx.Err() != nil {
			return nil, err
		}
		wait := delays.Next()
		c.messageLog(&queue[0]).Warn("cannot propose message; retrying", "error", err, "retry_in", wait)
		if !backoff.Sleep(ctx, wait) {
			return nil, ctx.Err()
		}
	}
}

// propose writes a prefix of queue to the log, and returns an outcome for each message of that
// prefix: nil, or the reason to dead-letter it. The error says why the prefix is empty.
func (c *Consumer) propose(ctx context.Context, queue []pending) (outcomes []error, err error) {
	first := &queue[0]
	if first.Deleted != nil {
		return c.proposeDeletion(ctx, first)
	}
	if err := first.checkOrigin(c.State); err != nil {
		return []error{err}, nil
	}
	results, err := c.proposeCommands(ctx, c.batchable(queue))
	if err != nil {
		return nil, err
	}
	for i, r := range results {
		switch log := c.messageLog(&queue[i]); {
		case r.Err == nil:
			log.Info("commit consumed from RabbitMQ", "build", r.Build, "known", r.Known)
		case errors.Is(r.Err, fsm.ErrRepoDisabled):
			log.Info("skipped a commit of a disabled repository from RabbitMQ")
			r.Err = nil
		case errors.Is(r.Err, activity.ErrIgnored):
			log.Info("skipped an event from RabbitMQ", "reason", r.Err)
			r.Err = nil
		case errors.Is(r.Err, ErrLate):
			log.Info("skipped a late push from RabbitMQ", "reason", r.Err)
			r.Err = nil
		case !errors.Is(r.Err, fsm.ErrInvalid) && !errors.Is(r.Err, fsm.ErrQueueFull):
			return outcomes, r.Err
		}
		outcomes = append(outcomes, r.Err)
	}
	return outcomes, nil
}

func (c *Consumer) proposeDeletion(ctx context.Context, p *pending) ([]error, error) {
	dropped, err := dropSchedules(ctx, c.proposer, c.superseded, *p.Deleted)
	switch {
	case errors.Is(err, fsm.ErrInvalid):
		return []error{err}, nil
	case err != nil:
		return nil, err
	}
	c.messageLog(p).Info("deletion consumed from RabbitMQ", "ref", p.Deleted.subject(), "overtaken", !dropped)
	return []error{nil}, nil
}

// batchable returns the commands of the leading messages that can share a log entry. It stops at the first message
// that can be checked only after the earlier messages are applied. That is a deletion, or a request whose clone URL
// is currently rejected or differs from the URL in an earlier message for the same repository.
func (c *Consumer) batchable(queue []pending) []fsm.Command {
	commands := []fsm.Command{queue[0].brokerCommand()}
	for i := 1; i < len(queue); i++ {
		next := &queue[i]
		otherURL := func(p pending) bool {
			return strings.EqualFold(p.Commit.Repo, next.Commit.Repo) && p.Commit.CloneURL != next.Commit.CloneURL
		}
		if next.Deleted != nil || next.Commit.Unverified && slices.ContainsFunc(queue[:i], otherURL) ||
			next.checkOrigin(c.State) != nil {
			break
		}
		commands = append(commands, next.brokerCommand())
	}
	return commands
}

// proposeCommands is BatchProposer.ProposeBatch for any Proposer.
func (c *Consumer) proposeCommands(ctx context.Context, commands []fsm.Command) ([]fsm.Result, error) {
	if p, ok := c.proposer.(BatchProposer); ok {
		return p.ProposeBatch(ctx, commands)
	}
	result, err := c.proposer.Propose(ctx, commands[0])
	result.Err = cmp.Or(err, result.Err)
	return []fsm.Result{result}, nil
}

func (c *Consumer) messageLog(p *pending) *slog.Logger {
	return c.log.With("key", p.key(), "repo", p.repo(), "delivery", p.Delivery, "redelivered", p.source.Redelivered)
}
