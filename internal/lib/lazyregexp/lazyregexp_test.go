package lazyregexp

import "testing"

func TestCompilesOnFirstUse(t *testing.T) {
	defer func(old bool) { inTest = old }(inTest)
	inTest = false
	r := New(`^a+$`)
	if r.String() != `^a+$` || r.compiled != nil {
		t.Fatalf("before the first match: %q, compiled: %v", r, r.compiled != nil)
	}
	if !r.MatchString("aa") || r.MatchString("ab") {
		t.Error("wrong match")
	}
}

func TestInvalidExpressionFailsTests(t *testing.T) {
	defer func() {
		if recover() == nil {
			t.Error("New accepted an invalid expression in a test binary")
		}
	}()
	New(`(`)
}
