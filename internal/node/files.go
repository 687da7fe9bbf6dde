package node

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"

	"github.com/codepr/narwhal/internal/lib/tlstrust"
	"github.com/codepr/narwhal/internal/storage"
)

// The files in the data directory from which the CLI on the same host learns how to reach the node. Only the user that
// runs the node can read them.
const (
	nodeInfoFile  = "node.json"
	apiTokenFile  = "api-token"
	joinTokenFile = "join-token"
)

// nodeFiles is the content of those files. The exported fields go into node.json.
type nodeFiles struct {
	ID      string `json:"id"`
	Name    string `json:"name"`
	API     string `json:"api"`     // URL
	Cluster string `json:"cluster"` // host:port

	LocalTLS string `json:"local_tls,omitempty"` // URL for clients on this host, if the API is served over HTTPS
	Local    string `json:"local,omitempty"`     // the same for plain HTTP

	apiToken, joinToken string
	ca                  string // PEM; written only with LocalTLS
}

func writeNodeFiles(dir string, f nodeFiles, log *slog.Logger) error {
	info, err := json.MarshalIndent(f, "", "  ")
	if err != nil {
		return fmt.Errorf("write %s: %w", nodeInfoFile, err)
	}
	files := map[string]string{nodeInfoFile: string(info), apiTokenFile: f.apiToken, joinTokenFile: f.joinToken}
	if f.LocalTLS != "" {
		files[tlstrust.CAFile] = strings.TrimSpace(f.ca)
	}
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := storage.WriteUsingBallast(dir, path+".new", []byte(text+"\n"), log); err != nil {
			return fmt.Errorf("write %s: %w", name, err)
		}
		if err := os.Rename(path+".new", path); err != nil {
			return fmt.Errorf("write %s: %w", name, err)
		}
	}
	return nil
}
