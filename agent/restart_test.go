package agent

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/rabbittest"
)

// testBrokerRestarts publishes concurrently while the broker is restarted, first gracefully and then with SIGKILL.
// Every confirmed commit must be built.
func testBrokerRestarts(t *testing.T, url string, server *rabbittest.Broker) {
	f := newBrokerFixture(t, url, "restarts")
	reconnected := make(chan struct{}, 1)
	consumer, err := NewConsumer(f.broker, f.raftLog, f.raftLog.superseded, discardLog())
	if err != nil {
		t.Fatal(err)
	}
	consumer.Back = reconnected
	runInBackground(t, consumer.Run)
	f.publish(t, 0)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var mu sync.Mutex
	var accepted []int
	var senders sync.WaitGroup
	next := 1
	for range 16 {
		senders.Go(func() {
			for ctx.Err() == nil {
				mu.Lock()
				n := next
				next++
				mu.Unlock()
				if _, err := f.publisher.Publish(t.Context(), testCommit(n), ""); err == nil {
					mu.Lock()
					accepted = append(accepted, n)
					mu.Unlock()
				} else if !errors.Is(err, ErrUnavailable) {
					t.Errorf("publish: %v", err)
				}
			}
		})
	}
	// Stop gracefully first. RabbitMQ 3.10 persists a new queue half a second after declaring it. If it is killed
	// earlier, it restarts with an empty queue that never elects a leader.
	for _, stopBroker := range []func(testing.TB){server.Stop, server.Kill} {
		before := f.raftLog.builds()
		f.raftLog.mustWaitFor(t, "commits are being built", func(s *fsm.State) bool { return s.BuildCount() > before+100 })
		stopBroker(t)
		select {
		case <-reconnected: // discard the signal from the previous connection
		default:
		}
		server.Restart(t)
		select {
		case <-reconnected:
		case <-time.After(testTimeout):
			t.Error("Back was not signaled after the restart")
		}
	}
	before := f.raftLog.builds()
	f.raftLog.mustWaitFor(t, "commits are being built again", func(s *fsm.State) bool { return s.BuildCount() > before+100 })
	cancel()
	senders.Wait()
	confirmed, missing := len(accepted), accepted
	waitCtx, stop := context.WithTimeout(t.Context(), testTimeout)
	defer stop()
	if err := f.raftLog.waitFor(waitCtx, func(s *fsm.State) bool {
		for len(missing) > 0 && hasBuild(missing[0])(s) {
			missing = missing[1:]
		}
		return len(missing) == 0
	}); err != nil {
		t.Errorf("of %d confirmed commits, up to %d were not built, starting with %d; %s", confirmed, len(missing),
			missing[0], describeQueue(url, f.broker.topology().commits))
	}
	t.Logf("%d commits sent, %d confirmed, %d built", next-1, confirmed, f.raftLog.builds())
}

// describeQueue returns a queue's message and consumer counts, for failure messages.
func describeQueue(url, name string) string {
	conn, err := amqp.Dial(url)
	if err != nil {
		return err.Error()
	}
	defer func() { _ = conn.Close() }()
	ch, err := conn.Channel()
	if err != nil {
		return err.Error()
	}
	q, err := ch.QueueDeclarePassive(name, true, false, false, false, nil)
	return fmt.Sprintf("queue %s: %d ready, %d consumers, error %v", name, q.Messages, q.Consumers, err)
}
