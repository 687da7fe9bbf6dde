package reportformat

import "testing"

func TestDetectByContent(t *testing.T) {
	for head, want := range map[string]Format{
		"\ufeff<?xml version='1.0'?>\n<!-- a -->\n<testsuites><testsu": JUnit,
		`<testsuite name="a"/>`: JUnit,
		`<!DOCTYPE coverage SYSTEM "c.dtd"><coverage line-rate="1"><sources>`: Cobertura,
		`<report name="a"><sessioninfo id="b"/>`:                              JaCoCo,
		`<!DOCTYPE report PUBLIC "-//JACOCO//DTD" "r"><report><group>`:        JaCoCo,
		"TN:\r\nSF:a.js\r\nFN:1,f\r\n":                                        LCOV,
		"SF:a.js\nDA:1,1\n":                                                   LCOV,
		"mode: atomic\nexample.com/a.go:1.2,3.4 1 0\n":                        GoProfile,

		"":                                   Unknown,
		`<coverage clover="3.2.0"><project>`: Unknown,
		`<phpunit><testsuites><testsuite name="a">`: Unknown,
		`<report><title>`:                      Unknown,
		"const report = `<testsuite/>`":        Unknown,
		"mode: set\nname: a\n":                 Unknown,
		"SF: San Francisco\nLA: Los Angeles\n": Unknown,
	} {
		if got := Detect([]byte(head)); got != want {
			t.Errorf("%q: got %q, want %q", head, got, want)
		}
	}
}
