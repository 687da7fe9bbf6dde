package junit

import "strings"

var separators = strings.NewReplacer(" ", "", "_", "", "-", "")

// notRun reports whether a test case's status or result attribute says that the test did not run. CTest writes
// "disabled" and "notrun", GoogleTest "notrun", "suppressed" and "skipped", TeamCity "ignored", Ginkgo "pending",
// and behave "untested".
func notRun(status string) bool {
	switch strings.ToLower(separators.Replace(status)) {
	case "disabled", "notrun", "notexecuted", "suppressed", "skip", "skipped", "ignored", "pending", "untested":
		return true
	}
	return false
}
