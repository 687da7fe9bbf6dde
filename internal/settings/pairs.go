package settings

import (
	"errors"
	"fmt"
	"strings"
)

// ParsePairs returns the values of NAME=VALUE pairs by name, in the form in which a cluster stores them. It is
// for the commands that need no node.
func ParsePairs(pairs []string) (map[string]string, error) {
	values := make(map[string]string)
	for _, pair := range pairs {
		name, value, ok := strings.Cut(pair, "=")
		if !ok {
			return nil, errors.New("use the form NAME=VALUE")
		}
		d, err := Find(name)
		if err != nil {
			return nil, err
		}
		if d.Secret || d.Scope == RepoOnly {
			return nil, fmt.Errorf("%s does not apply to a local build", name)
		}
		if values[name], err = d.Parse(value); err != nil {
			return nil, err
		}
	}
	return values, nil
}
