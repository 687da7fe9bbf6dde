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

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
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
	shown, failed := createDemoBuilds(t, tc)
	createDemoSettings(t, tc)
	for name, path := range map[string]string{
		"builds": "/", "build": fmt.Sprintf("/builds/%d", shown), "failed": fmt.Sprintf("/builds/%d", failed.Build),
		"log": fmt.Sprintf("/jobs/%s/log", failed), "artifacts": "/jobs/1.1/artifacts",
		"repositories": "/repos", "repository": "/repos/acme/lighthouse", "cluster": "/nodes", "events": "/events",
		"pipeline": fmt.Sprintf("/builds/%d/pipeline", shown), "timestamps": fmt.Sprintf("/jobs/%s/log?timestamps=1", failed),
		"add-repository": "/settings/repos", "repository-settings": "/settings/repos/acme/lighthouse",
		"settings": "/settings/cluster?edit=edit-webhook-secret", "variables": "/settings/variables",
		"secrets": "/settings/secrets", "registries": "/settings/registries", "tokens": "/settings/tokens",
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
	scheme, width, height := "light", int64(1280), int64(800)
	if dark {
		scheme = "dark"
	}
	if phone {
		name, width, height = name+"-phone", 390, 800
	}
	name += "-" + scheme
	var shot []byte
	b.do(chromedp.EmulateViewport(width, height),
		emulation.SetEmulatedMedia().WithFeatures([]*emulation.MediaFeature{
			{Name: "prefers-color-scheme", Value: scheme}, {Name: "prefers-reduced-motion", Value: "reduce"},
		}),
		chromedp.CaptureScreenshot(&shot))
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

// createDemoSettings gives each page of the Settings area something to list. No build matches its forge or webhook.
func createDemoSettings(t *testing.T, tc *testcluster.Cluster) {
	t.Helper()
	c, ctx := anyNode(t, tc), deadline(t, waitTimeout)
	must(t, c.SetRegistry(ctx, "", "registry.example.com", api.Credentials{Username: "ci", Password: "a password"}))
	must(t, c.SetForge(ctx, "git.example.com/tools", api.NewForge{Kind: fsm.KindGitea, Token: "a token"}))
	must(t, c.ChangeSettings(ctx, "", api.SettingChanges{Set: map[string]string{"var.GOFLAGS": "-mod=readonly"}}))
	_, err := c.SetWebhook(ctx, "chat", api.NewWebhook{
		URL: "https://chat.example.com/hooks/ci", Repos: "tools/*", On: []fsm.Status{fsm.Failed},
	})
	must(t, err)
	_, err = c.CreateToken(ctx, api.NewToken{Name: "dashboard", Role: fsm.RoleReader, ExpiresIn: "720h"}, client.NewKey())
	must(t, err)
}

// createDemoBuilds fills a cluster with realistic builds. It returns a build that has jobs in many different
// statuses, and the failed job of another build.
func createDemoBuilds(t *testing.T, tc *testcluster.Cluster) (shown fsm.BuildID, failed fsm.JobID) {
	t.Helper()
	c := anyNode(t, tc)
	r, err := testcluster.NewRepository(filepath.Join(t.TempDir(), "repository"), "acme/lighthouse")
	must(t, err)
	build := func(branch, author, message, file string) fsm.BuildID {
		created, err := c.CreateBuild(deadline(t, waitTimeout), api.NewBuild{
			Repo: r.Name, CloneURL: r.URL(), SHA: commit(t, r, file), Ref: "refs/heads/" + branch, Message: message, Author: author,
		}, client.NewKey())
		must(t, err)
		return created.ID
	}
	const shortJob = smallJob + `
jobs:
  test:
    artifacts: {paths: [report.xml], reports: {junit: [report.xml]}}
    steps:
      - name: test
        command: |
          sleep 0.$((NARWHAL_BUILD * 7 % 10))
          printf '<testsuite name="lamp">
            <testcase name="TestTurnsTwiceAMinute" time="31.4"/><testcase name="TestIsSeenTenMilesOff" time="4.2"/><testcase name="TestOil" time="0.3"/>
          </testsuite>' > report.xml
`
	var before []fsm.BuildID
	for i, message := range []string{
		"lens: grind it finer", "stairs: count them", "lamp: burn less oil", "door: paint it green", "lamp: a spare wick",
		"boat: mend the oars", "log: note the wind",
	} {
		before = append(before, build("main", []string{"otter", "puffin", "heron"}[i%3], message, shortJob))
	}
	wantEnd := func(id fsm.BuildID, want fsm.Status) api.Build {
		out := awaitEnd(t, c, id)
		wantStatus(t, out, want)
		return out
	}
	wantEnd(build("main", "otter", "lamp: turn the lens twice a minute", shortJob), fsm.Passed)
	wantEnd(build("fog", "puffin", "horn: sound it when the lamp can't be seen", shortJob), fsm.Passed)
	bad := wantEnd(build("keeper", "heron", "keeper: sleep by day", smallJob+`
jobs:
  test:
    steps:
      - name: fetch
        command: printf '\033[36m==>\033[0m fetching 14 modules\n'; seq -f 'module-%g' 14
      - name: unit tests
        command: |
          for p in lamp horn lens tower; do printf '\033[32mok\033[0m    lighthouse/%s\t0.0%ss\n' $p 4; done
          printf '\033[1;31m--- FAIL: TestSleepsByDay\033[0m (0.00s)\n    keeper_test.go:31: at noon the keeper is \033[33mawake\033[0m, want \033[33masleep\033[0m\n'
          printf '\033[31mFAIL\033[0m  lighthouse/keeper\t0.012s\n'; exit 1
      - name: publish
        command: "true"
`), fsm.Failed)
	for _, id := range before {
		wantEnd(id, fsm.Passed)
	}
	id := build("main", "otter", "tower: paint it red and white", smallJob+`
schedule: [{cron: "0 3 * * 1-5", timezone: Europe/Berlin}]
jobs:
  fetch: {steps: [{name: fetch, command: echo fetched}]}
  lint: {needs: [fetch], steps: [{name: vet, command: "true"}, {name: staticcheck, command: "true"}]}
  unit: {needs: [fetch], steps: [{name: unit, command: echo ok; sleep 600}]}
  docs: {needs: [fetch], allow_failure: true, steps: [{name: links, command: exit 4}]}
  arm64: {needs: [fetch], labels: {arch: arm64}, steps: [{name: build, command: "true"}]}
  package: {needs: [lint, unit], steps: [{name: pack, command: "true"}]}
  deploy: {needs: [lint], when: {manual: true}, steps: [{name: deploy, command: "true"}]}
`)
	awaitBuild(t, c, id, "its jobs have reached their statuses", func(b api.Build) bool {
		for name, status := range map[string]fsm.Status{
			"unit": fsm.Running, "docs": fsm.Failed, "deploy": fsm.Held, "lint": fsm.Passed, "arm64": fsm.Queued,
		} {
			if j, ok := findJob(b, name); !ok || j.Status != status {
				return false
			}
		}
		return true
	})
	must(t, c.SetSecret(deadline(t, waitTimeout), r.Name, "HARBOUR_KEY", "a secret"))
	_, err = c.CancelBuild(deadline(t, waitTimeout), build("fog", "puffin", "horn: louder", smallJob+"steps: [{command: sleep 600}]\n"))
	must(t, err)
	_, err = c.Drain(deadline(t, waitTimeout), "n3")
	must(t, err)
	return id, job(t, bad, "test").ID
}
