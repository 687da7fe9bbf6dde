// Package duration parses the durations that users write in flags, settings, API requests and files. All of them
// accept the same notation; the caller checks the range.
package duration

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

const (
	day     = 24 * time.Hour
	longest = time.Duration(math.MaxInt64)
)

var errSyntax = errors.New("expected a duration such as 90s, 20m, 1h30m or 1d")

// ErrRange is returned for more days than a time.Duration can hold.
var ErrRange = errors.New("must be less than 292 years")

// Parse is time.ParseDuration for a text that may start with a whole number of days, as in "30d" or "1d12h".
func Parse(text string) (time.Duration, error) {
	count, rest, hasDays := strings.Cut(text, "d")
	if !hasDays {
		return parseWithoutDays(text)
	}

	days, err := strconv.ParseUint(count, 10, 32)
	if err != nil || strings.ContainsAny(rest, "+-") {
		return 0, errSyntax
	}

	var d time.Duration
	if rest != "" {
		if d, err = parseWithoutDays(rest); err != nil {
			return 0, err
		}
	}

	if time.Duration(days) > (longest-d)/day {
		return 0, ErrRange
	}
	return time.Duration(days)*day + d, nil
}

func parseWithoutDays(text string) (time.Duration, error) {
	d, err := time.ParseDuration(text)
	switch {
	case err == nil:
		return d, nil
	case text != "" && strings.Trim(text, "0123456789") == "":
		return 0, fmt.Errorf("%w; add a unit after %.20s", errSyntax, text)
	}
	return 0, errSyntax
}
