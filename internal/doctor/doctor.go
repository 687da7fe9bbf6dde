// Package doctor implements the health checks of `narwhal doctor`, and the comparison of nodes in `narwhal status`.
//
// Invariants: a check changes nothing, and contacts only the cluster's nodes, the local container engine and the
// configured forges. Every warning and failure has a fix. No secret leaves a node; secrets are compared by HMAC.
//
// Start reading at Doctor.Check, which gathers a report (report.go) from every node. Host.Check needs no node.
package doctor

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/codepr/narwhal/agent"
	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/health"
	"github.com/codepr/narwhal/internal/storage/replication"
)

const (
	checkTimeout  = 10 * time.Second // for the checks on one node, which run concurrently
	gatherTimeout = 15 * time.Second // for a node's response
)

// Config connects a Doctor to its node. All fields but AddressFlag and Certificates are required.
type Config struct {
	Host  Host
	Flags []Flag
	// Members returns all nodes that gossip knows, including this one.
	Members   func() []cluster.Member
	Transport api.Transport
	// Self returns this node. AddressFlag names the flag that sets its address, and is empty if that was detected.
	Self        func() cluster.Member
	AddressFlag string
	// KnowsPeers reports whether the cluster has another node, alive or not.
	KnowsPeers func() bool
	// Census counts the files of recent and of archived builds that lack a copy.
	Census func(context.Context, *fsm.State) (recent, archived replication.Census)
	// Dial opens a mutual TLS connection to a node's cluster port. Ping probes the same port over UDP.
	Dial    func(ctx context.Context, id string) (net.Conn, error)
	Ping    func(cluster.Member) error
	Brokers func() []agent.BrokerStatus
	// ArtifactsEvictedAt returns when this node last evicted unexpired artifacts. It may be nil.
	ArtifactsEvictedAt func() time.Time
	// CheckToken asks a forge whether it accepts its token.
	CheckToken func(context.Context, *fsm.NotificationTarget) fsm.DeliveryResult
	// TokenExpiry returns the expiry of a forge's token. It is zero if the forge reports none.
	TokenExpiry func(context.Context, *fsm.NotificationTarget) time.Time
	// Quotas reads the rate limits at the forges. It may be nil.
	Quotas func(context.Context, *fsm.State) []health.Quota
	Now    func() time.Time
	// Certificates returns the node's HTTPS certificates.
	Certificates func() []Certificate
}

// Doctor implements api.Doctor. It is safe for concurrent use.
type Doctor struct {
	cfg Config
	key string // for the HMACs that other nodes compute for this one

	mu    sync.Mutex
	cache map[string]nodeReport // for Compare, by node ID
}

// New returns a Doctor. It starts no goroutines.
func New(cfg Config) *Doctor { return &Doctor{cfg: cfg, key: rand.Text()} }

// Check implements api.Doctor. Findings about the cluster come first, then those of each node by name.
func (d *Doctor) Check(ctx context.Context, s *fsm.State, status api.Status) []api.Finding {
	var forges, files []api.Finding
	var wg sync.WaitGroup
	wg.Go(func() { forges = d.checkForges(ctx, s) })
	wg.Go(func() { files = d.checkFiles(ctx, s) })
	reports := inParallel(d.liveMembers(), func(m cluster.Member) nodeReport {
		ctx, cancel := context.WithTimeout(ctx, gatherTimeout)
		defer cancel()
		return d.fetch(ctx, m, true)
	})
	wg.Wait()
	findings := slices.Concat(
		checkQuorum(status), files, checkUniformity(status, reports, s), checkClocks(reports),
		forges, checkBrokers(reports), checkBucket(status), checkRestoreAndBackups(status),
		checkEvictions(reports, d.cfg.Now()),
		checkSilentAddresses(d.cfg.Members(), reports), checkPlanners(status, s), checkWorkerTokens(s),
		checkRenamedEntries(s), checkPaused(status),
	)
	for _, r := range reports {
		for _, f := range nodeFindings(r) {
			f.Node = r.name()
			findings = append(findings, f)
		}
	}
	return findings
}

// liveMembers returns the live nodes, ordered by name.
func (d *Doctor) liveMembers() []cluster.Member {
	members := slices.DeleteFunc(slices.Clone(d.cfg.Members()), func(m cluster.Member) bool {
		return m.State != cluster.Alive
	})
	slices.SortFunc(members, func(a, b cluster.Member) int {
		return cmp.Or(strings.Compare(a.Offer.Name, b.Offer.Name), strings.Compare(a.ID, b.ID))
	})
	return members
}

// nodeFindings returns the results of a node's own checks, and the problems that it announces by gossip.
func nodeFindings(r nodeReport) []api.Finding {
	findings, load := r.Findings, r.member.Load
	switch {
	case r.err != nil && load.Report == 0:
		findings = append(findings, warning("node", "upgrade the node, or wait until it has started",
			"not checked: narwhal %s has no health checks, or is still starting", r.member.Offer.Version))
	case r.err != nil:
		findings = append(findings, failure("node",
			"check the node's log and its --cluster-advertise, and that TCP connections to "+r.member.Addr+" are allowed",
			"the node did not respond: %v", r.err))
	}
	if load.Hangs {
		findings = append(findings, failure("disk", "check the kernel log for I/O errors, and the disk's load",
			"the disk is not responding, so the node accepts no jobs"))
	}
	if load.Full {
		findings = append(findings, failure("disk",
			"free space in the data directory and in Docker's, or raise --disk-high",
			"a disk is full, so the node accepts no jobs"))
	}
	if load.Open {
		findings = append(findings, warning("engine", "install nftables, run the node as root and keep --job-firewall on",
			"no job firewall: jobs can reach the ports of other nodes"))
	}
	return findings
}

func ok(check, format string, args ...any) api.Finding {
	return api.Finding{Check: check, Result: api.CheckOK, Message: fmt.Sprintf(format, args...)}
}

func warning(check, fix, format string, args ...any) api.Finding {
	return api.Finding{Check: check, Result: api.CheckWarning, Message: fmt.Sprintf(format, args...), Fix: fix}
}

func failure(check, fix, format string, args ...any) api.Finding {
	return api.Finding{Check: check, Result: api.CheckFailure, Message: fmt.Sprintf(format, args...), Fix: fix}
}

// inParallel calls f concurrently for all items, and returns the results in the same order.
func inParallel[T, R any](items []T, f func(T) R) []R {
	results := make([]R, len(items))
	var wg sync.WaitGroup
	for i, item := range items {
		wg.Go(func() { results[i] = f(item) })
	}
	wg.Wait()
	return results
}
