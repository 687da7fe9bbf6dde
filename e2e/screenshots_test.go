package e2e

import (
	"bytes"
	"cmp"
	"fmt"
	"image"
	"image/color"
	"image/draw"
	"image/png"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// TestScreenshots captures each page at desktop and phone width, in light and dark mode, and audits its
// accessibility. `make screenshots` saves the images.
func TestScreenshots(t *testing.T) {
	t.Parallel()
	dir := os.Getenv("NARWHAL_SCREENSHOTS")
	tc := cluster(t, testcluster.Options{})
	b := newBrowserTab(t)
	_, base := newProxy(t, tc.Nodes[0])
	b.do(chromedp.Navigate(base+"/"), chromedp.WaitVisible("#token"))
	b.screenshots(dir, "sign-in")
	b.signIn(base, tc.Nodes[0])
	b.screenshots(dir, "empty")
	shown := createDemoBuilds(t, tc)
	createDemoSettings(t, tc)
	build := func(id fsm.BuildID, rest string) string { return fmt.Sprintf("/builds/%d%s", id, rest) }
	const repo = "/repos/acme/shop"
	for name, path := range map[string]string{
		"builds": "/", "failed": build(shown.failedTest, ""), "annotations": build(shown.failedLint, ""),
		"approve": build(shown.running, ""), "build": build(shown.running, "?tab=overview"),
		"passed": build(shown.passed, "?tab=overview"), "pipeline": build(shown.running, "/pipeline"),
		"log": "/jobs/1.3/log?timestamps=1", "artifacts": "/jobs/1.1/artifacts", "approvals": "/approvals",
		"repositories": "/repos", "repository": repo, "insights": repo + "?tab=insights", "tests": repo + "?tab=tests",
		"test": repo + "?tab=tests&suite=shop/checkout&test=TestConfirmsOrder", "cluster": "/nodes", "events": "/events",
		"add-repository": "/settings/repos", "repository-settings": "/settings" + repo + "?tab=access",
		"settings": "/settings/cluster", "setting": "/settings/cluster?edit=edit-webhook-secret",
		"variables": "/settings/variables",
		"secrets":   "/settings/secrets", "registries": "/settings/registries", "tokens": "/settings/tokens",
		"forges": "/settings/forges", "webhooks": "/settings/webhooks",
		"api": "/api", "problem": "/builds/999",
	} {
		b.do(chromedp.Navigate(base+path), chromedp.WaitVisible("#main"))
		b.await("the page's text", `document.querySelector("main").textContent.trim() !== ""`)
		b.screenshots(dir, name)
		b.do(chromedp.EmulateViewport(320, 640)) // 1280 pixels at 400% zoom
		b.wantAccessible(name + " at 320 pixels")
	}
	b.wantNoProblems()
}

// screenshots captures the current page in each color scheme and width.
func (b *browserTab) screenshots(dir, name string) {
	b.t.Helper()
	for _, phone := range []bool{false, true} {
		for _, dark := range []bool{false, true} {
			b.screenshot(dir, name, dark, phone)
		}
	}
}

// screenshot captures and audits the current page in one color scheme and width. It saves the image if dir is not
// empty.
func (b *browserTab) screenshot(dir, name string, dark, phone bool) {
	b.t.Helper()
	scheme, width, height := "light", int64(1366), int64(768)
	if dark {
		scheme = "dark"
	}
	if phone {
		name, width, height = name+"-phone", 390, 800
	}
	name += "-" + scheme
	b.do(chromedp.EmulateViewport(width, height),
		cdpCommand(emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{
			{Name: "prefers-color-scheme", Value: scheme}, {Name: "prefers-reduced-motion", Value: "reduce"},
		}}))
	shot := b.get(chromedp.CaptureScreenshot())
	b.wantAccessible(name)
	if dir != "" {
		must(b.t, os.WriteFile(filepath.Join(dir, name+".png"), reducePalette(b.t, shot), 0o644))
	}
}

// reducePalette halves the size of a PNG by keeping only its 256 most frequent colors. Only some anti-aliasing
// shades are lost.
func reducePalette(t *testing.T, shot []byte) []byte {
	t.Helper()
	from, err := png.Decode(bytes.NewReader(shot))
	must(t, err)
	count := make(map[color.Color]int)
	bounds := from.Bounds()
	for y := bounds.Min.Y; y < bounds.Max.Y; y++ {
		for x := bounds.Min.X; x < bounds.Max.X; x++ {
			count[from.At(x, y)]++
		}
	}
	byFrequency := slices.SortedFunc(maps.Keys(count), func(a, b color.Color) int { return cmp.Compare(count[b], count[a]) })
	to := image.NewPaletted(bounds, byFrequency[:min(len(byFrequency), 256)])
	draw.Draw(to, bounds, from, bounds.Min, draw.Src)
	var out bytes.Buffer
	must(t, (&png.Encoder{CompressionLevel: png.BestCompression}).Encode(&out, to))
	return out.Bytes()
}
