package chaos

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"
	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/rabbittest"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// Image is the image in which the jobs run if Config.Services is set.
const Image = "narwhal/busybox:test"

// Services are the Docker engine that runs all nodes' jobs, and the broker through which the commits arrive.
type Services struct {
	Engine *testcluster.Engine
	Proxy  *testcluster.BreakableEngine // between the nodes and Engine
	Broker *rabbittest.Broker
}

// ledgerPort is where containers report to the ledger. It exists only in the engine's network namespace.
const ledgerPort = "8080"

// recordCommand returns the shell command with which a step adds an event to the ledger.
func (c Config) recordCommand(event string) string {
	if c.Services == nil { // date runs in an assignment, so that nothing is recorded if it is killed
		return `now=$(date +%s%N); echo "$NARWHAL_JOB $NARWHAL_ATTEMPT ` + event + ` $now" >> ` + c.ledgerPath()
	}
	return `wget -q -O /dev/null "http://$(ip route | awk '/^default/ {print $3}'):` + ledgerPort +
		`/$NARWHAL_JOB/$NARWHAL_ATTEMPT/` + event + `"`
}

// serveLedger appends the events that containers report to the file at path, until stop is called.
func (s *Services) serveLedger(path string) (stop func() error, err error) {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	listener, err := s.Engine.Listen(":" + ledgerPort)
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	server := &http.Server{
		ReadHeaderTimeout: time.Minute,
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			event := strings.ReplaceAll(strings.TrimPrefix(r.URL.Path, "/"), "/", " ")
			if _, err := fmt.Fprintln(file, event, time.Now().UnixNano()); err != nil {
				w.WriteHeader(http.StatusInternalServerError)
			}
		}),
	}
	var serving errgroup.Group
	serving.Go(func() error {
		if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
			return err
		}
		return nil
	})
	return func() error { return errors.Join(server.Close(), serving.Wait(), file.Close()) }, nil
}

// containers returns the engine's containers that have a label, given as "KEY" or "KEY=VALUE".
func (s *Services) containers(ctx context.Context, label string) ([]container.Summary, error) {
	engine, err := s.Engine.Client()
	if err != nil {
		return nil, err
	}
	defer func() { _ = engine.Close() }()
	found, err := engine.ContainerList(ctx, client.ContainerListOptions{
		All: true, Filters: make(client.Filters).Add("label", label),
	})
	return found.Items, err
}

// removeContainers removes the containers of a node, as the loss of its host would.
func (s *Services) removeContainers(ctx context.Context, node fsm.NodeID) error {
	engine, err := s.Engine.Client()
	if err != nil {
		return err
	}
	defer func() { _ = engine.Close() }()
	// The engine may still be creating or removing a container at the node's request.
	return testcluster.Await(ctx, "the node's containers to be removed", func(ctx context.Context) (bool, error) {
		found, err := s.containers(ctx, "narwhal.node="+string(node))
		for _, c := range found {
			_, removeErr := engine.ContainerRemove(ctx, c.ID, client.ContainerRemoveOptions{Force: true})
			err = errors.Join(err, removeErr)
		}
		return err == nil && len(found) == 0, err
	})
}

// leftovers describes the containers of jobs. An idle cluster must have none.
func (s *Services) leftovers(ctx context.Context) ([]string, error) {
	found, err := s.containers(ctx, "narwhal.role")
	var leftovers []string
	for _, c := range found {
		if job := testcluster.ContainerJob(strings.Join(c.Names, ""), c.Labels); job != "" {
			leftovers = append(leftovers, fmt.Sprintf("container %.12s of job %s", c.ID, job))
		}
	}
	return leftovers, err
}

// killBroker kills RabbitMQ.
func killBroker(_ context.Context, t target) (func(context.Context) error, error) {
	_, err := t.services.Broker.Run("kill")
	return func(context.Context) error {
		_, err := t.services.Broker.Run("start")
		return err
	}, err
}
