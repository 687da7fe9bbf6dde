package notice

import (
	"net/url"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge"
)

// The forges document these limits:
//
//	GitHub's hosted service   80 requests a minute that create content, and preferably none at the same time
//	GitHub Enterprise Server  none by default; otherwise 100 concurrent requests
//	GitLab                    only requests a minute, such as 2,000 on gitlab.com; it then responds with 429
//	Gitea and Forgejo         none, but the database may run one write at a time

const (
	// minWindow is the number of concurrent requests that every target gets.
	minWindow = 4
	// maxPerCommit limits the concurrent statuses of one commit. They can deadlock in Gitea's database.
	maxPerCommit = 4
	// slowResponse is the response time from which a forge counts as overloaded. It is far below postTimeout, because a
	// forge may still store a status after the timeout, and thus after a newer one.
	slowResponse = 2 * time.Second
)

// maxInFlight returns the largest window of a target.
func maxInFlight(target *fsm.NotificationTarget) int {
	if target.Kind == fsm.KindWebhook || isHostedGitHub(target) {
		return minWindow
	}
	return forge.MaxConcurrentRequests
}

func isHostedGitHub(target *fsm.NotificationTarget) bool {
	api, err := url.Parse(strings.ToLower(target.URL))
	return err == nil && (api.Hostname() == "api.github.com" || strings.HasSuffix(api.Hostname(), ".ghe.com"))
}

// window limits the concurrent requests to one target. It grows while notifications wait and the target responds
// quickly, and halves with each slow or failed request.
type window struct {
	size      int
	full      bool      // the last notification that was due had to wait
	delayedAt time.Time // when the target last asked for a delay
}

// windowOf returns a target's window. The caller must hold nt.mu.
func (nt *Notifier) windowOf(target string) *window {
	if nt.windows[target] == nil {
		nt.windows[target] = &window{size: minWindow}
	}
	return nt.windows[target]
}

// admits reports whether another request may start.
func (w *window) admits(inFlight int) bool {
	w.full = inFlight >= w.size
	return !w.full
}

// observe adjusts a target's window after a request. It reports whether the target has asked for a delay since start.
func (nt *Notifier) observe(target *fsm.NotificationTarget, start time.Time, result fsm.DeliveryResult) (delayed bool) {
	nt.mu.Lock()
	defer nt.mu.Unlock()
	w := nt.windowOf(target.Name)
	if result.Spare > 0 {
		w.delayedAt = time.Now()
	}
	delayed = !w.delayedAt.Before(start)
	switch {
	case delayed:
		w.size = minWindow
	case result.Fate == fsm.DeliveryFailed || time.Since(start) >= slowResponse:
		w.size = max(minWindow, w.size/2)
	case result.Fate == fsm.Delivered && w.full:
		w.size = min(maxInFlight(target), w.size+1)
	}
	return delayed
}
