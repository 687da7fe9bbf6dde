package e2e

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
)

// TestNetworkComesUpLate covers hosts that boot before the router after a power failure. A node that started without
// an address must advertise one as soon as it has it.
func TestNetworkComesUpLate(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	output, err := os.Create(filepath.Join(dir, "output"))
	must(t, err)
	defer output.Close()
	node := exec.CommandContext(t.Context(), "unshare", "--net", "sh", "-c", `ip link set lo up; exec "$0" "$@"`,
		binary, "node", "--executor", "process", "--data-dir", filepath.Join(dir, "data"))
	node.Stdout, node.Stderr = output, output
	must(t, node.Start())
	defer func() {
		must(t, node.Process.Signal(syscall.SIGTERM))
		if err := node.Wait(); err != nil {
			t.Errorf("the node exited with %v", err)
		}
		if t.Failed() {
			text, err := os.ReadFile(output.Name())
			t.Logf("node output (%v):\n%s", err, text)
		}
	}()
	awaitJoinLine := func(host string) {
		t.Helper()
		await(t, "a join command with the address "+host, func(context.Context) (bool, error) {
			text, err := os.ReadFile(output.Name())
			return bytes.Contains(text, []byte("narwhal node --join "+host+" ")), err
		})
	}
	awaitJoinLine("127.0.0.1")
	shell(t, fmt.Sprintf("exec nsenter --target %d --net sh -ec 'ip link add net0 type veth peer name far; ip addr add 10.213.0.7/24 dev net0; ip link set net0 up; ip link set far up; ip route add default dev net0'", node.Process.Pid))
	awaitJoinLine("10.213.0.7")
}
