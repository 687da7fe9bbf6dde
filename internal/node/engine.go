package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/internal/dockerconfig"
)

// checkEngine fails if the node's engine cannot run its jobs, and returns the engine's warnings.
func checkEngine(ctx context.Context, cfg nodeConfig) (executor.EngineWarnings, error) {
	if cfg.voterOnly || cfg.executor != "docker" {
		return 0, nil
	}
	binary, err := os.Executable()
	if err != nil {
		return 0, fmt.Errorf("find this program: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, enginePatience)
	defer cancel()
	return executor.CheckEngine(ctx, cfg.dockerHost(), binary, cfg.dataDir)
}

// reportEngine logs the engine's warnings and gossips them for `narwhal status`.
func (n *node) reportEngine() {
	for _, text := range n.engineWarnings.Texts() {
		n.log.Warn(text)
	}
	n.load.change(func(l *cluster.Load) { l.EngineWarnings = uint32(n.engineWarnings) })
}

// engineOf returns a member's engine warnings for the API, or nil if it has none.
func engineOf(l cluster.Load) *api.NodeEngine {
	texts := executor.EngineWarnings(l.EngineWarnings).Texts()
	if len(texts) == 0 {
		return nil
	}
	return &api.NodeEngine{Warnings: texts}
}

// findEngine returns the address of the engine for `narwhal run`; it is empty for the usual socket.
func (o *runOptions) findEngine() (string, error) {
	switch {
	case o.executor != "docker":
		return "", nil
	case o.dockerSocket != "":
		path, err := filepath.Abs(o.dockerSocket)
		return "unix://" + path, err
	}
	return dockerconfig.Load().Engine()
}
