package forge

// This file reads the rate limits at GitHub, for `narwhal doctor` and the metrics. Jobs use the same quotas, so the
// responses to narwhal's own requests would not show them in time. These requests do not count against a quota.

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/google/go-github/v94/github"
	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/health"
)

const (
	maxQuotaRequests = 8 // at a time
	// quotaLifetime is how long RecentQuotas returns the same result.
	quotaLifetime = time.Minute
	// recentQuotaTimeout is well below the 10 s after which Prometheus gives up a scrape by default.
	recentQuotaTimeout = 3 * time.Second
)

// quotaOwner is a token, or an installation of an App.
type quotaOwner struct {
	target       *fsm.NotificationTarget
	installation string
	repo         string // the path of any repository of the installation
}

// quotaOwners returns each token for GitHub, and each installation that has a linked repository.
func quotaOwners(s *fsm.State) (all []quotaOwner) {
	for target := range s.NotificationTargets() {
		if target.Kind == fsm.KindGitHub && s.ForgeCredentials(target).AppID == 0 {
			all = append(all, quotaOwner{target: target})
		}
	}

	seen := make(map[[2]string]bool)
	for r := range s.Repos() {
		target, path, ok := s.ConnectedForge(r.CloneURL)
		if !ok || r.Link == nil || target.Connection.AppID == 0 {
			continue
		}

		if key := [2]string{target.Name, Owner(path)}; !seen[key] {
			seen[key] = true
			all = append(all, quotaOwner{target, Owner(path), path})
		}
	}
	return all
}

// Quotas asks GitHub for the quotas of the cluster's credentials. It omits those of a server without a rate limit,
// which is the default of an Enterprise Server. It also omits one after an error, which the check of the token reports.
func (p *Pool) Quotas(ctx context.Context, s *fsm.State) []health.Quota {
	owners := quotaOwners(s)
	quotas := make([]health.Quota, len(owners))

	var requests errgroup.Group
	requests.SetLimit(maxQuotaRequests)
	for i, o := range owners {
		requests.Go(func() (err error) {
			quotas[i], err = p.readQuota(ctx, s, o)
			return err
		})
	}
	_ = requests.Wait() // the quota of a failed request is zero

	return slices.DeleteFunc(quotas, func(q health.Quota) bool { return q.Limit == 0 })
}

func (p *Pool) readQuota(ctx context.Context, s *fsm.State, o quotaOwner) (health.Quota, error) {
	var limits *github.RateLimits
	client, err := p.Client(s.ForgeCredentials(o.target))
	switch g := client.(type) {
	case *gitHub:
		limits, err = g.rateLimits(ctx)
	case *gitHubApp:
		err = g.call(ctx, o.repo, func(api *github.Client, _, _ string) (err error) {
			limits, _, err = api.RateLimit.Get(ctx)
			if StatusCode(err) == http.StatusNotFound { // the server has no limit; the installation is still valid
				return nil
			}
			return err
		})
	}

	core := limits.GetCore()
	if core == nil {
		return health.Quota{}, err
	}
	return health.Quota{
		Forge: o.target.Short(), Installation: o.installation,
		Limit: core.Limit, Remaining: core.Remaining, ResetAt: core.Reset.UTC(),
	}, nil
}

// rateLimits sends a rejected token only once an hour. After several such requests, GitHub locks out its user.
func (g *gitHub) rateLimits(ctx context.Context) (*github.RateLimits, error) {
	if at := g.rejectedAt.Load(); at != nil && time.Since(*at) < time.Hour {
		return nil, nil
	}

	limits, _, err := g.api.RateLimit.Get(ctx)
	if StatusCode(err) == http.StatusUnauthorized {
		g.rejectedAt.Store(new(time.Now()))
	}
	return limits, err
}

// quotaCache holds the last result of RecentQuotas.
type quotaCache struct {
	mu     sync.Mutex
	quotas []health.Quota
	readAt time.Time
}

// RecentQuotas is Quotas for frequent calls. It asks GitHub at most once a minute, and waits only briefly.
func (p *Pool) RecentQuotas(ctx context.Context, s *fsm.State) []health.Quota {
	c := &p.recent
	c.mu.Lock()
	defer c.mu.Unlock()

	if time.Since(c.readAt) >= quotaLifetime {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recentQuotaTimeout) // other callers get the result
		defer cancel()

		c.quotas = p.Quotas(ctx, s)
		c.readAt = time.Now()
	}
	return c.quotas
}
