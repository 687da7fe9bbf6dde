package flags

import (
	"io/fs"
	"path"
	"path/filepath"
	"strings"

	"github.com/spf13/pflag"

	"github.com/codepr/narwhal/cmd/narwhal/exit"
)

// Source holds the flags that locate the files of the pipeline, for commands that run without a node.
type Source struct {
	path   string
	clones []string
}

// Register adds the flags to f.
func (s *Source) Register(f *pflag.FlagSet) {
	f.StringVar(&s.path, "pipeline-path", "",
		"`path` of the pipeline file or directory in the repository, like the setting of that name")
	f.StringArrayVar(&s.clones, "include-repo", nil,
		"read the included files of another repository from a local clone, as `name=value` with the repository and the directory; repeatable")
}

// Parse returns the pipeline's path, which may be empty, and the directories of the clones by name.
func (s *Source) Parse() (pipelinePath string, clones map[string]string, err error) {
	if s.path != "" {
		if pipelinePath = path.Clean(filepath.ToSlash(s.path)); !fs.ValidPath(pipelinePath) || pipelinePath == "." {
			return "", nil, exit.Misuse("--pipeline-path %q: want a path from the repository's root, such as ci/narwhal.yml", s.path)
		}
	}
	clones = make(map[string]string, len(s.clones))
	for _, pair := range s.clones {
		name, dir, _ := strings.Cut(pair, "=")
		if name == "" || dir == "" {
			return "", nil, exit.Misuse("--include-repo %q: want NAME=DIRECTORY, such as acme/templates=../templates", pair)
		}
		clones[name] = dir
	}
	return pipelinePath, clones, nil
}
