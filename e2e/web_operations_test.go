package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"testing"

	"github.com/chromedp/cdproto/browser"
	"github.com/chromedp/chromedp"

	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// The functions in this file are steps of TestWebDailyWork.

func changeGroupSetting(b *browserTab, base, repo string) {
	group := path.Dir(repo) + "/**"
	b.do(chromedp.Navigate(base + "/settings/groups"))
	b.submit("open-group", "repo", group)
	b.follow(`.settings nav a[href$="tab=limits"]`)
	b.follow(`a[href$="edit=edit-queue-limit"]`)
	b.submit("edit-queue-limit", "queue-limit", "77")
	b.awaitTextIn("#limits .items", "77 builds")
	b.wantAccessible("a group's settings")
	b.do(chromedp.Navigate(base + "/settings/repos/" + repo + "?tab=limits"))
	b.awaitTextIn("#limits", "inherited from "+group)
}

// downloadBackup downloads a backup without files and one with files, and checks them with the CLI.
func downloadBackup(t *testing.T, b *browserTab, base string, n *testcluster.Node) {
	b.do(chromedp.Navigate(base + "/settings/backup"))
	b.awaitTextIn("#backup", "not encrypted")
	b.signIn(n.API, n) // at a loopback address
	token, err := os.ReadFile(filepath.Join(n.Dir, "join-token"))
	must(t, err)
	const phrase = "correct horse battery"
	phraseFile := filepath.Join(t.TempDir(), "passphrase")
	must(t, os.WriteFile(phraseFile, []byte(phrase), 0o600))
	for _, withFiles := range []bool{false, true} {
		dir := t.TempDir()
		b.do(cdpCommand(browser.SetDownloadBehavior, browser.SetDownloadBehaviorParams{
			Behavior: browser.SetDownloadBehaviorBehaviorAllow, DownloadPath: dir,
		}))
		b.do(chromedp.Navigate(n.API + "/settings/backup"))
		b.submit("download-backup", "join_token", n.Token, "passphrase", phrase, "repeat", phrase)
		b.awaitTextIn("#download-backup .error", "join token")
		b.wantAccessible("the backup form")
		b.do(runScript(fmt.Sprintf(`{ const f = document.getElementById("download-backup").elements;
			f.join_token.value = %q; f.passphrase.value = f.repeat.value = %q; f.files.checked = %t }`,
			token, phrase, withFiles)))
		b.click("#download-backup button")
		var found []string
		must(t, testcluster.Await(deadline(t, waitTimeout), "the download", func(context.Context) (bool, error) {
			found, err = filepath.Glob(filepath.Join(dir, "narwhal-*.snapshot"))
			return len(found) == 1, err
		}))
		out, err := runNarwhal(t, n, "", "snapshot", "inspect", found[0], "--passphrase-file", phraseFile, "--json")
		must(t, err)
		var got struct {
			Builds, Secrets int
			Files           struct{ Files int }
		}
		must(t, json.Unmarshal([]byte(out), &got))
		if got.Builds != 1 || got.Secrets != 1 || (got.Files.Files > 0) != withFiles {
			t.Errorf("with files: %t; the backup has %s", withFiles, out)
		}
		_, err = runNarwhal(t, n, "", "snapshot", "restore", found[0], "--passphrase-file", phraseFile,
			"--data-dir", t.TempDir(), "--yes")
		must(t, err)
	}
}

// leaveInBrowser makes a node leave while it runs a job. n serves the browser, and stays.
func leaveInBrowser(t *testing.T, b *browserTab, base string, n *testcluster.Node, r *testcluster.Repository) {
	b.do(chromedp.Navigate(base + "/nodes"))
	b.follow(fmt.Sprintf(`form[action="/nodes/%s/drain"] button`, n.ID))
	release := filepath.Join(t.TempDir(), "release")
	_, err := r.Commit("wait", map[string]string{"ci/build.yml": smallJob + fmt.Sprintf(`
jobs:
  wait: {steps: [{command: "until test -e '%s'; do sleep 0.1; done"}]}
`, release)})
	must(t, err)
	b.do(chromedp.Navigate(base + "/run?repo=" + r.Name))
	b.follow(`form[action="/run"] button.main`)
	b.do(chromedp.Navigate(base + "/nodes"))
	b.awaitTextIn(".node .runs", "wait")
	b.follow(`.node:has(.runs) a[href$="/leave"]`)
	b.wantAccessible("the confirmation to leave")
	b.click("#leave button")
	b.awaitTextIn("#progress", "jobs to finish: 1")
	must(t, os.WriteFile(release, nil, 0o600))
	b.awaitTextIn("h1", "has left the cluster")
	b.follow(`main a[href="/nodes"]`)
	b.awaitTextIn("#health", "All 2 nodes are online")
}
