package doctor

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/codepr/narwhal/agent"
	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/peer"
)

// reportCall returns a node's flags, broker status and health checks.
var reportCall = peer.Call[request, report]{Path: api.DoctorPath, Limit: 1 << 20}

// errNoReport is returned for a node that is still starting, or of an earlier release.
var errNoReport = errors.New("the node serves no report")

// request is the request of reportCall.
type request struct {
	// Key is the key for the HMACs of secrets. The caller chooses it, so that digests from different nodes stay
	// comparable when the cluster's keys are rotated.
	Key    string `json:"key"`
	Checks bool   `json:"checks,omitempty"` // also run the node's health checks
}

// report is the response to a request.
type report struct {
	Flags    []flagValue          `json:"flags"`
	Brokers  []agent.BrokerStatus `json:"brokers,omitempty"`
	Findings []api.Finding        `json:"findings,omitempty"`
	// Received and Sent are the times of the request and the response, on the responding node's clock.
	Received time.Time `json:"received"`
	Sent     time.Time `json:"sent"`

	ArtifactsEvictedAt time.Time `json:"artifacts_evicted_at,omitzero"`
}

// nodeReport is the result of a request to one node.
type nodeReport struct {
	report
	member     cluster.Member
	err        error
	start, end time.Time // of the request, on this node's clock
}

func (r *nodeReport) name() string { return cmp.Or(r.member.Offer.Name, r.member.ID) }

// ServeHTTP implements api.Doctor. Only other nodes can reach it.
func (d *Doctor) ServeHTTP(w http.ResponseWriter, r *http.Request) { reportCall.Serve(w, r, d.report) }

func (d *Doctor) report(ctx context.Context, in request) (report, error) {
	out := report{Received: d.cfg.Now(), Brokers: d.cfg.Brokers()}
	if in.Key == "" {
		return out, peer.Errorf(http.StatusBadRequest, "the request has no key")
	}
	for _, f := range d.cfg.Flags {
		out.Flags = append(out.Flags, f.value(in.Key))
	}
	if d.cfg.ArtifactsEvictedAt != nil {
		out.ArtifactsEvictedAt = d.cfg.ArtifactsEvictedAt()
	}
	if in.Checks {
		out.Findings = d.checkSelf(ctx)
	}
	out.Sent = d.cfg.Now()
	return out, nil
}

// checkSelf runs the checks that must run on this node.
func (d *Doctor) checkSelf(ctx context.Context) []api.Finding {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	var ports []api.Finding
	var wg sync.WaitGroup
	wg.Go(func() { ports = d.checkPeerPorts(ctx) })
	host := d.cfg.Host.Check(ctx)
	wg.Wait()
	return slices.Concat(host, d.checkCertificates(), d.checkOwnAddresses(), ports)
}

// fetch requests a node's report. The node may be this one.
func (d *Doctor) fetch(ctx context.Context, m cluster.Member, checks bool) nodeReport {
	r := nodeReport{member: m, err: errNoReport, start: d.cfg.Now()}
	if m.Load.Report != 0 {
		r.report, r.err = reportCall.On(ctx, d.cfg.Transport, fsm.NodeID(m.ID), request{Key: d.key, Checks: checks})
	}
	r.end = d.cfg.Now()
	return r
}

const (
	compareTimeout = time.Second     // how long a node that does not respond can delay `narwhal status`
	retryAfter     = 5 * time.Second // how long such a node is not asked again
)

// Compare implements api.Doctor. It asks a node only if gossip shows that its report has changed.
func (d *Doctor) Compare(ctx context.Context, s *fsm.State) api.Comparison {
	// A canceled request must not put failures in the cache.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), compareTimeout)
	defer cancel()
	d.mu.Lock()
	cached := d.cache
	d.mu.Unlock()
	reports := inParallel(d.liveMembers(), func(m cluster.Member) nodeReport {
		r, found := cached[m.ID]
		if found && r.member.Incarnation == m.Incarnation && r.member.Load.Report == m.Load.Report &&
			(r.err == nil || d.cfg.Now().Sub(r.end) < retryAfter) {
			return r
		}
		return d.fetch(ctx, m, false)
	})
	c := api.Comparison{Flags: flagDifferences(reports, s), Brokers: brokerHealth(reports)}
	for _, f := range checkEvictions(reports, d.cfg.Now()) {
		c.EvictedArtifacts = f.Message + ". Fix: " + f.Fix
	}

	current := make(map[string]nodeReport, len(reports))
	for _, r := range reports {
		current[r.member.ID] = r
		if r.err != nil {
			c.Uncompared = append(c.Uncompared, r.name())
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.cache = current
	return c
}
