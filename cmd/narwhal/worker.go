//go:build linux

package main

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/codepr/narwhal/checkout"
	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/cmd/narwhal/flags"
	"github.com/codepr/narwhal/cmd/narwhal/internal/help"
	"github.com/codepr/narwhal/internal/worker/remote"
	"github.com/codepr/narwhal/internal/worker/tunnel"
)

// workerTokenVariable holds the token itself, for containers. Jobs do not inherit it.
const workerTokenVariable = "NARWHAL_WORKER_TOKEN"

// workerFlags holds the flags of `narwhal worker`. Those for jobs are a node's.
type workerFlags struct {
	node      nodeFlags
	join      []string
	tokenFile string
	onStop    string
	ephemeral bool
}

// sharedWorkerFlags lists the flags of a node that a worker also has, by section.
var sharedWorkerFlags = []struct{ title, names string }{
	{"Job flags", "executor allow job-home job-env cpu memory disk stop-grace log-limit"},
	{"Docker flags", `docker-socket copy-binary pull package-cache mount-caches builder-image builder-apparmor insecure-registry
		registry-mirror engine-image warm job-networks new-namespaces job-processes keep-failed`},
	{"Git flags", "submodule-host git-credentials-file"},
	{"Storage flags", "keep-files disk-high disk-low"},
}

func workerCommand() *cobra.Command {
	var f workerFlags
	cmd := &cobra.Command{
		Use:   "worker",
		Short: "Run jobs for a cluster without being a member",
		Long: `Run a worker. It runs jobs and nothing else. It opens no port, has none of the
cluster's keys, and can vanish at any time. Its token, which an admin creates
with "narwhal workers token add", fixes its labels and the jobs that it gets.

Every flag can also be set as an environment variable, such as NARWHAL_DATA_DIR
for --data-dir. NARWHAL_WORKER_TOKEN can replace --token-file. The worker uses
the proxy in HTTPS_PROXY.`,
		Example: `# Run jobs until stopped
narwhal worker --join https://ci.example.com --token-file worker-token

# Run one job that may use Docker, and exit
narwhal worker --join https://ci.example.com --token-file worker-token --ephemeral --allow engine`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := flags.FromEnvironment(cmd); err != nil {
				return err
			}
			cfg, err := f.config()
			if err != nil {
				return exit.Misuse("%w", err)
			}
			if cfg.Worker.Executor.Binary, err = executable(); err != nil {
				return err
			}
			raisePriority(cfg.Log)
			if err = remote.Run(cmd.Context(), cfg); errors.Is(err, remote.ErrFinal) {
				return exit.Error{Code: exit.NoRestart, Err: err}
			}
			return err
		},
	}
	f.register(cmd.Flags())
	return cmd
}

func (c *workerFlags) register(f *pflag.FlagSet) {
	all := pflag.NewFlagSet("node", pflag.ContinueOnError)
	c.node.register(all)
	f.StringSliceVar(&c.join, "join", nil,
		"`URL` of any node, or of a proxy in front of the nodes, such as https://ci.example.com; repeatable")
	f.StringVar(&c.tokenFile, "token-file", "",
		"read the worker token from this `file`; needed for the first start, and after an hour without a connection")
	f.StringVar(&c.node.DataDir, "data-dir", "/var/lib/narwhal-worker",
		"store the worker's identity, git mirrors and job data in this `directory`")
	f.BoolVar(&c.ephemeral, "ephemeral", false, "run one job and exit")
	f.StringVar(&c.onStop, "on-stop", string(tunnel.Requeue),
		"what SIGTERM does to running jobs: requeue stops them and runs them elsewhere, drain lets them finish, and keep "+
			"leaves their containers for the next start")
	for _, section := range sharedWorkerFlags {
		help.AddSection(f, section.title, func(f *pflag.FlagSet) {
			for name := range strings.FieldsSeq(section.names) {
				f.AddFlag(all.Lookup(name))
			}
		})
	}
	c.node.log = flags.Log{}
	c.node.log.Register(f)
}

func (c *workerFlags) config() (cfg remote.Config, err error) {
	cfg = remote.Config{Version: version, Ephemeral: c.ephemeral, OnStop: tunnel.StopMode(c.onStop)}
	if !slices.Contains([]tunnel.StopMode{tunnel.Requeue, tunnel.Drain, tunnel.Keep}, cfg.OnStop) {
		return cfg, fmt.Errorf("--on-stop %q: want requeue, drain or keep", c.onStop)
	}
	if cfg.URLs, err = parseJoinURLs(c.join); err != nil {
		return cfg, err
	}
	cfg.Token = os.Getenv(workerTokenVariable)
	if err := readSecretInto(&cfg.Token, c.tokenFile, workerTokenVariable, "--token-file"); err != nil {
		return cfg, err
	}
	if _, err := tunnel.ParseToken(cfg.Token); err != nil && cfg.Token+c.tokenFile != "" {
		return cfg, fmt.Errorf("%s: %w", cmp.Or(c.tokenFile, workerTokenVariable), err)
	}
	if err := c.node.complete(); err != nil {
		return cfg, err
	}
	cfg.Dir, cfg.Log, cfg.Worker, cfg.Storage = c.node.DataDir, c.node.log.New(os.Stderr), c.node.Worker, c.node.Storage
	if c.ephemeral { // no later job would use the unpacked caches
		cfg.Worker.Executor.Views = false
	}
	cfg.Worker.Git.Env = checkout.Environment(os.Getenv)
	return cfg, nil
}

// parseJoinURLs returns the scheme and the host of each URL.
func parseJoinURLs(values []string) (urls []string, err error) {
	const want = "want the URL of a node, such as https://ci.example.com"
	if len(values) == 0 {
		return nil, errors.New("--join is missing: " + want)
	}
	for _, value := range values {
		u, err := url.Parse(strings.TrimSpace(value))
		switch {
		case err != nil || u.User != nil: // it may contain a password
			return nil, errors.New("--join: " + want + ", with a scheme and without credentials")
		case u.Scheme != "https" && u.Scheme != "http" || u.Host == "" || strings.Trim(u.Path, "/") != "":
			return nil, fmt.Errorf("--join %q: %s, with a scheme and without a path", value, want)
		}
		urls = append(urls, u.Scheme+"://"+u.Host)
	}
	return urls, nil
}
