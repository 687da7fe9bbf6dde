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

// BuildClocked is Build for a binary whose time of day can be set, as that of a machine: its
// cmd has two files more, testdata/clock, which stand in between the runtime and the
// kernel's clock. It is for Options.Clocks.
func BuildWithClock(ctx context.Context, module, out string) error {
	module, err := filepath.Abs(module)
	if err != nil {
		return err
	}
	replace := make(map[string]string)
	for _, name := range []string{"clock.go", "clock_amd64.s"} {
		replace[filepath.Join(module, "cmd", "narwhal", "lab_"+name)] = filepath.Join(module, "internal", "testing", "testcluster", "testdata", "clock", name)
	}
	text, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return err
	}
	overlay := out + ".overlay"
	if err := os.WriteFile(overlay, text, 0o600); err != nil {
		return err
	}
	return errors.Join(build(ctx, module, out, "-overlay", overlay, "-ldflags", "-checklinkname=0"), os.Remove(overlay))
}

// ownBinary gives the node a name of its own for the binary, beside which it finds its clock.
func (n *Node) attachClock(binary string, offset time.Duration) error {
	if err := os.MkdirAll(filepath.Dir(n.Dir), 0o700); err != nil {
		return err
	}
	n.Binary = n.Dir + ".narwhal"
	if err := os.Link(binary, n.Binary); err != nil {
		return fmt.Errorf("give %s a clock: %w", n.Name, err)
	}
	return n.SetClock(offset)
}

// SetClock has the clock of the node's machine be ahead of the true time, or behind, by
// whole seconds; what runs there sees it jump. It takes Options.Clocks.
func (n *Node) SetClock(offset time.Duration) error {
	file, err := os.OpenFile(n.Binary+".clock", os.O_CREATE|os.O_WRONLY, 0o600) // never cut off: it is mapped
	if err != nil {
		return fmt.Errorf("set the clock of %s: %w", n.Name, err)
	}
	_, err = file.Write(binary.NativeEndian.AppendUint64(nil, uint64(int64(offset/time.Second)))) //nolint:gosec // two's complement
	return errors.Join(err, file.Close())
}
