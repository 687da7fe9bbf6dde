package workflowcmd

import (
	"slices"
	"strings"
)

// AddMask precedes a value to mask.
const AddMask = "::add-mask::"

// minLiteralMask keeps a short value, such as the start of a format, from replacing parts of other words.
const minLiteralMask = 4

// HideLiteralMasks replaces the values that a script passes literally to AddMask with stars. The log shows a script
// before it runs, when those values are not masked yet.
func HideLiteralMasks(script string) string {
	var values []string
	for before, rest, found := strings.Cut(script, AddMask); found; before, rest, found = strings.Cut(rest, AddMask) {
		if value := literalAfter(before, rest); len(value) >= minLiteralMask {
			values = append(values, value)
		}
	}

	if values == nil {
		return script
	}

	slices.SortFunc(values, func(a, b string) int { return len(b) - len(a) }) // one value can be the start of another

	var pairs []string
	for _, value := range values {
		pairs = append(pairs, value, "***")
	}
	return strings.NewReplacer(pairs...).Replace(script)
}

// literalAfter returns the word at the start of rest, or "" if the script computes it. before precedes AddMask.
func literalAfter(before, rest string) string {
	const quotes = `"'`
	var quote string
	switch {
	case strings.HasSuffix(before, `"`), strings.HasSuffix(before, `'`):
		quote = before[len(before)-1:]
	case rest != "" && strings.Contains(quotes, rest[:1]):
		quote, rest = rest[:1], rest[1:]
	}

	ends := quotes + " \t\r\n;&|<>)"
	if quote != "" {
		ends = quote + "\r\n"
	}
	if end := strings.IndexAny(rest, ends); end >= 0 {
		rest = rest[:end]
	}

	isExpanded := quote != "'" && strings.ContainsAny(rest, "$`")
	isFormat := strings.Contains(rest, "%s") || strings.Contains(rest, "{") && strings.HasSuffix(rest, "}")
	if isExpanded || isFormat {
		return ""
	}
	return strings.TrimSpace(rest)
}
