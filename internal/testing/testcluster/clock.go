package testcluster

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// BuildWithClock is like Build, but the binary's wall clock can be offset; see Options.Clocks. A build overlay adds
// the files of testdata/clock to cmd/narwhal. They intercept the Go runtime's calls to clock_gettime.
func BuildWithClock(ctx context.Context, module, out string) error {
	module, err := filepath.Abs(module)
	if err != nil {
		return err
	}
	replace := make(map[string]string)
	for _, name := range []string{"clock.go", "clock_amd64.s"} {
		source := filepath.Join(module, "internal", "testing", "testcluster", "testdata", "clock", name)
		replace[filepath.Join(module, "cmd", "narwhal", "testcluster_"+name)] = source
	}
	text, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return err
	}
	overlay := out + ".overlay"
	if err := os.WriteFile(overlay, text, 0o600); err != nil {
		return err
	}
	err = build(ctx, module, out, "-overlay", overlay, "-ldflags", "-checklinkname=0")
	// Client commands run the binary directly, with an offset of 0.
	return errors.Join(err, os.Remove(overlay), os.WriteFile(out+".clock", make([]byte, 8), 0o600))
}

// attachClock gives the node its own hard link to the binary. A process reads its clock offset from a file next to
// its executable.
func (n *Node) attachClock(binary string, offset time.Duration) error {
	if err := os.MkdirAll(filepath.Dir(n.Dir), 0o700); err != nil {
		return err
	}
	n.Binary = n.Dir + ".narwhal"
	if err := os.Link(binary, n.Binary); err != nil {
		return fmt.Errorf("link the binary for %s: %w", n.Name, err)
	}
	return n.SetClock(offset)
}

// SetClock sets the offset of the node's wall clock from the real time, in whole seconds. Running processes see the
// clock jump. It requires Options.Clocks.
func (n *Node) SetClock(offset time.Duration) error {
	file, err := os.OpenFile(n.Binary+".clock", os.O_CREATE|os.O_WRONLY, 0o600) // never truncate a mapped file
	if err != nil {
		return fmt.Errorf("set the clock of %s: %w", n.Name, err)
	}
	_, err = file.Write(binary.NativeEndian.AppendUint64(nil, uint64(int64(offset/time.Second)))) //nolint:gosec // two's complement
	return errors.Join(err, file.Close())
}
