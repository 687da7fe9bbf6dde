package rabbittest

import (
	"errors"
	"os"
	"path/filepath"
)

// findScript returns the path of scripts/rabbitmq.sh in the checkout that contains the working directory.
func findScript() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		script := filepath.Join(dir, "scripts", "rabbitmq.sh")
		if _, err := os.Stat(script); err == nil {
			return script, nil
		}
	}
	return "", errors.New("scripts/rabbitmq.sh not found; run this from a checkout of narwhal")
}
