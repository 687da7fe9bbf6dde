package workflowcmd

import (
	"strings"
	"unicode"
)

const legacyStart = "##["

var legacyUnescaper = strings.NewReplacer("%25", "%", "%0D", "\r", "%0A", "\n", "%3B", ";", "%5D", "]")

// ParseLegacy is like Parse, for the syntax ##[name key=value;key=value]data.
func ParseLegacy(line string) (c Command, ok bool) {
	rest, ok := strings.CutPrefix(strings.TrimLeftFunc(line, unicode.IsSpace), legacyStart)
	head, data, closed := strings.Cut(rest, "]")
	name, properties, _ := strings.Cut(head, " ")
	if !ok || !closed || name == "" {
		return Command{}, false
	}
	c = New(strings.ToLower(name), legacyUnescaper.Replace(strings.TrimSuffix(data, "\r")))
	for pair := range strings.SplitSeq(properties, ";") {
		key, value, _ := strings.Cut(pair, "=")
		c = c.With(key, legacyUnescaper.Replace(value))
	}
	return c, true
}

// MayStartLegacy is like MayStart, for ParseLegacy.
func MayStartLegacy(start string) bool { return mayStartWith(start, legacyStart) }
