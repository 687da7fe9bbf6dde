package executor

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/moby/profiles/seccomp"
	"github.com/opencontainers/runtime-spec/specs-go"
)

// builderSyscalls are the system calls that buildah needs beyond Docker's default profile, to create a user namespace and
// run an instruction in it. The builder has no capability that would let them succeed outside that namespace.
//
// pivot_root is omitted on purpose. Without it buildah uses chroot. With it, buildah 1.39 changes the root, fails to
// detach the old one, and then cannot run the instruction.
var builderSyscalls = []string{"unshare", "mount", "umount2", "chroot", "sethostname"}

const seccompOption = "seccomp="

// seccompAllowing returns the security option with Docker's default profile and the given system calls.
func seccompAllowing(syscalls []string) (string, error) {
	return extendSeccomp(seccomp.DefaultProfile(), syscalls)
}

// seccompWithoutCapabilities is like seccompAllowing, but the container's capabilities allow no further system calls. The
// profile outlasts them, and in a user namespace the processes have all capabilities again.
func seccompWithoutCapabilities(syscalls []string) (string, error) {
	profile := seccomp.DefaultProfile()
	profile.Syscalls = slices.DeleteFunc(profile.Syscalls, func(rule *seccomp.Syscall) bool {
		needsCapability := rule.Includes != nil && len(rule.Includes.Caps) > 0
		isReplaced := len(rule.Args) > 0 && slices.Contains(syscalls, rule.Names[0])
		return needsCapability || isReplaced
	})
	for _, rule := range profile.Syscalls {
		if rule.Excludes != nil {
			rule.Excludes.Caps = nil
		}
	}
	return extendSeccomp(profile, syscalls)
}

func extendSeccomp(profile *seccomp.Seccomp, syscalls []string) (string, error) {
	if len(syscalls) > 0 {
		profile.Syscalls = append(profile.Syscalls, &seccomp.Syscall{
			LinuxSyscall: specs.LinuxSyscall{Names: syscalls, Action: specs.ActAllow},
		})
	}
	data, err := json.Marshal(profile)
	if err != nil {
		return "", fmt.Errorf("encode the seccomp profile: %w", err)
	}
	return seccompOption + string(data), nil
}
