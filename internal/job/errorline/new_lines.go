package errorline

import (
	"hash/maphash"
	"maps"
	"slices"
	"strings"
	"unicode"

	"github.com/codepr/narwhal/joblog/ansi"
)

var seed = maphash.MakeSeed()

// NewLines finds the lines of a failed command that the log of a passed run lacks. Call Add for all of the former, and
// then Remove for the latter. The zero value is ready to use.
type NewLines struct {
	last map[uint64]int // the number of the last line with each key
}

// Add adds the line that has the number n in the failed log.
func (d *NewLines) Add(n int, line string) {
	if d.last == nil {
		d.last = make(map[uint64]int)
	}
	if key, ok := lineKey(line); ok {
		d.last[key] = n
	}
}

// Remove removes the lines that equal a line of the passed log.
func (d *NewLines) Remove(line string) {
	key, _ := lineKey(line)
	delete(d.last, key)
}

// Last returns the numbers of at most limit last lines, in ascending order. A repeated line is listed once.
func (d *NewLines) Last(limit int) []int {
	numbers := slices.Sorted(maps.Values(d.last))
	return numbers[max(0, len(numbers)-limit):]
}

// lineKey returns a hash of a line's words, without those that differ between any two runs: times, sizes, counters and
// IDs. ok is false if no word remains.
func lineKey(line string) (key uint64, ok bool) {
	var hash maphash.Hash
	hash.SetSeed(seed)

	fields := strings.Fields(ansi.Text(line[:min(len(line), maxLineBytes)]))
	for i, field := range fields {
		hasUnit := i+1 < len(fields) && isUnit(fields[i+1])
		keepsNumber := isStatusCode(field) && !hasUnit
		for word := range strings.FieldsFuncSeq(field, isSeparator) {
			if keepsNumber || !strings.ContainsAny(word, digits) && !isUnit(word) {
				_, _ = hash.WriteString(word) // it cannot fail
				ok = true
			}
		}
	}
	return hash.Sum64(), ok
}

const digits = "0123456789"

func isSeparator(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) }

// isStatusCode reports whether a field is a small number on its own, as in "status 503" and "2 problems".
func isStatusCode(field string) bool {
	field = strings.Trim(field, "(),.:;")
	return len(field) <= 3 && strings.Trim(field, digits) == ""
}

func isUnit(field string) bool {
	switch strings.TrimSuffix(strings.ToLower(strings.TrimFunc(field, isSeparator)), "/s") {
	case "ms", "s", "sec", "second", "seconds", "min", "b", "bytes", "kb", "kib", "mb", "mib", "gb", "gib":
		return true
	}
	return false
}
