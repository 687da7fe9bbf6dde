package checkout

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
)

// rootDir is the directory of all mirrors, which also has the files that every git process needs.
type rootDir struct {
	path string
	env  []string // Config.Env, which names the originals of the CA files
	log  *slog.Logger

	mu sync.Mutex
}

// restore creates the directory and those files again if an operator has deleted it, as to free disk space.
func (d *rootDir) restore() error {
	d.mu.Lock()
	defer d.mu.Unlock()

	home := filepath.Join(d.path, homeDir)
	if _, err := os.Stat(home); !errors.Is(err, fs.ErrNotExist) {
		return nil
	}

	err := os.MkdirAll(filepath.Join(d.path, keysDir), 0o700)
	if err == nil {
		_, err = withSystemCAs(d.env, d.path, d.log)
	}
	if err == nil {
		err = os.Mkdir(home, 0o700) // last, so that the next call repeats a failed step
	}
	if err != nil {
		return fmt.Errorf("restore the directory of the mirrors: %w", err)
	}
	return nil
}
