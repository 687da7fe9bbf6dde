package node

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/codepr/narwhal/agent"
	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/doctor"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/internal/peer"
	"github.com/codepr/narwhal/pipeline"
)

// newDoctor returns the node's health checks.
func (n *node) newDoctor() *doctor.Doctor {
	host := doctor.Host{DataDir: n.cfg.DataDir, DiskHigh: n.cfg.Storage.Watermarks.High}
	if e := n.cfg.Worker.Executor; n.cfg.runsJobs() {
		host.Executor, host.DockerHost, host.Binary = e.Kind, e.Host, e.Binary
		id := n.cluster.Identity()
		host.Cluster = id.ClusterID
		host.Node = fsm.NodeID(id.NodeID)
		host.CheckViews = func(ctx context.Context) error { return n.worker.CheckViews(ctx) }
		host.AllowsEngine = slices.Contains(n.cfg.Worker.Allow, string(pipeline.CapEngine))
		if slices.Contains(n.cfg.Worker.Allow, string(pipeline.CapImageBuild)) {
			host.Builder = &e.Builder
		}
	}
	return doctor.New(doctor.Config{
		Host: host, Flags: n.cfg.policyFlags(), Members: n.cluster.Members, Transport: n.peers, Ping: n.cluster.Ping,
		CheckToken: n.notifier.CheckToken, TokenExpiry: n.tokenExpiry, Now: time.Now, Certificates: n.certificates,
		Census: n.storage.Census, ArtifactsEvictedAt: n.storage.ArtifactsEvictedAt, Quotas: n.forges.Quotas,
		Dial: func(ctx context.Context, id string) (net.Conn, error) { return n.cluster.DialNode(ctx, id, peer.ALPN) },
		Self: n.cluster.Self, AddressFlag: n.addressFlag(), KnowsPeers: n.cluster.KnowsPeers,
		Brokers: func() []agent.BrokerStatus {
			if n.relay == nil {
				return nil
			}
			return n.relay.Status()
		},
	})
}

// reviseReport tells the other nodes that their copy of this node's flags and broker status is out of date.
func (n *node) reviseReport() {
	n.load.update(func(l *cluster.Load) { l.Report = max(1, l.Report+1) })
}

// policyFlags returns the flags that make the cluster's behavior depend on which node leads, receives a request or
// runs a job. Flags that describe a host, such as --cpu, are omitted. Status compares buckets by their IDs.
func (c *Config) policyFlags() []doctor.Flag {
	hooks, broker := c.Intake.Webhooks, agent.Broker{URL: c.Intake.AMQP}
	flags := []doctor.Flag{
		secretFlag("webhook-secret", hooks.Secret), patternSecretsFlag(hooks.Secrets),
		{Name: "github-host", Value: sortedList(hooks.GitHubHosts)},
		{Name: "gitlab-host", Value: sortedList(hooks.GitLabHosts)},
		{Name: "gitea-host", Value: sortedList(hooks.GiteaHosts)},
		{Name: "allow-protocol", Value: sortedList(hooks.Protocols)},
		{Name: "build-forks", Value: strconv.FormatBool(hooks.Forks)},
		{Name: "public-read", Value: sortedList(c.API.PublicRead)},
		{Name: "catch-up", Value: strconv.FormatBool(c.Intake.CatchUp)},
		{Name: "amqp", Value: sortedList(broker.Addresses()), Secret: sortedList(broker.URLs())},
		{Name: "heartbeat", Value: c.Cluster.Heartbeat.String()},
		{Name: "suspect-after", Value: c.Liveness.SuspectAfter.String()},
		{Name: "lost-after", Value: c.Liveness.LostAfter.String()},
		{Name: "restart-within", Value: c.Liveness.RestartWithin.String()},
		{Name: "repair-after", Value: c.Storage.Repair.After.String()},
		{Name: "backup-dir", Value: c.BackupDir},
		{Name: "keep-logs-for", Value: c.Storage.Logs.Retention.String()},
	}
	if c.Cluster.Role != cluster.RoleNoVoter { // such a node never leads
		flags = append(flags, poolsFlag(c.Pools))
	}
	if c.Storage.Bucket.URL != "" {
		flags = append(flags, doctor.Flag{Name: "bucket-caches", Value: display.Quantity(c.Storage.Bucket.CacheBudget)})
	}
	if !c.runsJobs() {
		return flags
	}
	return append(flags,
		doctor.Flag{Name: "default-image", Value: c.Worker.DefaultImage},
		doctor.Flag{Name: "submodule-host", Value: sortedList(c.Worker.Git.SubmoduleHosts)},
		doctor.Flag{Name: "stop-grace", Value: c.Worker.StopGrace.String()},
		doctor.Flag{Name: "log-limit", Value: display.Quantity(c.Storage.Logs.Limit)},
		doctor.Flag{Name: "copy-logs", Value: strconv.FormatBool(c.Storage.Logs.Replicate)},
	)
}

func secretFlag(name, secret string) doctor.Flag {
	if secret == "" {
		return doctor.Flag{Name: name}
	}
	return doctor.Flag{Name: name, Value: "set", Secret: secret}
}

// patternSecretsFlag describes the webhook secrets that apply only to some repositories.
func patternSecretsFlag(secrets map[string]string) doctor.Flag {
	var patterns, pairs []string
	for pattern, secret := range secrets {
		patterns, pairs = append(patterns, pattern), append(pairs, fmt.Sprintf("%q=%q", pattern, secret))
	}
	return doctor.Flag{Name: "webhook-secret-file", Value: sortedList(patterns), Secret: sortedList(pairs)}
}

// sortedList formats a list whose order and repetitions do not matter.
func sortedList(items []string) string {
	return strings.Join(slices.Compact(slices.Sorted(slices.Values(items))), ",")
}
