package pipeline

import (
	"slices"
	"strconv"
	"strings"
)

var weekdays = []string{"sun", "mon", "tue", "wed", "thu", "fri", "sat"}

// sundayAsZero rewrites a cron expression's day-of-week field for robfig/cron, which knows Sunday only as 0.
// crontab(5) also allows 7, alone and at the end of a range.
func sundayAsZero(expression string) string {
	fields := strings.Fields(expression)
	if len(fields) != 5 {
		return strings.TrimSpace(expression)
	}
	items := strings.Split(fields[4], ",")
	for i, item := range items {
		items[i] = expandSunday(item)
	}
	fields[4] = strings.Join(items, ",")
	return strings.Join(fields, " ")
}

// expandSunday lists the days of an item that ends on Sunday, such as "7", "5-7", "1-7/2" or "sat-sun".
// It returns other items, and invalid ones, unchanged.
func expandSunday(item string) string {
	const sunday = 7
	span, stepText, stepped := strings.Cut(item, "/")
	from, to, isRange := strings.Cut(span, "-")
	first, last, step := weekday(from), weekday(from), 1
	if isRange {
		last = weekday(to)
	}
	if first > 0 && strings.EqualFold(to, "sun") {
		last = sunday
	}
	if stepped {
		step, _ = strconv.Atoi(stepText) // 0 or out of range if invalid
	}
	if last != sunday || first < 0 || first > last || step < 1 || step > sunday {
		return item
	}
	var days []string
	for day := first; day <= last; day += step {
		days = append(days, strconv.Itoa(day%sunday))
	}
	return strings.Join(days, ",")
}

// weekday returns a day's number, or -1 if text is neither a number nor a day's name.
func weekday(text string) int {
	if n, err := strconv.Atoi(text); err == nil {
		return n
	}
	return slices.Index(weekdays, strings.ToLower(text))
}
