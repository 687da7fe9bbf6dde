package web

import (
	"os"
	"regexp"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

// TestAuditActionsHavePhrases checks that the events page has a phrase for every audit action in package fsm.
func TestAuditActionsHavePhrases(t *testing.T) {
	source, err := os.ReadFile("../fsm/audit.go")
	if err != nil {
		t.Fatal(err)
	}
	found := regexp.MustCompile(`AuditAction += "(\w+)"`).FindAllSubmatch(source, -1)
	if len(found) < 20 {
		t.Fatalf("found %d actions in fsm/audit.go, want at least 20", len(found))
	}
	for _, m := range found {
		if code := string(m[1]); describeAction(fsm.AuditAction(code)) == code {
			t.Errorf("audit action %s has no phrase", code)
		}
	}
}
