package supervise

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// lookPath returns the path of a command in the PATH of env, or "" if it is not found.
func lookPath(name string, env []string) string {
	if strings.Contains(name, "/") {
		if executable(name) {
			return name
		}
		return ""
	}
	for _, dir := range filepath.SplitList(lookupEnv(env, "PATH")) {
		if path := filepath.Join(dir, name); filepath.IsAbs(path) && executable(path) {
			return path
		}
	}
	return ""
}

func executable(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular() && info.Mode()&0o111 != 0
}

func lookupEnv(env []string, key string) string {
	for _, e := range slices.Backward(env) {
		if k, v, ok := strings.Cut(e, "="); ok && k == key {
			return v
		}
	}
	return ""
}

// jobEnv returns the variables of a process in the job's own container, whose image has base.
func (t *Task) jobEnv(base []string) []string {
	if job := t.runtime(); job != nil {
		return t.withRunnerProfile(mergeEnv(base, job.ImageEnv, t.Env))
	}
	return mergeEnv(base, t.Env)
}

// mergeEnv merges lists of KEY=VALUE entries. The last value of each key wins.
func mergeEnv(layers ...[]string) []string {
	index := make(map[string]int)
	var env []string
	for _, layer := range layers {
		for _, entry := range layer {
			key, _, ok := strings.Cut(entry, "=")
			if !ok || key == "" || strings.ContainsRune(entry, 0) {
				continue
			}
			if i, seen := index[key]; seen {
				env[i] = entry
				continue
			}
			index[key] = len(env)
			env = append(env, entry)
		}
	}
	return env
}
