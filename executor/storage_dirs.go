package executor

import (
	"cmp"
	"context"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// defaultContainerdSocket is where Docker looks for the system's containerd. Before API 1.46 it does not report the
// socket that it uses.
const defaultContainerdSocket = "/run/containerd/containerd.sock"

// StorageDirs returns the directories in which the engine stores data, if they are on this host. The first holds the
// images. With the containerd image store that is containerd's root, and the engine's own directory follows.
func (e Engine) StorageDirs(ctx context.Context) []string {
	dirs := []string{e.dataRoot}
	// Without the system's containerd, Docker starts one whose root is in its own directory.
	if socket := cmp.Or(e.containerdSocket, defaultContainerdSocket); e.containerdStore && !isMissing(socket) {
		dirs = []string{containerdRoot(serverArgs(ctx, socket, "containerd")), e.dataRoot}
	}
	return slices.DeleteFunc(dirs, isMissing)
}

// StorageDirs is like Engine.StorageDirs.
func (d *Docker) StorageDirs(ctx context.Context) ([]string, error) {
	engine, err := d.engine(ctx)
	if err != nil {
		return nil, err
	}
	return engine.StorageDirs(ctx), nil
}

func isMissing(path string) bool {
	_, err := os.Stat(path)
	return err != nil
}

var containerdRootSetting = lazyregexp.New(`^root\s*=\s*["']([^"']+)`)

// containerdRoot returns the root directory that containerd's arguments or its configuration file select. args is empty
// if they are not known.
func containerdRoot(args []string) string {
	flags := pflag.NewFlagSet("containerd", pflag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.ParseErrorsAllowlist.UnknownFlags = true
	root, file := flags.String("root", "", ""), flags.StringP("config", "c", "/etc/containerd/config.toml", "")
	_ = flags.Parse(args) // containerd accepted them
	if *root != "" {
		return *root
	}
	text, _ := os.ReadFile(*file) // it is optional
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		if m := containerdRootSetting.FindStringSubmatch(line); m != nil {
			return m[1]
		}
		if strings.HasPrefix(line, "[") { // the keys of tables follow
			break
		}
	}
	return "/var/lib/containerd"
}
