package grant

import "strings"

// ReservedPrefix returns the prefix that a secret's name shares with the environment variables that narwhal sets, or "".
func ReservedPrefix(name string) string {
	for _, prefix := range []string{"NARWHAL_", "MATRIX_", "INPUT_"} {
		if strings.HasPrefix(name, prefix) {
			return prefix
		}
	}
	return ""
}
