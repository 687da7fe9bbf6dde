package notice

import (
	"cmp"
	"net/http"
	"regexp"
	"strconv"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// rateLimitText matches the messages of rate limits that are not reported with status 429. GitHub
// sends its secondary limits as 403, or as 422 if content was created too quickly.
var rateLimitText = regexp.MustCompile(`(?i)rate.?limit|abuse detection|submitted too quickly`)

// rateLimited reports whether an error response is a rate limit.
func rateLimited(resp *http.Response, body []byte) bool {
	switch resp.StatusCode {
	case http.StatusTooManyRequests:
		return true
	case http.StatusForbidden:
		return requestedWait(resp.Header) > 0 || rateLimitText.Match(body)
	case http.StatusUnprocessableEntity:
		return rateLimitText.Match(body)
	}
	return false
}

// rateLimitWait returns how long to pause requests to a target that reported a rate limit. If it returns 0, only the
// normal backoff applies.
func rateLimitWait(target *fsm.NotificationTarget, header http.Header) time.Duration {
	wait := requestedWait(header)
	if wait == 0 && target.Kind == fsm.KindGitHub {
		return time.Minute << min(target.Fails, 3) // GitHub asks for at least a minute, and longer each time
	}
	return wait
}

// requestedWait returns the wait that a response's headers ask for, at most fsm.MaxRetryAfter, or 0. It reads
// Retry-After in both forms, GitHub's X-RateLimit-Reset and GitLab's RateLimit-Reset.
func requestedWait(header http.Header) time.Duration {
	after := header.Get("Retry-After")
	if seconds, err := strconv.Atoi(after); err == nil && seconds > 0 {
		return time.Duration(min(seconds, int(fsm.MaxRetryAfter/time.Second))) * time.Second
	}
	if at, err := http.ParseTime(after); err == nil {
		return waitUntil(at)
	}
	if cmp.Or(header.Get("X-RateLimit-Remaining"), header.Get("RateLimit-Remaining")) != "0" {
		return 0
	}
	reset, err := strconv.ParseInt(cmp.Or(header.Get("X-RateLimit-Reset"), header.Get("RateLimit-Reset")), 10, 64)
	if err != nil {
		return 0
	}
	return waitUntil(time.Unix(reset, 0))
}

func waitUntil(at time.Time) time.Duration {
	return min(max(time.Until(at), time.Second), fsm.MaxRetryAfter)
}
