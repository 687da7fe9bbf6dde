//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/agent"
	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/cmd/narwhal/flags"
	"github.com/codepr/narwhal/cmd/narwhal/internal/help"
	"github.com/codepr/narwhal/internal/lib/stage"
)

// agentFlags holds the flags of `narwhal agent`.
type agentFlags struct {
	listen    string
	amqp      string
	amqpFile  string
	name      string
	protocols []string
	webhooks  webhookFlags
	log       flags.Log
}

func agentCommand() *cobra.Command {
	var cfg agentFlags
	cmd := &cobra.Command{
		Use:   "agent",
		Short: "Relay incoming webhooks to RabbitMQ",
		Long: `Verify incoming webhooks and publish their commits to RabbitMQ. Use this on a
host outside the cluster's network that can reach only the broker. The agent is
not a member of any cluster and stores no data.

Every flag can also be set as an environment variable, such as NARWHAL_AMQP for
--amqp.`,
		Example: `narwhal agent --amqp-file amqp-url --webhook-secret-file webhook-secret`,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := flags.FromEnvironment(cmd); err != nil {
				return err
			}
			if err := cfg.complete(); err != nil {
				return exit.Misuse("%w", err)
			}
			return runAgent(cmd.Context(), cfg, cfg.log.New(os.Stderr))
		},
	}
	f := cmd.Flags()
	f.StringVar(&cfg.listen, "listen", ":9797", "serve incoming webhooks and /healthz on this `host:port`")
	f.StringVar(&cfg.amqp, "amqp", "",
		"publish commits to the RabbitMQ at this `URL` (amqp://user:password@host:port/); separate several with "+
			"commas for failover; required without --amqp-file")
	f.StringVar(&cfg.amqpFile, "amqp-file", "",
		"read the RabbitMQ URLs from this `file`, one per line, which keeps passwords out of the process list")
	f.StringVar(&cfg.name, "name", "narwhal-agent", "connection `name` shown in RabbitMQ")
	f.StringSliceVar(&cfg.protocols, "allow-protocol", []string{"https", "ssh"},
		"protocols allowed in a webhook's clone URL: https, ssh, http, git or file; repeatable")
	help.AddSection(f, webhookSection, cfg.webhooks.register)
	cfg.log.Register(f)
	return cmd
}

func (c *agentFlags) complete() error {
	err := errors.Join(c.log.Complete(), readBrokerURL(&c.amqp, c.amqpFile), c.webhooks.complete(c.protocols))
	if err != nil {
		return err
	}
	if c.amqp == "" {
		return errors.New("--amqp, --amqp-file or NARWHAL_AMQP is required; " +
			"without RabbitMQ, send webhooks directly to any node")
	}
	return nil
}

func runAgent(ctx context.Context, cfg agentFlags, log *slog.Logger) error {
	publisher, err := agent.NewPublisher(agent.Broker{URL: cfg.amqp, Name: cfg.name}, log)
	if err != nil {
		return err
	}
	handler, err := agent.Standalone(cfg.webhooks.agentConfig(cfg.protocols), publisher, log)
	if err != nil {
		return err
	}
	ln, err := (&net.ListenConfig{}).Listen(ctx, "tcp", cfg.listen)
	if err != nil {
		return fmt.Errorf("--listen: %w", err)
	}
	queue := stage.New(ctx, "queue")
	queue.Start("RabbitMQ", publisher.Run)
	front := stage.New(ctx, "front")
	front.Start("webhooks", func(ctx context.Context) error { return serveHTTP(ctx, ln, handler) })
	fmt.Fprintf(os.Stdout, "webhooks at http://%s/hooks/github\n", ln.Addr())
	return stage.Run(ctx, queue, front)
}

// serveHTTP serves until ctx is done, and then gives in-flight requests a few seconds to finish.
func serveHTTP(ctx context.Context, ln net.Listener, handler http.Handler) error {
	srv := &http.Server{
		Handler: handler, ReadHeaderTimeout: 10 * time.Second, ReadTimeout: time.Minute, IdleTimeout: 2 * time.Minute,
	}
	stopped := make(chan error, 1)
	stop := context.AfterFunc(ctx, func() {
		grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
		defer cancel()
		stopped <- srv.Shutdown(grace)
	})
	err := srv.Serve(ln)
	if !errors.Is(err, http.ErrServerClosed) {
		stop()
		return err
	}
	return <-stopped
}
