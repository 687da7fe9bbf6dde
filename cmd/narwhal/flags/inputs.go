package flags

import (
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/exit"
)

// CheckInputs returns a usage error if an --input value is not name=value or repeats a name.
func CheckInputs(inputs []string) error {
	seen := make(map[string]bool, len(inputs))
	for _, pair := range inputs {
		name, _, ok := strings.Cut(pair, "=")
		switch {
		case !ok || name == "":
			return exit.Misuse("--input %q: want name=value", pair)
		case seen[name]:
			return exit.Misuse("--input %s is given twice", name)
		}
		seen[name] = true
	}
	return nil
}
