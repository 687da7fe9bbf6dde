package display

import "testing"

func TestSizes(t *testing.T) {
	for _, c := range []struct {
		n               int64
		bytes, quantity string
	}{
		{0, "0 bytes", "0"},
		{1, "1 byte", "1"},
		{999, "999 bytes", "999"},
		{1536, "1.5 KiB", "1536"},
		{1<<20 - 1, "1 MiB", "1048575"},
		{1536 << 20, "1.5 GiB", "1536Mi"},
		{10 << 30, "10 GiB", "10Gi"},
		{1 << 50, "1024 TiB", "1024Ti"},
	} {
		if bytes, quantity := Bytes(c.n), Quantity(c.n); bytes != c.bytes || quantity != c.quantity {
			t.Errorf("%d: got %q and %q, want %q and %q", c.n, bytes, quantity, c.bytes, c.quantity)
		}
	}
}
