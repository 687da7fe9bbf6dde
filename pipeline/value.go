package pipeline

import (
	"errors"
	"fmt"
	"math"
	"math/big"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/internal/lib/duration"
)

// units maps the suffixes of memory and disk sizes to bytes.
var units = map[string]int64{
	"": 1, "k": 1e3, "K": 1e3, "M": 1e6, "G": 1e9, "T": 1e12,
	"Ki": 1 << 10, "Mi": 1 << 20, "Gi": 1 << 30, "Ti": 1 << 40,
}

var (
	errCPU   = errors.New("expected a number of CPUs such as 2, 0.5 or 500m")
	errBytes = errors.New("expected a size such as 512Mi, 2Gi, 1G or a number of bytes")
)

// ParseCPU parses a number of CPUs, such as "2", "0.5" or "500m", and returns milli-CPU.
func ParseCPU(s string) (int64, error) {
	var milli int64
	var err error
	if digits, ok := strings.CutSuffix(s, "m"); ok {
		milli, err = scaled(digits, 1)
	} else {
		milli, err = scaled(s, 1000)
	}
	if err != nil {
		return 0, errCPU
	}
	if milli < minCPU || milli > maxCPU {
		return 0, fmt.Errorf("must be from %dm to %d", minCPU, maxCPU/1000)
	}
	return milli, nil
}

// ParseSize parses a size, such as "512Mi" or "2G", and returns bytes.
func ParseSize(s string) (int64, error) {
	end := strings.LastIndexAny(s, "0123456789.") + 1
	unit, ok := units[s[end:]]
	if !ok {
		for _, u := range []string{"Ki", "Mi", "Gi", "Ti"} {
			if got := s[end:]; end > 0 && strings.EqualFold(got[:1], u[:1]) && len(got) <= 3 {
				return 0, fmt.Errorf("%w: did you mean %s%s?", errBytes, s[:min(end, 20)], u)
			}
		}
		return 0, errBytes
	}
	n, err := scaled(s[:end], unit)
	if err != nil {
		return 0, errBytes
	}
	if n < 1 || n > maxBytes {
		return 0, errors.New("must be from 1 byte to 1024Ti")
	}
	return n, nil
}

// parseMemory is like ParseSize, but enforces minMemory.
func parseMemory(s string) (int64, error) {
	n, err := ParseSize(s)
	if err == nil && n < minMemory {
		return 0, fmt.Errorf("must be at least %s", display.Quantity(minMemory))
	}
	return n, err
}

// scaled returns the decimal number s multiplied by unit, rounded down.
func scaled(s string, unit int64) (int64, error) {
	whole, frac, dot := strings.Cut(s, ".")
	if len(s) > 32 || !isDigits(whole) || dot && (!isDigits(frac) || unit == 1) {
		return 0, strconv.ErrSyntax
	}
	n, ok := new(big.Rat).SetString(s)
	if !ok {
		return 0, strconv.ErrSyntax
	}
	n.Mul(n, new(big.Rat).SetInt64(unit))
	product := new(big.Int).Quo(n.Num(), n.Denom())
	if !product.IsInt64() {
		return math.MaxInt64, nil // above every limit
	}
	return product.Int64(), nil
}

func isDigits(s string) bool {
	return s != "" && strings.Trim(s, "0123456789") == ""
}

// parseTimeout parses the timeout of a job or step.
func parseTimeout(s string) (time.Duration, error) { return durationUpTo(maxTimeout)(s) }

// durationUpTo returns a parser for durations of at most limit.
func durationUpTo(limit time.Duration) func(string) (time.Duration, error) {
	return func(s string) (time.Duration, error) {
		d, err := duration.Parse(s)
		tooLong := d > limit || errors.Is(err, duration.ErrRange)

		switch {
		case tooLong && limit >= 24*time.Hour:
			return 0, fmt.Errorf("must be at most %dd", limit/(24*time.Hour))
		case tooLong:
			return 0, fmt.Errorf("must be at most %s", limit)
		case err == nil && d <= 0:
			return 0, errors.New("must be greater than 0")
		}
		return d, err
	}
}

func isControl(c rune) bool { return unicode.IsControl(c) || c == '\u2028' || c == '\u2029' }

// matches reports whether s has at most limit bytes, starts with a byte in the set first, and has only bytes in the
// set rest. In a set, 'a' stands for any ASCII letter, '0' for any digit, and other bytes for themselves.
func matches(s, first, rest string, limit int) bool {
	if s == "" || len(s) > limit || !inSet(s[0], first) {
		return false
	}
	for i := range len(s) {
		if !inSet(s[i], rest) {
			return false
		}
	}
	return true
}

func inSet(c byte, set string) bool {
	switch {
	case c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z':
		return strings.IndexByte(set, 'a') >= 0
	case c >= '0' && c <= '9':
		return strings.IndexByte(set, '0') >= 0
	}
	return strings.IndexByte(set, c) >= 0
}

func isJobName(s string) bool  { return jobNames.valid(s, maxJobName) }
func isEnvName(s string) bool  { return variableNames.valid(s, 255) }
func isLabelKey(s string) bool { return labelNames.valid(s, 63) }

// IsPackage reports whether s is safe to pass to a package manager. It accepts a package name, a group such as
// @development-tools, and a package from a release such as git/bookworm-backports. It rejects options, paths, URLs
// and shell syntax.
func IsPackage(s string) bool {
	name, release, hasRelease := strings.Cut(strings.TrimPrefix(s, "@"), "/")
	return len(s) <= maxPackage && matches(name, "a0", "a0@+._:=~-", maxPackage) &&
		(!hasRelease || matches(release, "a0", "a0+._~-", maxPackage))
}

// isHost reports whether s is a valid service host name. Only a single lower-case DNS label is accepted, because
// resolvers treat other names inconsistently.
func isHost(s string) bool {
	return matches(s, "a0", "a0-", 63) && s[len(s)-1] != '-' && s == strings.ToLower(s) && s != "localhost"
}

// isInside reports whether a path or glob stays inside the workspace.
func isInside(path string) bool {
	if path == "" || path[0] == '/' || path[0] == '~' {
		return false
	}
	for part := range strings.SplitSeq(path, "/") {
		if part == ".." {
			return false
		}
	}
	return true
}
