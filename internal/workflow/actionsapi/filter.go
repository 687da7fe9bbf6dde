package actionsapi

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/internal/workflow/event"
)

// parseFilter returns the test for the parameters of a list of runs, except head_sha.
func parseFilter(query url.Values) (matches func(run) bool, err error) {
	if query.Get("check_suite_id") != "" {
		return nil, errorf(http.StatusUnprocessableEntity, "check_suite_id: runs have no check suites; use head_sha")
	}
	created, ok := parsePeriod(query.Get("created"))
	if !ok {
		return nil, errorf(http.StatusUnprocessableEntity, "created: use a form such as >=2026-01-31 or DATE..DATE")
	}

	is := func(name string, values ...string) bool {
		return query.Get(name) == "" || slices.Contains(values, query.Get(name))
	}
	return func(r run) bool {
		b, p := r.build, progressOf(r.Status)
		return is("branch", headBranch(b)) && is("event", event.Name(b.Commit)) && is("actor", actorOf(b)) &&
			is("status", p.Status, string(p.Conclusion)) && created.contains(b.CreatedAt)
	}, nil
}

// period includes its start, and excludes its end. A zero time is no limit.
type period struct{ start, end time.Time }

func (p period) contains(t time.Time) bool {
	return !t.Before(p.start) && (p.end.IsZero() || t.Before(p.end))
}

// parsePeriod parses GitHub's syntax for a search by date.
func parsePeriod(text string) (period, bool) {
	if first, last, isRange := strings.Cut(text, ".."); isRange {
		from, fromOK := parseDate(first)
		to, toOK := parseDate(last)
		return period{from.start, to.end}, fromOK && toOK
	}

	value := strings.TrimLeft(text, "<>=")
	date, ok := parseDate(value)
	p, isOperator := map[string]period{
		"": date, ">": {start: date.end}, ">=": {start: date.start}, "<": {end: date.start}, "<=": {end: date.end},
	}[strings.TrimSuffix(text, value)]
	return p, ok && isOperator
}

// parseDate returns the day, minute or second that a text names.
func parseDate(text string) (period, bool) {
	for layout, length := range map[string]time.Duration{
		time.DateOnly: 24 * time.Hour, "2006-01-02T15:04": time.Minute, "2006-01-02T15:04:05": time.Second,
		time.RFC3339: time.Second,
	} {
		if t, err := time.Parse(layout, strings.ReplaceAll(text, " ", "+")); err == nil { // scripts leave "+" unescaped
			return period{t, t.Add(length)}, true
		}
	}
	return period{}, text == "" || text == "*"
}
