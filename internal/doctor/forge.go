package doctor

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/health"
)

// checkForges checks the webhooks, and the token and quotas of each forge. Only this node does so, because GitHub locks
// out a client after several requests with an invalid token.
func (d *Doctor) checkForges(ctx context.Context, s *fsm.State) []api.Finding {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	forges := slices.DeleteFunc(slices.Collect(s.NotificationTargets()), func(t *fsm.NotificationTarget) bool {
		return t.Kind == fsm.KindWebhook
	})
	tokens := inParallel(forges, func(forge *fsm.NotificationTarget) []api.Finding { return d.checkToken(ctx, forge) })
	return slices.Concat(slices.Concat(tokens...), d.checkQuotas(ctx, s), checkWebhooks(s), checkReplacedRepos(s))
}

func (d *Doctor) checkQuotas(ctx context.Context, s *fsm.State) (findings []api.Finding) {
	if d.cfg.Quotas == nil {
		return nil
	}

	for _, q := range d.cfg.Quotas(ctx, s) {
		if p, isLow := q.Low(); isLow {
			findings = append(findings, warning("forge", p.Fix, "%s", p.Cause))
		} else {
			findings = append(findings, ok("forge", "%s", q))
		}
	}
	return findings
}

func (d *Doctor) checkToken(ctx context.Context, forge *fsm.NotificationTarget) []api.Finding {
	probe := d.cfg.CheckToken(ctx, forge)
	var expiresAt time.Time
	if forge.Connection != nil {
		expiresAt = forge.Connection.TokenExpiresAt
	}
	// `narwhal forge set` and earlier releases store no expiry.
	if expiresAt.IsZero() && (probe.Fate == fsm.Delivered || probe.Code == http.StatusForbidden) {
		expiresAt = d.cfg.TokenExpiry(ctx, forge)
	}
	finding := forgeFinding(forge, probe)
	p, expires := health.TokenExpiry(forge.Short(), webURLOf(forge), expiresAt, d.cfg.Now())
	switch {
	case !expires:
		return []api.Finding{finding}
	case probe.Code == http.StatusUnauthorized && !expiresAt.After(d.cfg.Now()):
		return []api.Finding{failure("forge", p.Fix, "%s", p.Cause)}
	case finding.Result == api.CheckOK:
		return []api.Finding{warning("forge", p.Fix, "%s", p.Cause)}
	}
	return []api.Finding{finding, warning("forge", p.Fix, "%s", p.Cause)}
}

// maxNamedRepos is the number of repositories that one finding names.
const maxNamedRepos = 3

// checkWebhooks returns a warning for each reason why registered webhooks have never delivered.
func checkWebhooks(s *fsm.State) (findings []api.Finding) {
	var problems []health.Problem
	repos := make(map[health.Problem][]string)
	for r := range s.Repos() {
		if p, ok := health.Undelivered(s, r); ok && s.RepoEnabled(r.Name) {
			if repos[p] == nil {
				problems = append(problems, p)
			}
			repos[p] = append(repos[p], r.Name)
		}
	}
	for _, p := range problems {
		names := strings.Join(repos[p][:min(len(repos[p]), maxNamedRepos)], ", ")
		if more := len(repos[p]) - maxNamedRepos; more > 0 {
			names += fmt.Sprintf(" and %d more", more)
		}
		findings = append(findings, warning("webhook", p.Fix, "the webhook of %s has never delivered: %s", names, p.Cause))
	}
	return findings
}

// checkReplacedRepos returns a warning for each repository whose path another one has taken over.
func checkReplacedRepos(s *fsm.State) (findings []api.Finding) {
	for r := range s.Repos() {
		if r.Replaced {
			cause, fix, _ := strings.Cut(s.CheckRepoEnabled(r.Name).Error(), "; ")
			findings = append(findings, warning("forge", fix, "%s: %s", r.Name, cause))
		}
	}
	return findings
}

// webURLOf returns the start page of a connected forge, or "".
func webURLOf(forge *fsm.NotificationTarget) string {
	if forge.Connection == nil {
		return ""
	}
	return forge.Connection.WebURL
}

func forgeFinding(forge *fsm.NotificationTarget, probe fsm.DeliveryResult) api.Finding {
	name := forge.Short()
	set := health.TokenCommand(name, webURLOf(forge))
	switch last := forge.Last; {
	case probe.Code == http.StatusUnauthorized:
		return failure("forge", "create a new token and store it with "+set, "%s rejects the token: %s", name, probe.Text)
	case probe.Fate == fsm.DeliveryFailed && probe.Code == 0:
		return failure("forge", "check DNS, firewalls, proxies and the forge's certificate",
			"%s is unreachable: %s", name, probe.Text)
	case probe.Fate == fsm.DeliveryFailed:
		return warning("forge", "try again later; commit statuses are retried",
			"%s cannot check the token now: %s", name, probe.Text)
	case probe.Fate == fsm.Rejected && probe.Code != http.StatusForbidden:
		return failure("forge", "store the correct API URL and token with "+set,
			"cannot check the token at %s: %s", name, probe.Text)
	case last != nil && last.Fate == fsm.Rejected:
		return failure("forge", "let the token set commit statuses in that repository, and store it again with "+set,
			"%s rejected the last commit status, of build %d: %s", name, last.Build, last.Text)
	case probe.Code == http.StatusForbidden: // normal for a token that may only set statuses
		return ok("forge", "%s is reachable; the token may not read its own user, so it is not verified", name)
	}
	return ok("forge", "%s accepts the token", name)
}
