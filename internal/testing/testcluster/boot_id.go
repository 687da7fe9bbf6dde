package testcluster

import (
	"crypto/rand"
	"fmt"
	"os"
)

// bootIDPath is the file in which Linux identifies the current boot.
const bootIDPath = "/proc/sys/kernel/random/boot_id"

func (n *Node) bootFile() string { return n.Dir + ".boot" }

// reboot gives the node's next process a new boot ID, as a real power loss would.
func (n *Node) reboot() error {
	if err := os.WriteFile(n.bootFile(), []byte(rand.Text()+"\n"), 0o600); err != nil {
		return fmt.Errorf("change the boot ID of %s: %w", n.Name, err)
	}
	return nil
}

// bootIDWrapper returns a command prefix that execs its arguments in a mount namespace with the node's own boot ID.
func (n *Node) bootIDWrapper() []string {
	return []string{"unshare", "--mount", "--propagation", "slave", "--",
		"sh", "-c", `mount --bind "$0" ` + bootIDPath + ` && exec "$@"`, n.bootFile()}
}
