package junit

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/codepr/narwhal/fsm"
)

func durationsOf(report string, limit int) fsm.DurationTable {
	r := Reports{RecordDurations: true}
	r.Add("report.xml", strings.NewReader(report))
	return r.Durations(limit)
}

const toolsReport = `<testsuites>
<testsuite name="example.com/shop/cart">
  <testcase classname="example.com/shop/cart" name="TestAdd" time="1"/>
  <testcase classname="example.com/shop/cart" name="TestRemove" time="2"><failure/></testcase>
</testsuite>
<testsuite name="example.com/shop"><testcase classname="example.com/shop" name="TestMain" time="4"/></testsuite>
<testsuite name="pytest">
  <testcase classname="tests.test_api" name="test_ping" time="5"/>
  <testcase classname="tests.test_api.TestLogin" name="test_ok" time="6"/>
</testsuite>
<testsuite name="com.acme.CartTest"><testcase classname="com.acme.CartTest" name="adds" time="7"/></testsuite>
<testsuite name="rspec"><testcase classname="spec.cart_spec" file="./spec/cart_spec.rb" name="x" time="8"/></testsuite>
<testsuite name="src/cart.test.js"><testcase classname="cart adds" name="cart adds" time="9"/></testsuite>
<testsuite name="Unit" file="/narwhal/src/tests/UnitTest.php"><testcase name="testOne" time="10"/></testsuite>
</testsuites>`

func TestDurationsAreFoundByName(t *testing.T) {
	durations := maps.Collect(durationsOf(toolsReport, fsm.MaxDurations).All())
	for name, seconds := range map[string]time.Duration{
		"example.com/shop/cart": 3, "example.com/shop": 4, "TestRemove": 2,
		"tests/test_api.py": 11, "./tests/test_api.py": 11, "tests/test_api.py::TestLogin::test_ok": 6,
		"com.acme.CartTest": 7, "src/test/java/com/acme/CartTest.java": 7,
		"spec/cart_spec.rb": 8, "src/cart.test.js": 9, "tests/UnitTest.php": 10,
		"tests/test_new.py": 0, "com.acme.NewTest": 0, "": 0, "...": 0,
	} {
		if got, _ := lookUp(durations, name); got != seconds*time.Second {
			t.Errorf("%q took %s, want %d s", name, got, seconds)
		}
	}
}

func TestDurationsKeepTheSlowestGroups(t *testing.T) {
	durations := maps.Collect(durationsOf(toolsReport, 2).All())
	if got, _ := lookUp(durations, "tests/test_api.py"); len(durations) != 2 || got != 11*time.Second {
		t.Errorf("got %v", durations)
	}
}

// TestSplitIsStable pins the result, on which nodes of different versions must agree.
func TestSplitIsStable(t *testing.T) {
	names := []string{"TestAdd", "TestRemove", "TestMain", "TestNew", "tests/test_api.py", "TestAdd"}
	for _, tt := range []struct {
		table fsm.DurationTable
		want  string
	}{
		{nil, "[{[TestAdd TestNew tests/test_api.py] 3s} {[TestRemove TestMain] 2s}] 0"},
		{durationsOf(toolsReport, 100), "[{[tests/test_api.py] 11s} {[TestAdd TestRemove TestMain TestNew] 9s}] 4"},
	} {
		if got := fmt.Sprint(Split(names, tt.table, 2)); got != tt.want {
			t.Errorf("got %s, want %s", got, tt.want)
		}
	}
}

// checkSplit checks that each name is in exactly one share, even if every job lists the names in another order.
func checkSplit(names []string, table fsm.DurationTable, total int) error {
	var all []string
	for i := range total {
		at := i % max(len(names), 1)
		shares, _ := Split(slices.Concat(names[at:], names[:at]), table, total)
		all = append(all, shares[i].Tests...)
	}
	want := slices.Compact(slices.Sorted(slices.Values(names)))
	if slices.Sort(all); !slices.Equal(all, want) {
		return fmt.Errorf("the jobs run %q, want %q", all, want)
	}
	return nil
}

func TestSplitProperty(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		names := rapid.SliceOfN(rapid.StringMatching(`[ab./]{1,4}`), 0, 30).Draw(t, "names")
		total := rapid.IntRange(1, 6).Draw(t, "total")
		var table fsm.DurationTable
		longest := time.Second // the weight of all names if none is recorded
		for _, name := range names[:rapid.IntRange(0, len(names)).Draw(t, "recorded")] {
			d := time.Duration(rapid.IntRange(0, 9).Draw(t, "seconds")) * time.Second
			table, longest = table.Append(durationKey(dotted(name)), d), max(longest, d)
		}
		if err := checkSplit(names, table, total); err != nil {
			t.Fatal(err)
		}
		shares, _ := Split(names, table, total)
		for _, a := range shares {
			for _, b := range shares {
				if a.Estimate-b.Estimate > longest {
					t.Fatalf("two shares differ by more than the longest test: %v", shares)
				}
			}
		}
	})
}

func FuzzSplit(f *testing.F) {
	f.Add("TestAdd\ntests/test_api.py\n.\n", toolsReport, []byte{0, 1, 2}, uint8(2))
	f.Fuzz(func(t *testing.T, list, report string, table []byte, total uint8) {
		if err := checkSplit(strings.Split(list, "\n"), append(durationsOf(report, 50), table...), int(total%8)+1); err != nil {
			t.Fatal(err)
		}
	})
}
