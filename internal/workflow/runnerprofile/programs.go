package runnerprofile

// This file configures the image's programs. It uses files, because a real sudo drops variables.

import (
	_ "embed" // for aptScript
	"errors"
	"os"
	"path/filepath"
	"syscall"
)

//go:embed apt.sh
var aptScript string

// aptConfig makes apt ask no questions, and wait for another installation.
const aptConfig = `APT::Get::Assume-Yes "true";
APT::Get::Always-Include-Phased-Updates "true";
Dpkg::Options { "--force-confdef"; "--force-confold"; };
Dpkg::Lock::Timeout "300";
`

// configureApt configures apt if the image has it, and puts aptScript before its programs.
func configureApt() error {
	if !exists("/usr/bin/apt-get") {
		return nil
	}

	err := create("/etc/apt/apt.conf.d/90narwhal", aptConfig, 0o644)
	for _, name := range []string{"apt", "apt-cache", "apt-get"} {
		if exists("/usr/bin/" + name) {
			err = errors.Join(err, create(filepath.Join(localBin, name), aptScript, 0o755))
		}
	}
	return err
}

// configurePip lets pip install into the system's Python, also one that a step installs.
func configurePip() error {
	return create("/etc/pip.conf", "[global]\nbreak-system-packages = true\n", 0o644)
}

// repairPing puts a plain copy before a ping that has file capabilities. The kernel refuses to start such a program,
// because the job lacks NET_RAW. The copy uses an ICMP socket, which needs no capability.
func repairPing() error {
	for _, path := range []string{"/usr/bin/ping", "/bin/ping"} {
		if _, err := syscall.Getxattr(path, "security.capability", nil); err != nil {
			continue
		}

		program, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		return create(filepath.Join(localBin, "ping"), string(program), 0o755)
	}
	return nil
}
