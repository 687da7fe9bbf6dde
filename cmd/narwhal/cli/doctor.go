package cli

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/cmd/narwhal/internal/durationflag"
	"github.com/codepr/narwhal/cmd/narwhal/internal/help"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// doctorRun holds the flags of `narwhal doctor`.
type doctorRun struct {
	remote
	executor, dockerSocket, diskHigh string
	listen, clusterListen            string

	repo    string
	build   bool
	image   string
	timeout time.Duration
}

// hostChecker checks whether this host could run a node. Its result starts with the given findings.
type hostChecker func(ctx context.Context, first ...api.Finding) api.HealthChecks

func doctorCommand() *cobra.Command {
	var d doctorRun
	cmd := &cobra.Command{
		Use:   "doctor",
		Short: "Check a cluster or a repository, and suggest fixes",
		Long: `Check git, the container engine, the disk, the clock and the ports of every
node, and the cluster's redundancy, flags, forge tokens and brokers. Each
warning and failure comes with a fix. The command needs an admin token, and
changes nothing.

With --build, it also runs a small build with a service, a cache and an artifact
on every node, in the repository narwhal/doctor. That build sends no
notifications, and Ctrl-C cancels it.

With --repo, it checks that repository instead. It plans the workflows and the
pipeline of the default branch for each of their events, and runs no step. It
prints what runs here, what stays at the forge, and what is missing, with the
commands that supply it. At GitHub, it also checks the required checks.

Without --addr, it uses the node in --data-dir. If no node is running, it checks
only whether this host could run one with the given host flags.

The exit status is 1 if a check fails, and 0 if there are only warnings.`,
		Example: `narwhal doctor
narwhal doctor --addr https://ci.example.com --token-file token --json

# Also run a job on every node, in an image that the hosts already have
narwhal doctor --build --image debian:13

# List what a repository still needs
narwhal doctor --repo acme/api

# Before the first start of a node
narwhal doctor --data-dir /srv/narwhal`,
		Args: cobra.NoArgs,
	}
	cmd.Flags().StringVar(&d.repo, "repo", "", "print the checklist of this `repository`")
	cmd.Flags().BoolVar(&d.build, "build", false, "also run a test build on every node")
	cmd.Flags().StringVar(&d.image, "image", "",
		"`image` of the test build; it needs sh, and perl or nc (default: the setting default-image)")
	durationflag.Var(cmd.Flags(), &d.timeout, "timeout", 5*time.Minute, "cancel the test build after this time")
	d.withJSON(d.command(cmd, nil))
	help.AddSection(cmd.Flags(), "Host flags (used if no node is running)", func(f *pflag.FlagSet) {
		f.StringVar(&d.executor, "executor", "docker", "how steps would run: docker or process")
		f.StringVar(&d.dockerSocket, "docker-socket", "",
			"absolute `path` of the Docker socket (default: the standard socket)")
		f.StringVar(&d.diskHigh, "disk-high", "85%",
			"`threshold` of a full disk: a percentage in use, or a size that must stay free")
		f.StringVar(&d.listen, "listen", ":9797", "`host:port` of the HTTP API")
		f.StringVar(&d.clusterListen, "cluster-listen", ":9898", "`host:port` for traffic between nodes")
	})
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return d.run(cmd) } // works without a token
	return cmd
}

func (d *doctorRun) run(cmd *cobra.Command) error {
	if err := d.initOutput(cmd); err != nil {
		return err
	}
	switch {
	case !d.build && (cmd.Flags().Changed("image") || cmd.Flags().Changed("timeout")):
		return exit.Misuse("--image and --timeout require --build")
	case d.timeout < time.Second || d.timeout > 24*time.Hour:
		return exit.Misuse("--timeout %s: want 1s to 24h", d.timeout)
	}
	if err := pipeline.CheckImage(d.image); err != nil && cmd.Flags().Changed("image") {
		return exit.Misuse("--image: %w", err)
	}
	if cmd.Flags().Changed("repo") {
		return d.checkRepo(cmd)
	}

	checks, err := d.check(cmd)
	if err == nil && d.build {
		checks, err = d.addBuildCheck(cmd.Context(), checks)
	}
	if err != nil {
		return d.addHint(err)
	}
	if err := d.print(checks, func(w io.Writer) { printHealthChecks(w, checks) }); err != nil {
		return err
	}
	if checks.Failures > 0 {
		return exit.Error{Code: exit.Failed}
	}
	return nil
}

// check runs the cluster's checks, or those of this host if it reaches no node.
func (d *doctorRun) check(cmd *cobra.Command) (api.HealthChecks, error) {
	if err := readConnectionVariables(cmd); err != nil {
		return api.HealthChecks{}, err
	}
	checkHost, err := d.hostChecker()
	if err != nil {
		return api.HealthChecks{}, err
	}
	if err := d.selectContext(cmd); err != nil {
		return api.HealthChecks{}, err
	}
	if !cmd.Flags().Changed("addr") && d.contextName == "" {
		switch node, err := readLocalNode(d.dataDir); {
		case err == nil:
			d.addrs = []string{node.API}
		case checkHost != nil && !d.hasTokenFlag() && errors.Is(err, fs.ErrNotExist):
			return checkHost(cmd.Context()), nil
		}
	}
	if err := d.connect(cmd); err != nil {
		return api.HealthChecks{}, err
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), doctorPhaseTimeout)
	defer cancel()
	checks, err := d.client.HealthChecks(ctx)
	_, rejected := errors.AsType[*tls.CertificateVerificationError](err)
	if checkHost != nil && (errors.Is(err, client.ErrUnreachable) || errors.Is(err, context.DeadlineExceeded)) &&
		!rejected {
		return checkHost(cmd.Context(), api.Finding{
			Check: "node", Result: api.CheckFailure, Message: "no node responds at " + strings.Join(d.addrs, ", "),
			Fix: "start `narwhal node`, or select another node with --addr",
		}), nil
	}
	return checks, err
}

// addBuildCheck adds the results of a test build to checks, each after the other findings of its node.
func (d *doctorRun) addBuildCheck(ctx context.Context, checks api.HealthChecks) (api.HealthChecks, error) {
	if checks.HostOnly {
		checks.Findings = append(checks.Findings,
			buildFinding("", api.CheckFailure, "start `narwhal node`", "not run: no node was found"))
		checks.Failures++
		return checks, nil
	}
	results, err := d.checkBuild(ctx)
	findings := append(checks.Findings, results...)
	slices.SortStableFunc(findings, func(a, b api.Finding) int { return strings.Compare(a.Node, b.Node) })
	return api.NewHealthChecks(findings), err
}

// resultColors gives each result the color of a build status.
var resultColors = map[api.CheckResult]fsm.Status{
	api.CheckOK: fsm.Passed, api.CheckWarning: fsm.Held, api.CheckFailure: fsm.Failed,
}

func printHealthChecks(w io.Writer, checks api.HealthChecks) {
	for i, f := range checks.Findings {
		switch {
		case i > 0 && f.Node == checks.Findings[i-1].Node:
		case checks.HostOnly:
			fmt.Fprintln(w, "This host (no running node was found, so the cluster was not checked)")
		case f.Node == "":
			fmt.Fprintln(w, "Cluster")
		default:
			fmt.Fprintf(w, "\nNode %s\n", f.Node)
		}
		terminal.Row(w, terminal.Marked(resultColors[f.Result], "  "+string(f.Result)), f.Check, f.Message)
		if f.Fix != "" {
			terminal.Row(w, " ", " ", "fix: "+f.Fix)
		}
	}
	fmt.Fprintf(w, "\nfailures: %d, warnings: %d\n", checks.Failures, checks.Warnings)
}
