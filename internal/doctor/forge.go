package doctor

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// checkForges checks the token of each forge. Only this node does so, because GitHub locks out a client after several
// requests with an invalid token.
func (d *Doctor) checkForges(ctx context.Context, s *fsm.State) []api.Finding {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	forges := slices.DeleteFunc(slices.Collect(s.NotificationTargets()), func(t *fsm.NotificationTarget) bool {
		return t.Kind == fsm.KindWebhook
	})
	return inParallel(forges, func(forge *fsm.NotificationTarget) api.Finding {
		return forgeFinding(forge, d.cfg.CheckToken(ctx, forge))
	})
}

func forgeFinding(forge *fsm.NotificationTarget, probe fsm.DeliveryResult) api.Finding {
	name := forge.Short()
	set := "`narwhal forge set " + name + "`"
	if forge.Connection != nil {
		scheme, _, _ := strings.Cut(forge.Connection.WebURL, ":")
		set = "`narwhal forge connect " + scheme + "://" + name + "`"
	}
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
