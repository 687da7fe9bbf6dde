package api

import "fmt"

// AttemptTitle returns the title of attempt n in a list, such as "attempt 2". The consecutive attempts during an outage
// share one entry: the last has a title such as "attempts 1-40", and the others have "".
func (j *Job) AttemptTitle(n int) string {
	isOutage := func(n int) bool { return n >= 1 && n <= len(j.Attempts) && j.Attempts[n-1].Outage }
	if isOutage(n) && isOutage(n+1) {
		return ""
	}

	first := n
	for isOutage(first) && isOutage(first-1) {
		first--
	}

	if first < n {
		return fmt.Sprintf("attempts %d-%d", first, n)
	}
	return fmt.Sprintf("attempt %d", n)
}
