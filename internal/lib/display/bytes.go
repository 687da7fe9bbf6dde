package display

import (
	"strconv"
	"strings"
)

var binaryPrefixes = []string{"Ki", "Mi", "Gi", "Ti"}

// Bytes formats a size with at most one decimal, as in "512 bytes", "1.5 MiB" or "2 GiB".
func Bytes(n int64) string {
	value, prefix := float64(n), ""
	for _, larger := range binaryPrefixes {
		if value < 1023.95 { // anything larger is rounded to 1024
			break
		}
		value /= 1024
		prefix = larger
	}

	if prefix == "" {
		return Count(int(n), "byte")
	}
	return strings.TrimSuffix(strconv.FormatFloat(value, 'f', 1, 64), ".0") + " " + prefix + "B"
}

// Quantity formats a size exactly, as the value of a flag or a key, as in "1536Mi". pipeline.ParseSize reads it.
func Quantity(n int64) string {
	prefix := ""
	for _, larger := range binaryPrefixes {
		if n == 0 || n%1024 != 0 {
			break
		}
		n /= 1024
		prefix = larger
	}
	return strconv.FormatInt(n, 10) + prefix
}
