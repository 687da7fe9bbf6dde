package runnertools

import (
	"errors"
	"io/fs"
	"os"
	"strings"
)

const (
	dpkgProgram = "/usr/bin/dpkg"
	dpkgWrapper = "/usr/local/bin/dpkg"
)

const dpkgScript = `#!/bin/sh
# narwhal puts this script before dpkg. It removes the shims of missing tools from PATH.
without_shims() {
	set -f
	IFS=:
	list=
	for dir in $PATH; do
		case $dir in @SHIMS@/*) ;; *) list=$list:$dir ;; esac
	done
	printf %s "${list#:}"
}
PATH=$(without_shims) exec ` + dpkgProgram + ` "$@"
`

// HideFromDpkg keeps the scripts of packages from finding the shims in dir. They test for optional commands, and
// nothing can be installed while they run. apt already gives them a PATH of its own. HideFromDpkg needs root.
func HideFromDpkg(dir string) error {
	_, errProgram := os.Stat(dpkgProgram)
	_, errWrapper := os.Lstat(dpkgWrapper)
	if errProgram != nil || !errors.Is(errWrapper, fs.ErrNotExist) { // the image's own wrapper is kept
		return nil
	}

	script := strings.ReplaceAll(dpkgScript, "@SHIMS@", dir)
	return errors.Join(os.WriteFile(dpkgWrapper, []byte(script), 0o755), os.Chmod(dpkgWrapper, 0o755))
}
