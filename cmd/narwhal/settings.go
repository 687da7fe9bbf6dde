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
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/runner"
	"github.com/codepr/narwhal/trace"
)

// complete checks what flags alone can tell and fills in what they left out.
func (c *nodeConfig) complete() error {
	for _, check := range []func() error{
		c.times, c.containers, c.sizes, c.secrets, c.access.complete, c.log.Complete, c.targets, c.places,
	} {
		if err := check(); err != nil {
			return err
		}
	}
	_, err := c.labelMap()
	return err
}

// mostGrace leaves a node time to tell how a job has ended before the leader says it itself.
const mostGrace = 45 * time.Second

// times checks how long is waited for what, and how often something is done.
func (c *nodeConfig) times() error {
	switch {
	case c.suspect <= 0 || c.lost <= c.suspect:
		return fmt.Errorf("--lost-after %s must be longer than --suspect-after %s", c.lost, c.suspect)
	case c.heartbeat < 50*time.Millisecond:
		return fmt.Errorf("--heartbeat %s: want 50ms or more; a busy machine elects all the time below", c.heartbeat)
	case c.snapshotEntries == 0:
		return errors.New("--snapshot-entries 0: want 1 or more; few cost much where the state is large")
	case c.snapshotInterval < time.Second:
		return fmt.Errorf("--snapshot-interval %s: want 1s or more", c.snapshotInterval)
	case c.sweepEvery <= 0:
		return fmt.Errorf("--sweep-every %s: want more than 0", c.sweepEvery)
	case c.grace <= 0 || c.grace > mostGrace:
		return fmt.Errorf("--stop-grace %s: want more than 0 and at most %s: a minute after a job's timeout the leader takes it for over", c.grace, mostGrace)
	}
	return nil
}

// secrets reads what the node is given in files.
func (c *nodeConfig) secrets() error {
	if err := readInto(&c.token, c.tokenFile, "--token", "--token-file"); err != nil {
		return err
	}
	if err := readBroker(&c.amqp, c.amqpFile); err != nil {
		return err
	}
	if err := c.webhooks.complete(c.protocols); err != nil {
		return err
	}
	if err := checkout.CheckSubmoduleHosts(c.submoduleHosts); err != nil {
		return fmt.Errorf("--submodule-host: %w", err)
	}
	if c.gitFile != "" {
		if _, err := openGitCredentials(c.gitFile, nil); err != nil {
			return fmt.Errorf("--git-credentials-file: %w", err)
		}
	}
	return nil
}

// targets checks the URLs of what the node sends to.
func (c *nodeConfig) targets() error {
	if c.bucket != "" {
		if err := bucket.Validate(c.bucket); err != nil {
			return fmt.Errorf("--blob-bucket: %w", err)
		}
	}
	if c.otlp != "" {
		if err := (trace.Config{Endpoint: c.otlp}).Validate(); err != nil {
			return fmt.Errorf("--otlp %q: %w", c.otlp, err)
		}
	}
	return nil
}

// places finds out where the node is: on the disk, in the cluster, and by which name.
func (c *nodeConfig) places() error {
	if c.dataDir == "" {
		return errors.New("--data-dir is empty")
	}
	if c.voterOnly && c.noVoter {
		return errors.New("--voter-only and --no-voter exclude each other")
	}
	if err := (cluster.Config{DataDir: c.dataDir, Bind: c.clusterListen}).Validate(); err != nil {
		return fmt.Errorf("--cluster-listen: %w", err)
	}
	if err := (cluster.Config{DataDir: c.dataDir, Join: c.join}).Validate(); err != nil {
		return fmt.Errorf("--join: %w", err)
	}
	if c.name == "" {
		host, err := os.Hostname()
		if err != nil {
			return fmt.Errorf("--name is not given and the host has none: %w", err)
		}
		c.name, _, _ = strings.Cut(host, ".")
	}
	dir, err := filepath.Abs(c.dataDir)
	if err != nil {
		return fmt.Errorf("--data-dir %s: %w", c.dataDir, err)
	}
	c.dataDir = dir
	return nil
}

// containers checks what jobs' containers are made by.
func (c *nodeConfig) containers() error {
	if !slices.Contains([]string{"docker", "process"}, c.executor) {
		return fmt.Errorf("--executor %q: want docker or process", c.executor)
	}
	if c.dockerSocket != "" && !filepath.IsAbs(c.dockerSocket) {
		return fmt.Errorf("--docker-socket %q: want an absolute path, such as /run/user/1000/docker.sock", c.dockerSocket)
	}
	if c.warm < 0 || c.warm > 4 {
		return fmt.Errorf("--warm %d: want 0 to 4", c.warm)
	}
	if err := executor.PullPolicy(c.pull).Validate(); err != nil {
		return fmt.Errorf("--pull %q: %w", c.pull, err)
	}
	var err error
	if c.servicePool, err = netip.ParsePrefix(c.jobNetworks); err == nil {
		err = executor.CheckPool(c.servicePool)
	}
	if err != nil {
		return fmt.Errorf("--job-networks %q: %w", c.jobNetworks, err)
	}
	if c.keepFailed < 0 || c.keepFailed > mostKeepFailed {
		return fmt.Errorf("--keep-failed %s: want 0 to %s: what is kept takes room on the disk", c.keepFailed, mostKeepFailed)
	}
	if c.keepFailed > 0 && c.executor != "docker" {
		return fmt.Errorf("--keep-failed %s: --executor %s has no containers to keep", c.keepFailed, c.executor)
	}
	if c.mustFirewall && c.executor != "docker" {
		return fmt.Errorf("--job-firewall: --executor %s has no containers to tell jobs by", c.executor)
	}
	if c.jobProcesses < minProcesses {
		return fmt.Errorf("--job-processes %d: want %d or more: narwhal's own supervisor has some threads", c.jobProcesses, minProcesses)
	}
	return nil
}

const (
	minProcesses   = 64
	mostKeepFailed = time.Hour
)

// sizes reads what is given in bytes and CPUs, so that a wrong one ends the
// process before it has founded or joined anything.
func (c *nodeConfig) sizes() error {
	for _, given := range []struct {
		flag, text string
		value      *int64
		parse      func(string) (int64, error)
	}{
		{"--cpu", c.cpu, &c.offered.CPU, pipeline.ParseCPU},
		{"--memory", c.memory, &c.offered.Memory, pipeline.ParseSize},
		{"--disk", c.disk, &c.offered.Disk, pipeline.ParseSize},
		{"--log-limit", c.logLimit, &c.logBytes, pipeline.ParseSize},
		{"--keep-files", c.keepFiles, &c.blobBytes, pipeline.ParseSize},
		{"--keep-logs", c.keepLogs, &c.keepBytes, pipeline.ParseSize},
		{"--repair-rate", c.repairRate, &c.repairBytes, pipeline.ParseSize},
		{"--bucket-caches", c.bucketCaches, &c.cacheBytes, pipeline.ParseSize},
	} {
		if given.text == "" {
			continue // for the default
		}
		var err error
		if *given.value, err = given.parse(given.text); err != nil {
			return fmt.Errorf("%s %q: %w", given.flag, given.text, err)
		}
	}
	return c.readMarks()
}

func (c *nodeConfig) readMarks() (err error) {
	if c.marks.High, err = runner.ParseMark(c.diskHigh); err != nil {
		return fmt.Errorf("--disk-high %q: %w", c.diskHigh, err)
	}
	if c.marks.Low, err = runner.ParseMark(c.diskLow); err != nil {
		return fmt.Errorf("--disk-low %q: %w", c.diskLow, err)
	}
	return c.marks.Validate()
}

// readInto fills value from file; both given is an error.
func readInto(value *string, file, flag, fileFlag string) error {
	if file == "" {
		return nil
	}
	if *value != "" {
		return fmt.Errorf("%s and %s exclude each other", flag, fileFlag)
	}
	secret, err := flags.ReadSecret(file)
	if err != nil {
		return fmt.Errorf("%s: %w", fileFlag, err)
	}
	*value = secret
	return nil
}

// readBroker reads and checks RabbitMQ's URL, which may be left out. The error
// shows no part of it: where it can't be parsed, no part is surely not the password.
func readBroker(url *string, file string) error {
	if err := readInto(url, file, "--amqp", "--amqp-file"); err != nil || *url == "" {
		return err
	}
	if (agent.Broker{URL: *url}).Validate() != nil {
		return errors.New("--amqp: want amqp://user:password@host:5672/, where what is special in a URL is escaped, such as %2F for / in a password")
	}
	return nil
}

func (c *nodeConfig) labelMap() (map[string]string, error) {
	m := make(map[string]string)
	for _, l := range c.labels {
		k, v, ok := strings.Cut(l, "=")
		if !ok || k == "" {
			return nil, fmt.Errorf("--label %q: want key=value", l)
		}
		if k == "os" || k == "arch" || k == "node" {
			return nil, fmt.Errorf("--label %q: %s is set by narwhal itself", l, k)
		}
		m[k] = v
	}
	return m, nil
}
