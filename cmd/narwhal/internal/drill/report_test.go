package drill

import (
	"strings"
	"testing"
	"time"
)

// TestTable checks that the table shows all timings and all failed checks.
func TestTable(t *testing.T) {
	r := Report{Diverged: 1}
	r.add(Round{Kind: "leader", Node: "n1", Detected: 400 * time.Millisecond, Dispatch: 500 * time.Millisecond, Builds: 5})
	r.add(Round{Kind: "leader", Node: "n2", Detected: 600 * time.Millisecond, Dispatch: 700 * time.Millisecond, Builds: 5, Lost: 1})
	r.add(Round{Kind: "runner", Node: "n3", Detected: 15 * time.Second, Reruns: []time.Duration{16 * time.Second}, Builds: 5})
	var got strings.Builder
	if err := r.Write(&got); err != nil {
		t.Fatal(err)
	}
	const want = `EVENT                              COUNT  P50     P95     MAX
leader killed: new leader elected  2      0.40s   0.60s   0.60s
  scheduling resumed               2      0.50s   0.70s   0.70s
runner killed: declared lost       1      15.00s  15.00s  15.00s
  jobs restarted on other nodes    1      16.00s  16.00s  16.00s
builds 15, lost 1, duplicated 0, interrupted 0, diverged voters 1
`
	if got.String() != want {
		t.Errorf("got table\n%swant\n%s", got.String(), want)
	}
	if r.Passed() {
		t.Error("Passed() = true for a report with a lost build and a diverged voter")
	}
}
