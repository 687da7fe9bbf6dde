package e2e

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

// example is a pipeline from the documentation and its build.
type example struct {
	title string            // page, heading and position under the heading
	file  string            // narwhal.yml; empty if the example names its files
	files map[string]string // other files, by path; the key of another repository's file is REPO@TAG:PATH
	build fsm.BuildID
}

var (
	heading  = regexp.MustCompile(`(?m)^#+ (.*)$`)
	fileName = regexp.MustCompile(`^# (\S+\.yml)\n`)
	imageKey = regexp.MustCompile(`\bimage: ("?)`)
	readyMap = regexp.MustCompile(`(\bready: \{.*?)(, timeout: \w+)?\}`)
)

// moreExamples has the keys and forms that no page of the manual shows.
const moreExamples = "e2e/testdata/examples.md"

// notRun lists the examples that TestExamples omits. TestDocsPipelines still plans them.
var notRun = []string{
	"docs/docker.md, Privileged mode, 1",   // needs an engine that allows privileged mode
	"docs/docker.md, Devices and GPUs, 1",  // needs /dev/kvm and a GPU
	"docs/images.md, Building images, 1",   // the engine cannot pull from a service; see TestImageBuildOnCluster
	"docs/migrating.md, GitHub Actions, 1", // needs an action from GitHub; see TestActionsInPipeline
}

// examples returns the examples of the documentation. Their volumes are in hostDir instead of /srv.
func examples(t *testing.T, hostDir string) (all []*example) {
	local := strings.NewReplacer("- /srv/", "- "+hostDir+"/", "pull: always", "pull: never") // no registry has the stubs
	for _, page := range []string{
		"docs/failures.md", "docs/jobs.md", "docs/caches-and-artifacts.md", "docs/includes-and-plugins.md",
		"docs/images.md", "docs/migrating.md", "docs/docker.md", "docs/pipeline.md", "docs/outcomes.md", moreExamples,
	} {
		all = append(all, parseExamples(page, local.Replace(document(t, page)))...)
	}
	return slices.DeleteFunc(all, func(x *example) bool { return slices.Contains(notRun, x.title) })
}

// parseExamples returns the examples of a page. Each yaml block is one example, except that the blocks under a heading
// form one example if their first lines name their files.
func parseExamples(name, text string) (all []*example) {
	count := make(map[string]int)
	for _, m := range fence.FindAllStringSubmatchIndex(text, -1) {
		if text[m[2]:m[3]] != "yaml" {
			continue
		}
		headings := heading.FindAllStringSubmatch(fence.ReplaceAllString(text[:m[0]], ""), -1)
		title := strings.ReplaceAll(headings[len(headings)-1][1], "`", "")
		block := withStubImages(text[m[4]:m[5]])
		named := fileName.FindStringSubmatch(block)
		if count[title]++; named == nil || count[title] == 1 {
			all = append(all, &example{
				title: fmt.Sprintf("%s, %s, %d", name, title, count[title]), files: make(map[string]string),
			})
		}
		if x := all[len(all)-1]; named != nil {
			x.files[named[1]] = block
		} else {
			x.file = block
		}
	}
	return all
}

// withStubImages rewrites a pipeline to use the stub images. It also extends the readiness timeouts, because the
// services of all examples start at the same time.
func withStubImages(file string) string {
	return readyMap.ReplaceAllString(imageKey.ReplaceAllString(file, "image: ${1}"+stubImagePrefix), "${1}, timeout: 10m}")
}
