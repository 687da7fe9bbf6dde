package display

import "fmt"

// Count returns a count with its noun, such as "1 job" or "2 jobs". The noun's plural must be its singular plus "s".
func Count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
