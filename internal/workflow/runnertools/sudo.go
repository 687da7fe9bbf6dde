package runnertools

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

const (
	sudoersFile = "/etc/sudoers"
	// sudoersPart comes before the image's own parts, which therefore override it.
	sudoersPart = "/etc/sudoers.d/00-narwhal-tools"
)

var securePath = lazyregexp.New(`(?m)^Defaults\s+secure_path\s*=\s*"?([^"\s]+)`)

// ExtendSudoPath changes the PATH with which a real sudo replaces that of its caller. It needs root.
func ExtendSudoPath(extend func(path string) string) error {
	sudoers, err := os.ReadFile(sudoersFile)
	path := SystemPath // for a sudo that is installed later
	if match := securePath.FindSubmatch(sudoers); match != nil {
		path = string(match[1])
	} else if !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	if err := os.MkdirAll(filepath.Dir(sudoersPart), 0o755); err != nil {
		return err
	}
	return os.WriteFile(sudoersPart, []byte(`Defaults secure_path="`+extend(path)+"\"\n"), 0o440)
}
