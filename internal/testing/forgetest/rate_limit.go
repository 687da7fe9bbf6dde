package forgetest

// This file has the rate limits. As on a self-hosted forge, there are none by default. Each user has a quota, and so
// has each installation of the App: all its tokens share it.

import (
	"net/http"
	"strconv"
	"strings"
	"time"
)

// rateLimit allows each account a number of requests before a time.
type rateLimit struct {
	limit int
	reset time.Time
	used  map[string]int // by call.account
}

func (l *rateLimit) applies() bool { return time.Now().Before(l.reset) }

func (l *rateLimit) remaining(account string) int { return l.limit - l.used[account] }

// take counts a request, unless the quota is used up.
func (l *rateLimit) take(account string) bool {
	if l.remaining(account) == 0 {
		return false
	}

	l.used[account]++
	return true
}

func (l *rateLimit) retryAfter() string { return strconv.Itoa(int(time.Until(l.reset).Seconds()) + 1) }

// LimitRate allows each user and installation n more API requests before the time reset.
func (f *Forge) LimitRate(n int, reset time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.requestLimit = rateLimit{n, reset, make(map[string]int)}
}

// LimitWrites is like LimitRate, for GitHub's secondary limit on the requests that create content.
func (f *Forge) LimitWrites(n int, reset time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.writeLimit = rateLimit{n, reset, make(map[string]int)}
}

// account names the quota of the request. It is empty for the App itself, and without a valid token.
func (c *call) account() string {
	_, token, _ := strings.Cut(c.r.Header.Get("Authorization"), " ")
	if owner, ok := c.App.ownerOf(token); ok {
		return "installation " + owner
	}
	if u := c.authenticate(); u != nil {
		return "user " + u.Login
	}
	return ""
}

// withinRateLimits counts the request, and responds if it exceeds a limit.
func (c *call) withinRateLimits() bool {
	isFree := c.r.URL.Path == c.Path()+"/rate_limit"
	return isFree || c.withinRequestLimit() && c.withinWriteLimit()
}

// withinRequestLimit responds like a proxy for Gitea, which has no limit of its own.
func (c *call) withinRequestLimit() bool {
	l := &c.requestLimit
	if !l.applies() {
		return true
	}

	account := c.account()
	isAllowed := l.take(account)
	h := c.w.Header()
	if prefix := map[string]string{"github": "X-RateLimit-", "gitlab": "RateLimit-"}[c.Kind]; prefix != "" {
		h.Set(prefix+"Limit", strconv.Itoa(l.limit))
		h.Set(prefix+"Remaining", strconv.Itoa(l.remaining(account)))
		h.Set(prefix+"Reset", strconv.FormatInt(l.reset.Unix(), 10))
	}

	switch {
	case isAllowed:
	case c.Kind == "github":
		c.fail(http.StatusForbidden, "API rate limit exceeded for "+account+".")
	default:
		h.Set("Retry-After", l.retryAfter())
		http.Error(c.w, "Retry later", http.StatusTooManyRequests)
	}
	return isAllowed
}

func (c *call) withinWriteLimit() bool {
	l := &c.writeLimit
	createsContent := c.project != "" && c.r.Method != http.MethodGet
	if !l.applies() || !createsContent || l.take(c.account()) {
		return true
	}

	c.w.Header().Set("Retry-After", l.retryAfter())
	c.fail(http.StatusForbidden, "You have exceeded a secondary rate limit.")
	return false
}

func (c *call) getRateLimit() {
	l := &c.requestLimit
	if !l.applies() {
		c.fail(http.StatusNotFound, "Rate limiting is not enabled.")
		return
	}

	account := c.account()
	core := object{"limit": l.limit, "used": l.used[account], "remaining": l.remaining(account), "reset": l.reset.Unix()}
	c.send(http.StatusOK, object{"resources": object{"core": core}, "rate": core})
}
