package display

import "fmt"

// Coverage returns a form such as "60.0% (3 of 5)". It rounds down, so that 100.0% means everything.
func Coverage(covered, total int) string {
	return fmt.Sprintf("%s (%d of %d)", Percent(covered, total), covered, total)
}

// Percent returns the first part of Coverage.
func Percent(part, total int) string {
	return fmt.Sprintf("%.1f%%", float64(int64(part)*1000/int64(max(total, 1)))/10)
}

// Change returns a difference of percentages with its sign, such as "+0.25". Only no change is "±0".
func Change(points float64) string {
	if points == 0 {
		return "±0"
	}
	return fmt.Sprintf("%+.2f", points)
}
