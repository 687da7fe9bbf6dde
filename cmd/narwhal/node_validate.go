//go:build linux

package main

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/agent"
	"github.com/codepr/narwhal/bucket"
	"github.com/codepr/narwhal/checkout"
	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/cmd/narwhal/flags"
	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/textfile"
	"github.com/codepr/narwhal/internal/node/autoscale"
	"github.com/codepr/narwhal/internal/worker"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/runner"
	"github.com/codepr/narwhal/trace"
)

// complete validates the flags, reads the files that they name and fills in the rest of the configuration.
func (c *nodeFlags) complete() error {
	for _, check := range []func() error{
		c.checkDurations, c.checkExecutor, c.parseSizes, c.readSecrets, c.access.complete, c.log.Complete,
		c.checkEndpoints, c.completeIdentity, c.parseLabels, c.checkReservations, c.parseAllow,
		func() error { return c.tls.complete(&c.API) }, c.readPools,
	} {
		if err := check(); err != nil {
			return err
		}
	}
	c.Cluster.Role = c.role()
	c.Intake.Webhooks = c.webhooks.agentConfig(c.Worker.Git.Protocols)
	c.API.PublicRead, c.API.RateLimit, c.API.TrustedProxies = c.access.publicRead, c.access.rateLimit, c.access.trusted
	c.API.LogExpiryNote = fmt.Sprintf(": nodes keep logs for %s after they were last read, up to a total of %s",
		formatDays(c.Storage.Logs.Retention), c.sizes.keepLogs)
	if c.dockerSocket != "" {
		c.Worker.Executor.Host = "unix://" + c.dockerSocket
	}
	return nil
}

func (c *nodeFlags) readPools() (err error) {
	if c.poolsFile == "" {
		return nil
	}
	if c.Pools, err = autoscale.ReadFile(c.poolsFile); err != nil {
		return fmt.Errorf("--pools-file: %w", err)
	}
	return nil
}

func formatDays(d time.Duration) string {
	if day := 24 * time.Hour; d >= 2*day && d%day == 0 {
		return fmt.Sprintf("%d days", d/day)
	}
	return d.String()
}

func (c *nodeFlags) role() cluster.Role {
	switch {
	case c.voterOnly:
		return cluster.RoleVoterOnly
	case c.noVoter:
		return cluster.RoleNoVoter
	}
	return cluster.RoleAny
}

// maxStopGrace leaves a node time to report a timed-out job before the leader ends the job itself.
const maxStopGrace = 45 * time.Second

// checkDurations validates the timeouts and intervals.
func (c *nodeFlags) checkDurations() error {
	switch {
	case c.Liveness.SuspectAfter <= 0 || c.Liveness.LostAfter <= c.Liveness.SuspectAfter:
		return fmt.Errorf("--lost-after %s must be longer than --suspect-after %s",
			c.Liveness.LostAfter, c.Liveness.SuspectAfter)
	case c.Cluster.Heartbeat < 50*time.Millisecond:
		return fmt.Errorf("--heartbeat %s: want 50ms or more; lower values cause constant elections on a busy host",
			c.Cluster.Heartbeat)
	case c.Cluster.SnapshotEntries == 0:
		return errors.New("--snapshot-entries 0: want 1 or more; low values are expensive if the state is large")
	case c.Cluster.SnapshotInterval < time.Second:
		return fmt.Errorf("--snapshot-interval %s: want 1s or more", c.Cluster.SnapshotInterval)
	case c.Storage.Bucket.SweepInterval <= 0:
		return fmt.Errorf("--sweep-every %s: want more than 0", c.Storage.Bucket.SweepInterval)
	case c.Worker.StopGrace <= 0 || c.Worker.StopGrace > maxStopGrace:
		return fmt.Errorf("--stop-grace %s: want more than 0 and at most %s, "+
			"because the leader ends a job one minute after its timeout", c.Worker.StopGrace, maxStopGrace)
	}
	return nil
}

// readSecrets reads the secret files, and validates the webhook and git settings.
func (c *nodeFlags) readSecrets() error {
	if err := readSecretInto(&c.Cluster.Token, c.tokenFile, "--token", "--token-file"); err != nil {
		return err
	}
	if err := readBrokerURL(&c.Intake.AMQP, c.amqpFile); err != nil {
		return err
	}
	if err := c.webhooks.complete(c.Worker.Git.Protocols); err != nil {
		return err
	}
	if err := checkout.CheckSubmoduleHosts(c.Worker.Git.SubmoduleHosts); err != nil {
		return fmt.Errorf("--submodule-host: %w", err)
	}
	if c.Worker.Git.CredentialsFile != "" {
		if err := worker.CheckGitCredentials(c.Worker.Git.CredentialsFile); err != nil {
			return fmt.Errorf("--git-credentials-file: %w", err)
		}
	}
	return nil
}

// checkEndpoints validates the backup directory, and the URLs of the bucket and the trace collector.
func (c *nodeFlags) checkEndpoints() error {
	if c.BackupDir != "" && !filepath.IsAbs(c.BackupDir) {
		return errors.New("--backup-dir: want an absolute path; to use a bucket, omit it and set --blob-bucket")
	}
	if c.Storage.Bucket.URL != "" {
		if err := bucket.Validate(c.Storage.Bucket.URL); err != nil {
			return fmt.Errorf("--blob-bucket: %w", err)
		}
	}
	if c.OTLPEndpoint != "" {
		if err := (trace.Config{Endpoint: c.OTLPEndpoint}).Validate(); err != nil {
			return fmt.Errorf("--otlp %q: %w", c.OTLPEndpoint, err)
		}
	}
	return nil
}

// completeIdentity validates the data directory, the role and the cluster addresses. It sets the default name and
// makes the data directory absolute.
func (c *nodeFlags) completeIdentity() error {
	if c.DataDir == "" {
		return errors.New("--data-dir is empty")
	}
	if c.voterOnly && c.noVoter {
		return errors.New("--voter-only and --no-voter are mutually exclusive")
	}
	if err := (cluster.Config{DataDir: c.DataDir, Bind: c.Cluster.Listen}).Validate(); err != nil {
		return fmt.Errorf("--cluster-listen: %w", err)
	}
	if err := (cluster.Config{DataDir: c.DataDir, Join: c.Cluster.Join}).Validate(); err != nil {
		return fmt.Errorf("--join: %w", err)
	}
	if slices.Contains(c.Cluster.Join, "auto") {
		if len(c.Cluster.Join) > 1 {
			return errors.New("--join auto cannot be combined with other --join values; for a host named auto, write auto:9898")
		}
		c.Cluster.Join, c.Cluster.Discover = nil, true
	}
	if c.Name == "" {
		host, err := os.Hostname()
		if err != nil {
			return fmt.Errorf("get the hostname as the default for --name: %w", err)
		}
		c.Name, _, _ = strings.Cut(host, ".")
	}
	dir, err := filepath.Abs(c.DataDir)
	if err != nil {
		return fmt.Errorf("--data-dir %s: %w", c.DataDir, err)
	}
	c.DataDir = dir
	return nil
}

// checkExecutor validates the executor and container settings.
func (c *nodeFlags) checkExecutor() error {
	if !slices.Contains([]string{"docker", "process"}, c.Worker.Executor.Kind) {
		return fmt.Errorf("--executor %q: want docker or process", c.Worker.Executor.Kind)
	}
	if c.dockerSocket != "" && !filepath.IsAbs(c.dockerSocket) {
		return fmt.Errorf("--docker-socket %q: want an absolute path, such as /run/user/1000/docker.sock", c.dockerSocket)
	}
	if c.Worker.Executor.WarmContainers < 0 || c.Worker.Executor.WarmContainers > 4 {
		return fmt.Errorf("--warm %d: want 0 to 4", c.Worker.Executor.WarmContainers)
	}
	if expiry := c.Worker.Executor.PackageExpiry; expiry < 0 {
		return fmt.Errorf("--package-cache %s: want a duration such as 24h, or 0 to disable the cache", expiry)
	}
	if err := c.Worker.Executor.Builder.Validate(); err != nil {
		return err
	}
	if err := c.Worker.Executor.Pull.Validate(); err != nil {
		return fmt.Errorf("--pull %q: %w", c.Worker.Executor.Pull, err)
	}
	var err error
	if c.Worker.Executor.Networks, err = netip.ParsePrefix(c.jobNetworks); err == nil {
		err = executor.CheckPool(c.Worker.Executor.Networks)
	}
	if err != nil {
		return fmt.Errorf("--job-networks %q: %w", c.jobNetworks, err)
	}
	if c.Worker.KeepFailed < 0 || c.Worker.KeepFailed > maxKeepFailed {
		return fmt.Errorf("--keep-failed %s: want 0 to %s, because retained containers use disk space",
			c.Worker.KeepFailed, maxKeepFailed)
	}
	if c.Worker.KeepFailed > 0 && c.Worker.Executor.Kind != "docker" {
		return fmt.Errorf("--keep-failed %s: --executor %s has no containers to keep",
			c.Worker.KeepFailed, c.Worker.Executor.Kind)
	}
	if c.Worker.Executor.RequireFirewall && c.Worker.Executor.Kind != "docker" {
		return fmt.Errorf("--job-firewall: --executor %s has no containers; the firewall requires Docker",
			c.Worker.Executor.Kind)
	}
	if c.Worker.Executor.MaxProcesses < minProcesses {
		return fmt.Errorf("--job-processes %d: want %d or more, because the job supervisor needs several threads",
			c.Worker.Executor.MaxProcesses, minProcesses)
	}

	if c.Worker.Executor.Env, err = readJobEnv(c.jobEnv, c.Worker.Executor.Kind); err != nil {
		return err
	}
	c.Worker.Executor.Home, err = createJobHome(c.Worker.Executor.Home, c.Worker.Executor.Kind)
	return err
}

const (
	minProcesses  = 64
	maxKeepFailed = time.Hour
)

// parseSizes parses the byte and CPU quantities, so that an invalid one stops the node before it bootstraps or joins
// a cluster.
func (c *nodeFlags) parseSizes() error {
	for _, size := range []struct {
		flag, text string
		value      *int64
		parse      func(string) (int64, error)
	}{
		{"--cpu", c.sizes.cpu, &c.Worker.Resources.CPU, pipeline.ParseCPU},
		{"--memory", c.sizes.memory, &c.Worker.Resources.Memory, pipeline.ParseSize},
		{"--disk", c.sizes.disk, &c.Worker.Resources.Disk, pipeline.ParseSize},
		{"--log-limit", c.sizes.logLimit, &c.Storage.Logs.Limit, pipeline.ParseSize},
		{"--keep-files", c.sizes.keepFiles, &c.Storage.ArchiveBudget, pipeline.ParseSize},
		{"--keep-logs", c.sizes.keepLogs, &c.Storage.Logs.Budget, pipeline.ParseSize},
		{"--repair-rate", c.sizes.repairRate, &c.Storage.Repair.Rate, pipeline.ParseSize},
		{"--bucket-caches", c.sizes.bucketCaches, &c.Storage.Bucket.CacheBudget, pipeline.ParseSize},
	} {
		if size.text == "" {
			continue // use the default
		}
		var err error
		if *size.value, err = size.parse(size.text); err != nil {
			return fmt.Errorf("%s %q: %w", size.flag, size.text, err)
		}
	}
	return c.parseWatermarks()
}

func (c *nodeFlags) parseWatermarks() (err error) {
	if c.Storage.Watermarks.High, err = runner.ParseWatermark(c.sizes.diskHigh); err != nil {
		return fmt.Errorf("--disk-high %q: %w", c.sizes.diskHigh, err)
	}
	if c.Storage.Watermarks.Low, err = runner.ParseWatermark(c.sizes.diskLow); err != nil {
		return fmt.Errorf("--disk-low %q: %w", c.sizes.diskLow, err)
	}
	return c.Storage.Watermarks.Validate()
}

// readSecretInto sets value from file, if a file is given. It is an error to give both a value and a file.
func readSecretInto(value *string, file, flag, fileFlag string) error {
	if file == "" {
		return nil
	}
	if *value != "" {
		return fmt.Errorf("%s and %s are mutually exclusive", flag, fileFlag)
	}
	secret, err := flags.ReadSecret(file)
	if err != nil {
		return fmt.Errorf("%s: %w", fileFlag, err)
	}
	*value = secret
	return nil
}

// readBrokerURL reads and validates the optional RabbitMQ URLs. The error does not quote a URL, because any part of
// an unparsable URL could be the password.
func readBrokerURL(urls *string, file string) error {
	if err := readSecretInto(urls, file, "--amqp", "--amqp-file"); err != nil || *urls == "" {
		return err
	}
	isComment := func(line string) bool { return strings.HasPrefix(strings.TrimSpace(line), "#") }
	*urls = strings.Join(slices.DeleteFunc(textfile.Lines([]byte(*urls)), isComment), "\n")
	if err := (agent.Broker{URL: *urls}).Validate(); err != nil {
		return fmt.Errorf("--amqp: %w with special characters percent-encoded, such as %%2F for / in a password; "+
			"separate several complete URLs with commas or line breaks", err)
	}
	return nil
}

func (c *nodeFlags) checkReservations() error {
	if c.Worker.ReservedFor != nil && len(c.Worker.ReservedFor) == 0 { // such as an unset shell variable
		return errors.New("--reserve-for is empty: give a pattern such as acme/api, or omit the flag to run all jobs")
	}
	for i, pattern := range c.Worker.ReservedFor {
		c.Worker.ReservedFor[i] = strings.TrimSpace(pattern)
		if err := fsm.CheckReservation(c.Worker.ReservedFor[i]); err != nil {
			return fmt.Errorf("--reserve-for %.80q: %w", pattern, err)
		}
	}
	if c.voterOnly && c.Worker.PlanOnly {
		return errors.New("--plan-only has no effect with --voter-only, which runs no jobs: omit one of them")
	}
	if c.voterOnly && len(c.Worker.ReservedFor) > 0 {
		return errors.New("--reserve-for has no effect with --voter-only, which runs no jobs: omit one of them")
	}
	return nil
}

func (c *nodeFlags) parseAllow() (err error) {
	if c.voterOnly && len(c.allow) > 0 {
		return errors.New("--allow has no effect with --voter-only, which runs no jobs: omit one of them")
	}
	c.Worker.Allow, err = c.allow.Parse(c.Worker.Executor.Kind)
	return err
}

func (c *nodeFlags) parseLabels() error {
	c.Worker.Labels = make(map[string]string)
	for _, l := range c.labels {
		k, v, ok := strings.Cut(l, "=")
		if !ok || k == "" {
			return fmt.Errorf("--label %q: want key=value", l)
		}
		if k == "os" || k == "arch" || k == "node" {
			return fmt.Errorf("--label %q: %s is set by narwhal itself", l, k)
		}
		c.Worker.Labels[k] = v
	}
	return nil
}
