package supervise

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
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
	for i := len(env) - 1; i >= 0; i-- {
		if k, v, ok := strings.Cut(env[i], "="); ok && k == key {
			return v
		}
	}
	return ""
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

// lowerPriority gives a process a lower CPU priority than this one, and makes it a preferred target of the OOM
// killer. Changes that are not permitted are skipped.
func lowerPriority(pid, nice, oomScore int) {
	if nice != 0 {
		if current, err := syscall.Getpriority(syscall.PRIO_PROCESS, 0); err == nil {
			current = 20 - current // the system call returns 20 minus the nice value
			_ = syscall.Setpriority(syscall.PRIO_PROCESS, pid, min(current+nice, 19))
		}
	}
	if oomScore != 0 {
		_ = os.WriteFile("/proc/"+strconv.Itoa(pid)+"/oom_score_adj", []byte(strconv.Itoa(oomScore)), 0o644)
	}
}
