package cluster

import (
	"os"
	"path/filepath"

	"github.com/codepr/narwhal/internal/lib/atomicfile"
)

// joinErrorFile tells the CLI why a node is waiting to join. Such a node has no keys, so it cannot serve the API.
const joinErrorFile = "join-error"

func saveJoinError(dir string, err error) {
	if err != nil {
		_ = atomicfile.Write(filepath.Join(dir, joinErrorFile), []byte(err.Error())) // the log has it too
	}
}

func deleteJoinError(dir string) {
	_ = os.Remove(filepath.Join(dir, joinErrorFile))
}
