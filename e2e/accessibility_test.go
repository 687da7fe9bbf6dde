package e2e

import (
	_ "embed"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
)

// accessibilityScript is a JavaScript expression that lists a page's accessibility violations.
//
//go:embed testdata/audit.js
var accessibilityScript string

// accessibilityViolations audits the current page as it is rendered now.
func (b *browserTab) accessibilityViolations() []string {
	b.t.Helper()
	// A headless window has no focus otherwise.
	b.do(cdpCommand(emulation.SetFocusEmulationEnabled, emulation.SetFocusEmulationEnabledParams{Enabled: true}))
	return eval[[]string](b, accessibilityScript)
}

// wantAccessible reports each accessibility violation of the current page as an error.
func (b *browserTab) wantAccessible(name string) {
	b.t.Helper()
	for _, f := range b.accessibilityViolations() {
		b.t.Errorf("%s: %s", name, f)
	}
}

// TestAccessibilityAudit tests the audit itself: it must find every violation in testdata/faults.html, and none in
// the valid elements of that page.
func TestAccessibilityAudit(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.FileServer(http.Dir("testdata")))
	t.Cleanup(server.Close)
	b := newBrowserTab(t)
	b.do(chromedp.Navigate(server.URL + "/faults.html"))
	found := b.accessibilityViolations()
	expected := []string{
		"3.1.1 the page has no language", "2.4.2 the page has no title", "1.4.10 the page is", "1.3.1 the page has 0 main",
		"4.1.1 two elements",
		"1.3.1 reference to the missing id nothing", "1.3.1 the page must have exactly one h1",
		"1.3.1 a heading of level 4 after one of level 2", "2.4.6 a heading is empty",
		"1.3.1 two navigations", "1.3.1 a list", "1.3.1 a table", "3.3.2 a field has no label",
		"4.1.2 a control has no accessible name", "2.5.3 the accessible name",
		"1.1.1 an image", "1.1.1 an SVG", `1.4.3 contrast of 2.85, want 4.5: <p class="faint">`, "1.4.11 a field's border",
		"2.5.8 a target of 10 by 10", `2.4.7 the focus is not visible: <a href="#5"`, "2.4.11 the focused element is covered",
	}
	all := strings.Join(found, "\n")
	for _, want := range expected {
		if !strings.Contains(all, want) {
			t.Errorf("the audit missed: %s", want)
		}
	}
	if strings.Contains(all, "large, and not faint") || strings.Contains(all, `not visible: <a href="#1"`) {
		t.Error("the audit reported a valid element")
	}
	if t.Failed() {
		t.Logf("violations found:\n%s", all)
	}
}
