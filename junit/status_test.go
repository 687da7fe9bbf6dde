package junit_test

import (
	"encoding/binary"
	"testing"
	"unicode/utf16"
)

func TestNotRunCountsAsSkipped(t *testing.T) {
	for test, want := range map[string][3]int{ // passed, failed, skipped
		`status="run"/>`:                    {1, 0, 0},
		`status="run" result="completed"/>`: {1, 0, 0},
		`status="disabled"><system-out>Disabled</system-out></testcase>`:      {0, 0, 1},
		`status="notrun"><skipped message="SKIP_RETURN_CODE=77"/></testcase>`: {0, 0, 1},
		`status="notrun" result="suppressed"/>`:                               {0, 0, 1},
		`result="suppressed"/>`:                                               {0, 0, 1},
		`status="run" result="skipped"/>`:                                     {0, 0, 1},
		`status="SKIPPED"/>`:                                                  {0, 0, 1},
		`status="Not Run"/>`:                                                  {0, 0, 1},
		`status="ignored"/>`:                                                  {0, 0, 1},
		`status="pending"/>`:                                                  {0, 0, 1},
		`status="untested"/>`:                                                 {0, 0, 1},
		`><disabled/></testcase>`:                                             {0, 0, 1},
		`><skipped type="todo"/><failure/></testcase>`:                        {0, 0, 1},
		`><skipped type="pytest.skip"/><error/></testcase>`:                   {0, 1, 0},
		`status="disabled"><failure message="x"/></testcase>`:                 {0, 1, 0},
	} {
		r := parse(t, suite(`<testcase name="a" `+test))
		if got := [3]int{r.Passed, r.Failed, r.Skipped}; got != want {
			t.Errorf("%s: got %v, want %v", test, got, want)
		}
	}
}

func TestUTF16(t *testing.T) {
	report := "\ufeff<?xml version='1.0' encoding='UTF-16'?>" + suite(`<testcase name="größe"><failure/></testcase>`)
	for _, order := range []binary.AppendByteOrder{binary.LittleEndian, binary.BigEndian} {
		var data []byte
		for _, unit := range utf16.Encode([]rune(report)) {
			data = order.AppendUint16(data, unit)
		}
		if r := parse(t, string(data)); len(r.Failures) != 1 || r.Failures[0].Name != "größe" {
			t.Errorf("%v: got %+v", order, r)
		}
	}
}
